"""`image-processor push`: sends files and folders to the service, and writes the results to a folder."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from pathlib import Path

from cli.messages import RequestFailed, WrongUsage
from cli.push.find_files import find
from cli.push.notes import open_notes
from cli.push.report import Report
from cli.push.send_files import Pushing
from cli.running import finishes
from image_processor_client import AsyncClient, ImageProcessorError, Refused


async def push(
    client: AsyncClient,
    given: Sequence[Path],
    out: Path,
    renditions: Mapping[str, str],
    report: Report,
    stop: asyncio.Event,
    *,
    again: bool = False,
    tags: Sequence[str] = (),
    exclude: Sequence[str] = (),
    pdf: bool = False,
) -> bool:
    """Sends files and folders, writes the results to `out`, and reports on each file. Returns False if `stop` ended it early.

    `renditions`: what to make from each picture, by name. `again`: also make what is there already. Raises RequestFailed if the
    service doesn't let this go on, and WrongUsage if `out` or a rendition's name can't be used."""
    with open_notes(out) as notes:
        is_counted = report.may_have_bar and any(path.is_dir() for path in given)
        total = await asyncio.to_thread(lambda: sum(1 for _ in find(given, out, exclude))) if is_counted else 0
        with report.bar(total) if is_counted else nullcontext():
            pushing = Pushing(client, out, renditions, notes, report, again=again, tags=tags, pdf=pdf)
            try:
                return await finishes(pushing.run(find(given, out, exclude)), stop)
            except ExceptionGroup as group:
                error = group.exceptions[0]
                if isinstance(error, Refused) and error.slug == "validation":
                    raise WrongUsage(error.detail) from None
                if isinstance(error, ImageProcessorError):
                    raise RequestFailed(f"{error} Then run the same command again to go on.") from None
                raise

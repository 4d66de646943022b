"""`image-processor failed`: lists, shows and retries failed images.

An image has a job for each rendition, and each job can fail by itself. The commands need only the database, so they
work while the broker is down. Each command imports `find_jobs` when it runs, so that other commands start quickly.
"""

import re
import sys
from collections import Counter
from contextlib import aclosing
from dataclasses import replace
from datetime import timedelta
from typing import TYPE_CHECKING, Annotated, NamedTuple
from uuid import UUID

import typer

from cli.help import Commands
from cli.installation import DATA, quiet_settings, run_with_ports
from cli.messages import RequestFailed, WrongUsage
from common.domain.images.rendition import FailureCode

if TYPE_CHECKING:
    from common.config.settings import Settings
    from common.ports import Ports

_AGE = re.compile(r"([0-9]{1,6})([smhdw])")
_AGE_UNITS = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days", "w": "weeks"}

app = Commands("List failed images, show why they failed, and retry them.")


class _JobToRetry(NamedTuple):
    """The few fields that `retry` needs. It holds all jobs in memory while it asks for confirmation."""

    id: UUID
    image_id: UUID
    code: str


def parse_age(text: str) -> timedelta:
    """Parses an age such as `30m` or `7d`."""
    found = _AGE.fullmatch(text)
    if found is None:
        raise typer.BadParameter("must be a number followed by s, m, h, d or w, such as 30m, 12h or 7d")
    number, unit = found.groups()
    return timedelta(**{_AGE_UNITS[unit]: int(number)})


CODES = Annotated[
    list[FailureCode] | None,
    typer.Option("--code", metavar="CODE", help=f"only this error: {', '.join(FailureCode)}; repeatable"),
]
OWNER = Annotated[str | None, typer.Option(metavar="ACCOUNT", help="only this account's images")]
NEWER = Annotated[
    timedelta | None,
    typer.Option(
        parser=parse_age, metavar="AGE", help="only images that failed within this time, such as 30m, 12h or 7d"
    ),
]


@app.command("list")
def list_(
    code: CODES = None,
    owner: OWNER = None,
    newer_than: NEWER = None,
    limit: Annotated[int | None, typer.Option(min=1, metavar="N", help="list at most this many; default: all")] = None,
    as_json: Annotated[bool, typer.Option("--json", help="print JSON lines on a terminal, too")] = False,
    data: DATA = None,
) -> None:
    """List failed renditions, the newest first.

    Prints a table on a terminal, and otherwise one JSON object a line. In the JSON, `id` is the rendition's id. Use
    `image_id` to call the API."""
    from cli.pictures.failed.find_jobs import FailedFilter, find_failed
    from cli.pictures.failed.format_jobs import HEADER, count_phrase, to_json, to_row

    criteria = FailedFilter(codes=frozenset(code or ()), owner=owner, newer_than=newer_than)
    is_table = sys.stdout.isatty() and not as_json
    image_ids: list[UUID] = []

    async def read(ports: Ports) -> None:
        async with aclosing(find_failed(ports, criteria)) as jobs:
            async for job in jobs:
                if is_table and not image_ids:
                    typer.echo(HEADER)
                typer.echo(to_row(job) if is_table else to_json(job))
                image_ids.append(job.image_id)
                if len(image_ids) == limit:
                    return

    run_with_ports(quiet_settings(data), read, only_reads=True)
    if is_table:
        typer.echo(f"{count_phrase(image_ids, 'failed ')} listed.")


@app.command()
def show(
    image_id: Annotated[UUID, typer.Argument(metavar="ID", help="the image")],
    data: DATA = None,
) -> None:
    """Show all that the database knows about an image.

    It works for any status, and prints JSON with the errors and attempts. `delay.until` is the next attempt's time."""
    from cli.pictures.failed.find_jobs import find_jobs
    from cli.pictures.failed.format_jobs import to_json

    jobs = run_with_ports(quiet_settings(data), lambda ports: find_jobs(ports, image_id), only_reads=True)
    if not jobs:
        raise RequestFailed(f"There is no image {image_id}. `image-processor failed list` shows the failed ones.")
    typer.echo(to_json(*jobs, indent=2))


@app.command()
def retry(
    image_ids: Annotated[
        list[UUID] | None, typer.Argument(metavar="[ID]...", help="images, or single renditions")
    ] = None,
    code: CODES = None,
    owner: OWNER = None,
    newer_than: NEWER = None,
    retry_all: Annotated[bool, typer.Option("--all", help="retry every failed image that wasn't cancelled")] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="only say which images would be retried")] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="do not ask for confirmation")] = False,
    data: DATA = None,
) -> None:
    """Process failed images again.

    Each rendition gets as many attempts as a new one. One that isn't failed any more is left alone, \
so you can repeat the
    command, even while somebody else runs it."""
    from cli.pictures.failed.find_jobs import FailedFilter, find_failed

    criteria = FailedFilter(
        ids=frozenset(image_ids or ()), codes=frozenset(code or ()), owner=owner, newer_than=newer_than
    )
    has_filter = criteria != FailedFilter()
    if not has_filter and not retry_all:
        raise WrongUsage("Say which images to retry: by their ids, by --code, --owner or --newer-than, or --all.")
    if not (yes or dry_run or sys.stdin.isatty()):
        raise WrongUsage(
            "There is no terminal to ask on: add --yes, or --dry-run to see which images would be retried."
        )
    settings = quiet_settings(data)

    async def find(ports: Ports) -> list[_JobToRetry]:
        async with aclosing(find_failed(ports, replace(criteria, skips_cancelled=True))) as jobs:
            # A job is found twice if the user gives both its id and its image's id.
            by_id = {
                job.id: _JobToRetry(job.id, job.image_id, job.rendition.failure.code)
                async for job in jobs
                if job.rendition.failure is not None
            }
        return list(by_id.values())

    found = run_with_ports(settings, find)
    typer.echo(_retry_summary(found))
    if not found or dry_run:
        return
    if yes or typer.confirm("Retry?"):
        _queue_again(settings, [job.id for job in found])


def _retry_summary(jobs: list[_JobToRetry]) -> str:
    """Returns a line such as `3 failed images to retry (3 corrupt-image).`"""
    from cli.pictures.failed.format_jobs import count_phrase

    amount = count_phrase([job.image_id for job in jobs], "failed ")
    if not jobs:
        return f"{amount} to retry."
    counts = Counter(job.code for job in jobs)
    codes = ", ".join(f"{count} {code}" for code, count in counts.most_common())
    return f"{amount} to retry ({codes})."


def _queue_again(settings: Settings, job_ids: list[UUID]) -> None:
    """Queues the jobs again, and prints how many were queued."""
    from cli.pictures.failed.format_jobs import count_phrase
    from common.usecases.retry_jobs import retry_jobs

    retried_image_ids: list[UUID] = []

    async def queue_jobs(ports: Ports) -> None:
        async for job in retry_jobs(ports, job_ids):
            retried_image_ids.append(job.image_id)

    try:
        run_with_ports(settings, queue_jobs)
    finally:
        # Print the count after an error too, so that the user knows how far the command has come.
        typer.echo(f"{count_phrase(retried_image_ids)} queued again.")

"""`image-processor import`: checks the source and the options, stores the files, and sets the exit code."""

import asyncio
from contextlib import AbstractAsyncContextManager, aclosing, closing
from pathlib import Path
from tempfile import TemporaryDirectory

import typer

from cli.api.api_client import Login
from cli.api.session import EXIT_STOPPED, check_steps, exit_if_incomplete, logged_in, own_account
from cli.messages import RequestFailed, WrongUsage, counted, printable
from cli.moving.importing.entry import ImportSource
from cli.moving.importing.exports.manifest import MANIFEST, NEVER_FINISHED, Exported
from cli.moving.importing.importer import Importer
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.reporting.report import open_report
from cli.moving.importing.storing.fingerprints import Fingerprints
from cli.running import finishes
from common.config.settings import Settings
from common.domain.delivery.link import asks_for_auto, parse_link_steps
from common.errors import InvalidProcessing
from common.runtime.plugins import load_plugins
from image_processor_client import AsyncClient, ImageProcessorError


async def run_import(
    settings: Settings,
    url: str | None,
    login: Login,
    opening: AbstractAsyncContextManager[ImportSource],
    options: ImportOptions,
    out: Path,
    stop: asyncio.Event,
) -> None:
    """Imports a source's pictures and reports on them.

    Raises typer.Exit with the exit code, RequestFailed and WrongUsage.
    """
    async with opening as source:
        total = await _count(source, stop)
        is_unfinished = isinstance(source, Exported) and source.is_unfinished
        if not total and is_unfinished:
            raise RequestFailed(NEVER_FINISHED)
        if not total:
            raise WrongUsage(
                "the source has no files; check it and --exclude. In a bucket, the prefix must be a folder's whole name"
            )
        async with logged_in(settings, url, login, stop) as client:
            await check_steps(client, options.renditions.values())
            await _check_link(client, options.link)
            owner = await own_account(client)
            with (
                TemporaryDirectory() as scratch,
                open_report(out, total) as report,
                closing(Fingerprints.beside(out)) as fingerprints,
            ):
                importer = Importer(client, owner, source, options, Path(scratch), fingerprints)
                try:
                    is_done = await finishes(importer.run(report), stop)
                except* (ImageProcessorError, OSError) as group:
                    raise RequestFailed(f"{group.exceptions[0]} Then run the same command again to go on.") from None
    if report.private_count:
        typer.echo(f"The report has no link for {counted(report.private_count, 'private image')}.")
    if report.counts["there already"] and (options.renditions or options.tags):
        typer.echo(
            "--tag, --processing and --rendition don't change images that were there already. "
            "To give them a rendition, use `image-processor renditions update`."
        )
    if is_done and is_unfinished:
        raise RequestFailed(NEVER_FINISHED)
    exit_if_incomplete(is_done=is_done, failed=report.counts["failed"])


async def _count(source: ImportSource, stop: asyncio.Event) -> int:
    """Reads the source to its end, so a list that can't be read is refused before anything is stored."""
    total = 0
    async with aclosing(source.entries()) as entries:
        async for entry in entries:
            if not entry.is_exported and entry.address.endswith(f"/{MANIFEST}"):
                folder = printable(entry.address.removesuffix(f"/{MANIFEST}"))
                typer.echo(
                    f"Warning: {folder} is an export. To restore its keys and labels, import that folder itself.",
                    err=True,
                )
            total += 1
            await asyncio.sleep(0)
            if stop.is_set():
                raise typer.Exit(EXIT_STOPPED)
    return total


async def _check_link(client: AsyncClient, steps: str) -> None:
    load_plugins()
    try:
        if asks_for_auto(steps):
            processing, _ = parse_link_steps(steps)
            steps = processing.canonical
        await check_steps(client, [steps])
    except (InvalidProcessing, WrongUsage) as error:
        raise WrongUsage(f"--link: {error}") from None

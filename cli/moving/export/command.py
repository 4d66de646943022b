"""`image-processor export`: reads what earlier runs wrote, lists the images, copies them, and sets the exit code.

The catalog holds what a run knows. A line in it describes one image and its exported file.
"""

import asyncio
import sqlite3
from collections.abc import Sequence
from contextlib import closing
from typing import NamedTuple

import typer

from cli.api.api_client import Login
from cli.api.session import exit_if_incomplete, logged_in, own_account
from cli.api.whole_images import with_all_pages
from cli.messages import RequestFailed, WrongUsage, printable
from cli.moving.export.catalog import Catalog
from cli.moving.export.destinations import Destination, has_file, open_destination, skipping_bad_name
from cli.moving.export.export_files import ExportRun
from cli.moving.export.export_results import results_of
from cli.moving.export.hidden_files import mark_hidden_files
from cli.moving.export.unselected import check_same_service, examine_unselected, existing_image, is_replaced
from cli.moving.importing.exports.manifest import EARLIER, MANIFEST, PENDING, Line, read_manifest
from cli.moving.importing.reporting.report import Tally, progress_bar
from cli.running import finishes
from common.config.settings import Settings
from common.domain.images.label_checks import compared_tag
from image_processor_client import AsyncClient, Image, ImageProcessorError

NOT_EXPORTED_NOTE = "Sources' copies, the trash and earlier versions are left out."
SERVICE_TOO_OLD = (
    "This service is older than 2.1, and doesn't say what its images hide. An import of its export could show "
    "redacted areas, so nothing was exported. Upgrade the service, and run this again."
)
LISTED_PER_MESSAGE = 10_000


class Selection(NamedTuple):
    """The user's filters, and the rendition to export in place of the originals."""

    owner: str | None
    tags: Sequence[str]
    key_prefix: str | None
    rendition: str | None

    def includes(self, line: Line) -> bool:
        has_tags = set(map(compared_tag, self.tags)) <= set(map(compared_tag, line.tags))
        key = line.key or ""
        return has_tags and key.startswith(self.key_prefix or "")


async def run_export(
    settings: Settings, url: str | None, login: Login, location: str, selection: Selection, stop: asyncio.Event
) -> None:
    """Exports the selected images.

    Raises typer.Exit with the exit code, RequestFailed and WrongUsage.
    """
    if "" in (location, selection.owner, selection.key_prefix, selection.rendition):
        raise WrongUsage("DEST, --owner, --key-prefix and --rendition can't be empty")
    async with logged_in(settings, url, login, stop, only_reads=True) as client:
        tally = Tally("copied")
        try:
            with closing(Catalog()) as catalog:
                exporting = _export(client, location, settings.s3_addressing_style, selection, catalog, tally)
                is_done = await finishes(exporting, stop)
        except* (ImageProcessorError, OSError, sqlite3.Error) as group:
            error = group.exceptions[0]
            where = " in TMPDIR" if isinstance(error, sqlite3.Error) else ""
            raise RequestFailed(
                f"{str(error).rstrip('.')}{where}. Run the same command again when that is solved."
            ) from None
        finally:
            if tally.total:
                typer.echo(f"{tally.summary()} {NOT_EXPORTED_NOTE}")
    exit_if_incomplete(is_done=is_done, failed=tally.counts["failed"])


async def _export(
    client: AsyncClient, location: str, addressing_style: str, selection: Selection, catalog: Catalog, tally: Tally
) -> None:
    """Loads the destination's lists into the catalog, selects the images, and copies them."""
    owner = selection.owner or await own_account(client)
    account = owner or await client.account()
    async with open_destination(location, addressing_style) as destination:
        if manifest := await destination.read(MANIFEST):
            async for line in read_manifest(manifest):
                if line.owner != account or line.rendition != selection.rendition:
                    raise WrongUsage(
                        f"{MANIFEST} in {location} is of another account or rendition; export to another folder"
                    )
                catalog.record(line)
        await _load_unlisted_files(destination, catalog)

        await _select_images(client, catalog, selection._replace(owner=owner), tally)
        if not tally.total:
            raise WrongUsage(
                f"the account {account} has no such images; check --url, --owner and the filters. {NOT_EXPORTED_NOTE}"
            )
        await examine_unselected(client, catalog)
        await mark_hidden_files(client, catalog, owner, selection.rendition)
        check_same_service(catalog, location)
        tally.total = catalog.count_selected()
        with progress_bar(tally):
            await ExportRun(client, destination, catalog, tally).run(is_first_run=not manifest)


async def _load_unlisted_files(destination: Destination, catalog: Catalog) -> None:
    """Adds to the catalog the files that earlier runs wrote and that the manifest doesn't list."""
    if earlier_list := await destination.read(EARLIER):
        async for line in read_manifest(earlier_list):
            catalog.record_earlier(line)
    if pending_list := await destination.read(PENDING):
        async for line in read_manifest(pending_list):
            with skipping_bad_name():
                await _record_if_written(destination, catalog, line)


async def _record_if_written(destination: Destination, catalog: Catalog, pending: Line) -> None:
    """Records a file that a stopped run had planned, if that run wrote the file but didn't save the manifest."""
    manifest_line = catalog.line_at(pending.path)
    if pending.deleted_original:
        await _record_written_pictures(destination, catalog, pending, manifest_line)
        return
    if manifest_line and manifest_line.sha256 == pending.sha256:
        return
    if not await has_file(destination, pending):
        return
    if manifest_line:  # The file that the manifest describes has been overwritten.
        catalog.record(pending)
    else:
        catalog.record_earlier(pending)


async def _record_written_pictures(
    destination: Destination, catalog: Catalog, pending: Line, manifest_line: Line | None
) -> None:
    listed = {each.path for each in manifest_line.pictures} if manifest_line else set()
    for line in pending.file_lines():
        if line.path not in listed and await has_file(destination, line):
            catalog.record_earlier(line)


async def _select_images(client: AsyncClient, catalog: Catalog, selection: Selection, tally: Tally) -> None:
    """Adds the images that match the filters to the catalog, and counts them in the tally's total."""
    images = client.images(
        owner=selection.owner, tags=selection.tags, key_prefix=selection.key_prefix, order="oldest", earlier=False
    )
    async for image in with_all_pages(client, images):
        if image.get("is_copy"):  # A source's copy of a file can be fetched from the source's origin again.
            continue
        line = _line_of(image, selection.rendition)
        await _select(client, catalog, selection, line)
        if line.exported_name and _is_uncovered(image, line.exported_name):
            name = printable(image["key"] or image["id"])
            typer.echo(f"Warning: {name}: its rendition {selection.rendition} shows what another one hides.", err=True)
        tally.total += 1
        if tally.total % LISTED_PER_MESSAGE == 0:
            typer.echo(f"Listed {tally.total:,} images …")


def _is_uncovered(image: Image, name: str) -> bool:
    """Whether the image hides something that the present picture of this rendition shows."""
    rendition = image["renditions"].get(name)
    if not rendition or not image["hides"]:
        return False
    return image["hiding_renditions"].get(name) != rendition["processing"]


async def _select(client: AsyncClient, catalog: Catalog, selection: Selection, line: Line) -> None:
    """Adds an image to the catalog.

    If an image with the same key was listed before, the key has passed from that image to this one during the listing.
    The displaced image is then read again, and selected under its current key, which may displace yet another image.
    """
    displaced = catalog.select(line)
    while displaced:
        current = await _current_line(client, displaced)
        if current is None or not selection.includes(current):
            return
        displaced = catalog.select(current)


async def _current_line(client: AsyncClient, line: Line) -> Line | None:
    """Reads an image from the service again, and returns its line, or None if it is gone or was replaced."""
    image = await existing_image(client, line.id)
    if image is None or is_replaced(image):
        return None
    return _line_of(image, line.rendition)


def _line_of(image: Image, rendition: str | None) -> Line:
    """Returns an image's line, without a path yet. Its checksum is empty if the image lacks the rendition.

    Raises RequestFailed if the service is too old. The export writes only after it has every image's line.
    """
    if "hides" not in image:
        raise RequestFailed(SERVICE_TOO_OLD)
    # A rendition that waits for hiding steps is recorded with those.
    hiding_steps = image["hiding_renditions"]
    steps = {name: hiding_steps.get(name, details["processing"]) for name, details in image["renditions"].items()}
    fields: dict[str, object] = {**image, "path": "", "renditions": steps, "rendition": rendition}
    fields["focus_processings"] = {
        name: details["focus_processing"]
        for name, details in image["renditions"].items()
        if details.get("focus_processing")
    }
    first = image["rendition"]
    fields["hides"] = {name: details["hides"] for name, details in image["renditions"].items()}
    fields["first_rendition"] = first
    fields["first_processing"] = hiding_steps.get(first, image["processing"]) if first else ""
    line = Line.model_validate(fields)
    if exported := line.exported_name:
        result = image["renditions"][exported]["result"] if exported in steps else None
        line.sha256 = result["sha256"] if result else ""
        line.content_type = result["content_type"] if result else ""
    elif image.get("original_deleted_at"):
        line.deleted_original, line.pictures = results_of(image)
        # The line must name the steps that made each picture.
        line.renditions = {name: details["processing"] for name, details in image["renditions"].items()}
        line.first_processing = image["processing"] if first else ""
    return line

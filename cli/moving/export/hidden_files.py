"""Finds the exported files that were taken down, or show an area which `hide` has removed since.

An export deletes nothing, so every run names them until their owner does.
"""

from collections.abc import AsyncIterator

from cli.moving.export.catalog import Catalog
from cli.moving.export.destinations import Destination, skipping_bad_name
from cli.moving.importing.exports.manifest import Line, stays_inside
from cli.moving.importing.reporting.report import Tally
from image_processor_client import AsyncClient


async def mark_hidden_files(client: AsyncClient, catalog: Catalog, owner: str | None, rendition: str | None) -> None:
    """Tells the catalog which of the account's images and files are hidden."""
    async for hidden_file in client.hidden_files(owner=owner):
        # A record without a hash names the redacted copy.
        if sha256 := hidden_file["sha256"]:
            catalog.mark_hidden_file(hidden_file["image_id"], sha256)
            if rendition:  # its line has another hash than the original
                async for image_id in _uploads_of(client, owner, sha256):
                    catalog.mark_hidden_file(image_id, sha256)


async def _uploads_of(client: AsyncClient, owner: str | None, sha256: str) -> AsyncIterator[str]:
    for is_trashed in (False, True):
        async for image in client.images(owner=owner, sha256=sha256, trashed=is_trashed):
            yield image["id"]


async def name_hidden_files(destination: Destination, catalog: Catalog, tally: Tally) -> None:
    """Counts each hidden file in the destination as a failure, and drops the lines of those that are gone."""
    for line in {each.path: each for each in catalog.hidden()}.values():
        found = [(file, await _sha256_at(destination, file.path)) for file in line.file_lines()]
        if not any(sha256 for _, sha256 in found):
            catalog.forget(line.path)
        for file, sha256 in found:
            if sha256 == file.sha256:
                tally.total += 1
                tally.count("failed", file.path, _advice(line, is_selected=catalog.is_selected(line.id)))


async def _sha256_at(destination: Destination, path: str) -> str | None:
    with skipping_bad_name():
        if stays_inside(path) and await destination.fingerprint(path):
            return await destination.sha256(path)
    return None


def _advice(line: Line, *, is_selected: bool) -> str:
    step = f"Trash the image {line.id}, and delete" if is_selected else "Delete"
    return f"It shows an area that was hidden, or it was taken down. {step} this file from the export."

"""Copies the pictures of an image without its original. They may exist nowhere else, so none is ever overwritten.

They lie in a folder of the image, and each file's name has a part of its checksum: `ID-results/thumb-3fa94c12.webp`.
"""

import asyncio
from uuid import uuid4

from cli.moving.export.destinations import Destination, skipping_bad_name
from cli.moving.export.paths import picture_path
from cli.moving.importing.entry import BadFile
from cli.moving.importing.exports.exported_results import DeletedOriginal, ExportedPicture
from cli.moving.importing.exports.manifest import Line, sha256_of
from image_processor_client import AsyncClient, Image

WRONG_CHECKSUM = "It doesn't match its checksum. If that happens again, run `image-processor verify --read-data`."


def results_of(image: Image) -> tuple[DeletedOriginal, list[ExportedPicture]]:
    """Returns the facts of an image without its original, and its finished pictures."""
    made = [(name, each["processing"], each["result"]) for name, each in image["renditions"].items()]
    made.append(("", image["processing"], image["result"]))
    pictures: dict[str, ExportedPicture] = {}
    for name, steps, result in made:
        if result and steps not in pictures:
            pictures[steps] = ExportedPicture(
                path=picture_path(image["id"], name or "content", result["sha256"], result["content_type"]),
                name=name or None,
                processing=steps,
                sha256=result["sha256"],
                content_type=result["content_type"],
            )
    return DeletedOriginal.model_validate({**image, **(image["placeholder"] or {})}), list(pictures.values())


async def export_pictures(client: AsyncClient, destination: Destination, line: Line, old: Line | None) -> bool:
    """Writes the pictures that the destination lacks, notes their fingerprints, and returns whether it wrote any.

    `old` is the image's line in the manifest. Raises BadFile.
    """
    known = {(each.path, each.fingerprint) for each in old.pictures} if old else set()
    has_written = False
    for picture in line.pictures:
        picture.fingerprint = await _fingerprint(destination, picture)
        if not picture.fingerprint:
            picture.fingerprint = await _download(client, destination, line.id, picture)
            has_written = True
            continue
        is_unchanged = (picture.path, picture.fingerprint) in known
        if not is_unchanged and await destination.sha256(picture.path) != picture.sha256:
            raise _in_the_way(picture)
    return has_written


async def _fingerprint(destination: Destination, picture: ExportedPicture) -> str:
    with skipping_bad_name():
        return await destination.fingerprint(picture.path)
    raise _in_the_way(picture)


async def _download(client: AsyncClient, destination: Destination, image_id: str, picture: ExportedPicture) -> str:
    """Downloads a picture, checks and stores it, and returns its fingerprint."""
    file = destination.scratch / uuid4().hex
    try:
        await client.save(image_id, file, picture.name)
        if await asyncio.to_thread(sha256_of, file) != picture.sha256:
            raise BadFile(f"{picture.path}: {WRONG_CHECKSUM}")
        return await destination.put(picture.path, file, picture.content_type)
    finally:
        file.unlink(missing_ok=True)


def _in_the_way(picture: ExportedPicture) -> BadFile:
    return BadFile(f"Something other than its picture is at {picture.path}. Move that out of the export.")

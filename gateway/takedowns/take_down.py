"""Take a file down, and find out where its picture remains."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import NamedTuple
from uuid import UUID

from common.domain.accounts.principal import Principal
from common.domain.delivery.cache_tags import key_digest, tags_of_digests
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import Image, KeyedOriginal
from common.domain.sources.source import Source
from common.domain.steps import Watermark
from common.errors import ImageNotFound
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.announce import announce_images, notify
from common.usecases.record_action import auditor_for
from gateway.dialects.protections import protections_of

# A site's logo may be on a million pictures. The response names this many of their renditions' images.
MAX_WATERMARKED = 100


class TakenDown(NamedTuple):
    """What a takedown has done, and what it couldn't do.

    Attributes:
        ended: The images that it has trashed or deleted.
        other_files: Images that have had the same key, but have another file, which stays allowed.
        watermarked: Images with a rendition that bears one of them as a watermark.
        has_more_watermarked: There may be further such images.
        filenames: The file names of the record's image and of `other_files`.
        watermarking: The names of the sources whose `defaults` draw one of them by its id.
    """

    hidden_file: HiddenFile
    ended: list[Image]
    tags: list[str]
    other_files: list[UUID]
    watermarked: list[UUID]
    has_more_watermarked: bool
    filenames: dict[UUID, str]
    watermarking: list[str]


async def file_of_image(ports: Ports, principal: Principal, image_id: UUID) -> HiddenFile:
    """Returns the record that takes an image down. Raises ImageNotFound if the caller can't see the image.

    A takedown deletes a source's copy. So that it can be repeated, the record of such an image counts too.
    """
    # The row is read, because a cached image may have the key from before a move.
    image = await ports.images.upload(image_id)
    hidden_file = file_of(image) if image else await ports.hidden_files.hidden_file(image_id)
    if hidden_file is None or not principal.may_see(hidden_file.owner) or hidden_file.sha256 is None:
        raise ImageNotFound
    return hidden_file


def file_of(image: KeyedOriginal) -> HiddenFile:
    return replace(HiddenFile.of(image, datetime.now(UTC)), key=image.own_key)


async def take_down(
    ports: Ports,
    principal: Principal,
    file: HiddenFile,
    reason: str | None,
    sources: Collection[Source],
    link_keys: Sequence[bytes],
) -> TakenDown:
    """Ends the images of a file that the caller may see, and keeps the file out. It is safe to repeat.

    Raises Unavailable.
    """
    hidden_file = replace(file, reason=reason or None, binds_all=principal.is_admin, is_takedown=True)
    # Shielded, so that a client that gives up doesn't leave the takedown half done.
    ended = await asyncio.shield(_end_images(ports, principal, hidden_file))

    # An earlier attempt may have been cut short, or its response was lost.
    traces = await ports.images.takedown_traces(hidden_file)
    image_ids = list(dict.fromkeys([hidden_file.image_id, *(image.id for image in ended), *traces.image_ids]))
    own_digests = [key_digest(hidden_file.owner, hidden_file.key)] if hidden_file.key else []
    watermarked = await ports.images.bearing_marks(image_ids, MAX_WATERMARKED)
    return TakenDown(
        hidden_file=await ports.hidden_files.hidden_file(hidden_file.image_id) or hidden_file,
        ended=ended,
        tags=tags_of_digests(link_keys, image_ids, own_digests + traces.key_digests),
        other_files=traces.other_files,
        watermarked=list(dict.fromkeys(watermarked)),
        has_more_watermarked=len(watermarked) == MAX_WATERMARKED,
        filenames=await ports.hidden_files.filenames([hidden_file.image_id, *traces.other_files]),
        watermarking=[source.name for source in sources if _draws_one_of(source, image_ids)],
    )


async def _end_images(ports: Ports, principal: Principal, hidden_file: HiddenFile) -> list[Image]:
    auditor = auditor_for(ports, principal.actor) if ports.audit.is_on else None
    await ports.images.record_takedown(hidden_file, auditor)
    await notify(ports, hidden_file.image_id)

    ended: list[Image] = []
    while batch := await ports.images.end_taken_down(hidden_file, auditor):
        await announce_images(ports, batch)
        ended += batch
    log.info("file taken down", image_id=str(hidden_file.image_id), images=len(ended))
    return ended


def _draws_one_of(source: Source, mark_ids: Collection[UUID]) -> bool:
    steps = protections_of(source.defaults).steps
    return any(isinstance(step, Watermark) and step.image_id in mark_ids for step in steps)

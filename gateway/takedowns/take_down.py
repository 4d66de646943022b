"""Take a file down, and find out where its picture remains."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import NamedTuple
from uuid import UUID

from common.dialects.protections import protections_of
from common.domain.accounts.audit import Action
from common.domain.accounts.principal import Principal
from common.domain.delivery.cache_tags import tags_to_purge
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import Image, Upload
from common.domain.sources.source import Source
from common.domain.steps import Watermark
from common.errors import ImageNotFound
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.catalog import ListFilter
from common.usecases.announce import announce_images
from common.usecases.record_action import record_action, record_image_action

# A site's logo may be on a million pictures. The response names this many of their renditions' images.
MAX_WATERMARKED = 100
# How many trashed images of the file, and how many versions of its key, a response takes into account.
MAX_LISTED = 100


class TakenDown(NamedTuple):
    """What a takedown has done, and what it couldn't do.

    Attributes:
        ended: The images that it has trashed or deleted.
        other_files: Images that have had the same key, but have another file, which stays allowed.
        watermarked: Images with a rendition that bears one of them as a watermark.
        has_more_watermarked: There may be further such images.
        watermarking: The names of the sources whose `defaults` draw one of them by its id.
    """

    hidden_file: HiddenFile
    ended: list[Image]
    tags: list[str]
    other_files: list[UUID]
    watermarked: list[UUID]
    has_more_watermarked: bool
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


def file_of(image: Upload) -> HiddenFile:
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
    hidden_file = replace(file, reason=reason or None, binds_all=principal.is_admin)
    # Shielded, so that a client that gives up costs neither the audit trail's entries nor the announcements.
    ended = await asyncio.shield(_end_images(ports, principal, hidden_file))

    # A repeat ends nothing, but its caller may have lost the first response.
    in_trash = ListFilter(owner=hidden_file.owner, sha256=hidden_file.sha256, trashed=True)
    images: list[Upload] = [*ended, *await ports.catalog.page(in_trash, before=None, limit=MAX_LISTED)]
    if hidden_file.key:
        versions = await ports.keys.versions(hidden_file.owner, hidden_file.key, MAX_LISTED, trashed=True)
        images += [each for each in versions if each.is_trashed]

    mark_ids = list(dict.fromkeys([hidden_file.image_id, *(image.id for image in images)]))
    watermarked: list[UUID] = []
    for mark_id in mark_ids:
        if len(watermarked) < MAX_WATERMARKED:
            watermarked += await ports.images.bearing_mark(mark_id, MAX_WATERMARKED - len(watermarked))
    return TakenDown(
        hidden_file=await ports.hidden_files.hidden_file(hidden_file.image_id) or hidden_file,
        ended=ended,
        tags=_tags(link_keys, hidden_file, images),
        other_files=await _with_allowed_files(ports, hidden_file, images),
        watermarked=list(dict.fromkeys(watermarked)),
        has_more_watermarked=len(watermarked) == MAX_WATERMARKED,
        watermarking=[source.name for source in sources if _draws_one_of(source, mark_ids)],
    )


async def _end_images(ports: Ports, principal: Principal, hidden_file: HiddenFile) -> list[Image]:
    ended = await ports.images.take_down(hidden_file)
    for image in ended:
        await record_image_action(ports, principal.actor, Action.IMAGE_TAKEDOWN, image)
    if hidden_file.image_id not in [image.id for image in ended]:
        # The image was in the trash already, or the file has none. Caches may still have its path.
        await record_action(ports, principal.actor, Action.IMAGE_TAKEDOWN, hidden_file.owner, hidden_file.image_id)
        await ports.events.add_invalidation(
            hidden_file.owner, hidden_file.image_id, [hidden_file.key] if hidden_file.key else []
        )
    await announce_images(ports, ended)
    log.info("file taken down", image_id=str(hidden_file.image_id), images=len(ended))
    return ended


async def _with_allowed_files(ports: Ports, hidden_file: HiddenFile, images: Sequence[Upload]) -> list[UUID]:
    """Returns an image for each other file among these, unless that was taken down too."""
    by_file = {image.sha256: image.id for image in images if image.sha256 != hidden_file.sha256}
    return [image_id for image_id in by_file.values() if await ports.hidden_files.hidden_file(image_id) is None]


def _tags(link_keys: Sequence[bytes], hidden_file: HiddenFile, images: Sequence[Upload]) -> list[str]:
    tags = tags_to_purge(link_keys, hidden_file.owner, [hidden_file.image_id], [hidden_file.key])
    for image in images:
        tags += tags_to_purge(link_keys, image.owner, [image.id], [image.own_key])
    return list(dict.fromkeys(tags))


def _draws_one_of(source: Source, mark_ids: Collection[UUID]) -> bool:
    steps = protections_of(source.defaults).steps
    return any(isinstance(step, Watermark) and step.image_id in mark_ids for step in steps)

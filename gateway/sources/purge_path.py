"""Purges a source's path: deletes its rendered pictures, and makes the next request ask the origin.

The path's *copy*, the image that was fetched from the origin, is only marked as stale, so that its labels, renditions
and links stay. The copy isn't served until the origin has sent the file again.

Other gateways catch up by themselves. Their memory expires after CACHED_SECONDS, and each lookup of a path in the
database tells them of its last purge. records.py lists the states of a path.

A path may have further copies, one for each query or special spelling with which it was fetched (see `SourcePath.key`).
This module calls all of them *copies by query*.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import NamedTuple
from urllib.parse import quote
from uuid import UUID

from common.domain.accounts.principal import Principal
from common.domain.delivery.cache_tags import key_stem, tags_to_purge
from common.domain.images.image import Upload
from common.domain.images.list_filter import ListFilter
from common.domain.sources.source import DIGEST_MARK, SourcePath, decoded_path
from common.domain.sources.source_addresses import is_chosen_by_query
from common.errors import ImageNotFound, InvalidParameter, OriginFailed, OriginRefused
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import Client
from common.runtime.overlap import overlap
from common.usecases.announce import notify
from gateway.sources.resolve_path import TIMEOUT_SECONDS
from gateway.sources.show_picture import SourcePictures

NO_SOURCE = "None of your sources has this {}. Only a source's owner and admins may purge its pictures."
NOTHING_STORED = "Nothing was stored for this path. A purge covers one file, and no folder."
CLOSED_FILE = "A file that you have trashed, redacted or embargoed here stays out. To show it again, purge with force."
HIDING_COPY = "The path's image {} hides something, so a changed file isn't shown until you delete that image."
# One purge covers at most this many copies by query.
MAX_COPIES = 100
COPIES_AT_ONCE = 4


class Target(NamedTuple):
    """A path to purge.

    Attributes:
        path: Without a query or a special spelling.
        key: The image key that was asked for. It may be that of a copy by query.
        query_selects_picture: The URL is like `get.php?id=7`. The path's other copies by query are then different
            pictures, which the purge must leave alone.
    """

    path: SourcePath
    key: str
    query_selects_picture: bool = False


class Purged(NamedTuple):
    """The cache tags of the purged paths and their images, and what the caller may not expect of the result."""

    tags: list[str]
    detail: str | None


class Fetched(NamedTuple):
    """The image that a purged path shows now, in its source's account. It is None if the origin has no such file."""

    owner: str
    image_id: UUID | None


def targets_of_file(caller: Principal, file: SourcePath) -> list[Target]:
    """Returns the targets to purge for a URL.

    Raises ImageNotFound if the source is somebody else's.
    """
    if not caller.may_see(file.source.owner):
        raise ImageNotFound(NO_SOURCE.format("URL"))
    query_selects_picture = is_chosen_by_query(f"{file.path}?{file.query}")
    return [Target(file.plain, file.key, query_selects_picture)]


def targets_of_key(ports: Ports, caller: Principal, key: str) -> list[Target]:
    """Returns the key's path in each source that the caller may purge.

    Raises ImageNotFound if there is none.
    """
    plain_key = key.partition(DIGEST_MARK)[0]
    sources = [each for each in ports.sources.covering(plain_key) if caller.may_see(each.owner)]
    if not sources:
        raise ImageNotFound(NO_SOURCE.format("key"))
    return [Target(SourcePath(each, plain_key.removeprefix(each.key_prefix)), key) for each in sources]


async def purge_path(
    ports: Ports, pictures: SourcePictures, link_keys: Sequence[bytes], targets: list[Target], *, force: bool = False
) -> Purged:
    """Purges the targets. It is safe to repeat.

    With `force`, their paths also forget the files that were closed there.

    Raises InvalidParameter if a path has too many copies, or stands for many files.
    """
    # The flush records the variants that this gateway has just made, so that the purge finds them.
    await pictures.flush()
    tags: list[str] = []
    purged_ids: set[UUID] = set()
    for target in targets:
        image_ids, keys = await _purge_target(ports, pictures, target, already_purged=purged_ids, force=force)
        purged_ids.update(image_ids)
        tags += tags_to_purge(link_keys, target.path.source.owner, image_ids, keys)
        log.info("path purged", source=target.path.source.name, images=len(image_ids))
    detail = await _what_stays_closed(ports, targets) or (None if purged_ids else NOTHING_STORED)
    return Purged(tags=list(dict.fromkeys(tags)), detail=detail)


async def _what_stays_closed(ports: Ports, targets: list[Target]) -> str | None:
    """Returns why a purged path may still not show its origin's file, and what would end that."""
    for target in targets:
        state = await ports.paths.look_up(target.path.source.owner, target.path.key)
        if state.has_upload:
            continue
        if state.holder and state.holder.standing.bindings:
            return HIDING_COPY.format(state.holder.id)
        if state.remembers_files:
            return CLOSED_FILE
    return None


async def fetch_targets(client: Client, pictures: SourcePictures, targets: list[Target]) -> list[Fetched]:
    """Asks the origins for the targets' files, as their next visitors would.

    A copy by query is left to its next visitor, because its key doesn't tell the query.
    Raises what `SourcePictures.image_at` does, except ImageNotFound.
    """
    paths = [target.path for target in targets if target.path.source.origin and DIGEST_MARK not in target.key]
    return [await _fetch_path(client, pictures, path) for path in paths]


async def _fetch_path(client: Client, pictures: SourcePictures, path: SourcePath) -> Fetched:
    try:
        image = await pictures.image_at(client, path)
    except ImageNotFound:
        return Fetched(path.source.owner, None)
    return Fetched(path.source.owner, image.id)


async def _purge_target(
    ports: Ports, pictures: SourcePictures, target: Target, already_purged: set[UUID], *, force: bool
) -> tuple[list[UUID], list[str]]:
    """Purges a path and the target of its symbolic link. Returns the ids of their images, and their keys."""
    source = target.path.source
    paths = {target.path, await _follow_links(ports, pictures, target.path)}
    keys = sorted(source.key_prefix + each.path for each in paths)
    await _check_is_one_file(ports, target)

    # Note the purge before reading the images. A running fetch then either finishes later and is discarded, or has
    # already written its copy, which is found below.
    for key in keys:
        if force:
            await ports.paths.forget_closed(source.owner, key)
        await ports.paths.note_purge(source.owner, key)
    images = await _images_of(ports, target, keys)
    image_ids = [image.id for image in images]
    # Several sources may show the same image, which is purged only once.
    unpurged = [image for image in images if image.id not in already_purged]
    await overlap(partial(_purge_image, ports), unpurged, COPIES_AT_ONCE)
    pictures.forget(paths, image_ids)

    # Send the events last. They make a CDN fetch the picture again, and the CDN must not get the old picture.
    for image in unpurged:
        await ports.events.add_invalidation(source.owner, image.id, keys)
    if not images:
        await ports.events.add_invalidation(source.owner, None, keys)
    return image_ids, keys


async def _check_is_one_file(ports: Ports, target: Target) -> None:
    """Raises InvalidParameter for a wildcard or a folder.

    CDNs accept such purges, so a caller may expect them to work here. Without the error, nothing would be purged and
    the caller wouldn't notice.
    """
    if await ports.keys.by_key(target.path.source.owner, target.key):
        return
    if not await _can_name_a_file(ports, target.path):
        raise InvalidParameter(
            "url", "names no file. A purge takes no wildcard and no folder, so purge each picture by its own URL"
        )


async def _can_name_a_file(ports: Ports, path: SourcePath) -> bool:
    """Whether a path is neither a wildcard nor a folder, or the origin has a file with that very name."""
    if not path.path.rpartition("/")[2]:
        return False
    has_wildcard = "*" in path.path
    origin = ports.origins.get(path.source.name)
    if origin is None:
        return not has_wildcard
    if not has_wildcard and not await origin.has_folder(decoded_path(quote(path.path))):
        return True
    try:
        async with origin.open(decoded_path(quote(path.path))):
            return True
    except ImageNotFound, OriginRefused:
        return False


async def _follow_links(ports: Ports, pictures: SourcePictures, path: SourcePath) -> SourcePath:
    """Returns the path that a folder's symbolic links lead to, or last led to if the folder is unavailable."""
    source = path.source
    if not source.is_folder:
        return path
    folder = ports.origins[source.name]
    real_path = pictures.records.path(path).target or path.path
    with suppress(OriginFailed, TimeoutError):
        async with asyncio.timeout(TIMEOUT_SECONDS):
            await folder.check()
            real_path = await folder.resolve(path.path)
    if source.is_private_path(real_path) or not real_path.isprintable():
        return path
    return SourcePath(source, real_path)


async def _images_of(ports: Ports, target: Target, plain_keys: list[str]) -> list[Upload]:
    """Returns the images to purge: those with these keys or the target's key, and the path's copies by query.

    That includes *waiting* copies: changed files that take over a key once a worker has decoded them.
    """
    owner = target.path.source.owner
    keys = plain_keys if target.key in plain_keys else [*plain_keys, target.key]
    images: list[Upload] = []
    # Read the waiting copies first. In the other order, a copy that takes its key between the reads would be missed.
    for key in keys:
        images += await ports.keys.waiting_copies(owner, key)
    for key in keys:
        holder = await ports.keys.by_key(owner, key)
        if holder:
            images.append(holder)
    if not target.query_selects_picture:
        images += await _copies_by_query(ports, target)
    by_id = {image.id: image for image in images}
    return list(by_id.values())


async def _copies_by_query(ports: Ports, target: Target) -> list[Upload]:
    """Returns the path's copies by query.

    More than MAX_COPIES are too many for one purge. If the target's key names a particular copy by query, the result is
    then empty, so that the other copies stay. Otherwise this raises InvalidParameter.
    """
    list_filter = ListFilter(owner=target.path.source.owner, key_prefix=key_stem(target.key) + DIGEST_MARK)
    copies: list[Upload] = []
    while len(copies) <= MAX_COPIES:
        last_id = copies[-1].id if copies else None
        page = await ports.catalog.page(list_filter, before=last_id, limit=MAX_COPIES + 1)
        if not page:
            return copies
        copies += page
    if DIGEST_MARK in target.key:
        return []
    raise InvalidParameter(
        "url", f"this path has over {MAX_COPIES} copies by query. Purge each by its URL, with the query"
    )


async def _purge_image(ports: Ports, image: Upload) -> None:
    """Marks a copy as purged, tells the other gateways, and deletes the variants that can be made again."""
    if image.copy:
        await ports.paths.mark_purged(image.id, image.copy.purged(datetime.now(UTC)))
    await notify(ports, image.id)
    if not image.has_original:
        return
    variants = await ports.variants.of_image(image.id)
    await overlap(lambda each: ports.blobs.delete(Bucket.PROCESSED, each.key), variants)
    await ports.variants.remove(variants)

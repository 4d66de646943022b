"""Read one file of an archive, and check that it is what was uploaded."""

import hashlib
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, aclosing
from uuid import UUID

from common.domain.principal import Principal
from common.errors import FileLost, ImageNotFound
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.archives.find_images import trashed_time
from gateway.images.fetch_content import PART_BYTES, opened_in_parts, original_of, read_in_slots
from gateway.images.get_image import get_image


async def read_original(
    ports: Ports, limits: WorkLimits, principal: Principal, image_id: UUID, trashed_until: float
) -> AsyncGenerator[bytes, None]:
    """Yields the file, and holds no slot while the caller has a chunk. Raises Unavailable, and FileLost, at the latest at its end.

    The archive's own checksums are made from these bytes, so they would vouch for a damaged file.
    `find_archive` explains `trashed_until`."""
    account, digest = principal.subject, hashlib.sha256()
    lost = f"The file of the image {image_id} is deleted, trashed, lost or damaged. Download the others without it."
    try:
        async with limits.reads.slot(account):
            image = await get_image(ports, principal, image_id, lambda cached: trashed_time(cached) <= trashed_until)
            if trashed_time(image) > trashed_until:
                raise ImageNotFound
            content = await original_of(ports, image)
        async with AsyncExitStack() as opening:
            async with limits.transfers.slot(account):
                blob = await opening.enter_async_context(opened_in_parts(ports, content, None, PART_BYTES))
            async for chunk in await opening.enter_async_context(aclosing(read_in_slots(blob.chunks, limits.transfers, account))):
                digest.update(chunk)
                yield chunk
    except ImageNotFound:
        raise FileLost(lost) from None
    if digest.hexdigest() != content.sha256:
        raise FileLost(lost)

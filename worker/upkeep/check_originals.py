"""Notice that the originals' bucket was deleted.

Readiness creates it again, so the store itself seems well.
"""

import time
from contextlib import suppress
from uuid import UUID

from common.domain.ids import time_of
from common.domain.images.image import Original
from common.errors import Archived, BlobNotFound, StoreFault
from common.ports import Ports
from common.ports.blob_store import Bucket

ROWS = 100
SAMPLE = 10
# Each further page begins at half the age, so this many lead from ten years to a day.
MAX_PAGES = 13
# An id has its time in milliseconds above these bits.
_TIME_SHIFT = 80
ORIGINALS_LOST = (
    "the store lacks the originals of the oldest images: raw-images was deleted or emptied, or this is the wrong store"
)


async def are_originals_lost(ports: Ports) -> bool:
    """Returns whether the oldest uploads all lack their files.

    Later uploads don't hide the loss. Raises Unavailable.
    """
    is_lost = False
    for upload in await _old_uploads(ports):
        try:
            with suppress(Archived, StoreFault):
                await ports.blobs.head(Bucket.RAW, upload.raw_key, 1)
        except BlobNotFound:
            current = await ports.images.upload(upload.id)  # it may be deleted by now
            is_lost = is_lost or (current is not None and current.has_original)
        else:
            return False
    return is_lost


async def _old_uploads(ports: Ports) -> list[Original]:
    """Returns a sample of the oldest uploads. If their originals are all deleted, it takes younger ones."""
    after = None
    for _ in range(MAX_PAGES):
        rows = await ports.upkeep.scan(after, ROWS)
        uploads = [row.original for row in rows if row.is_image and not row.original.is_copy]
        with_original = [upload for upload in uploads if upload.has_original]
        if with_original or not uploads:
            return with_original[:SAMPLE]
        halfway_ms = int(1000 * (time_of(rows[-1].id) + time.time()) / 2)
        after = max(rows[-1].id, UUID(int=halfway_ms << _TIME_SHIFT))
    return []

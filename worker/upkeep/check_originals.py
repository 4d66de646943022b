"""Notice that the originals' bucket was deleted.

Readiness creates it again, so the store itself seems well.
"""

from contextlib import suppress

from common.errors import Archived, BlobNotFound, StoreFault
from common.ports import Ports
from common.ports.blob_store import Bucket

ROWS = 100
SAMPLE = 10
ORIGINALS_LOST = (
    "the store lacks the originals of the oldest images: raw-images was deleted or emptied, or this is the wrong store"
)


async def are_originals_lost(ports: Ports) -> bool:
    """Returns whether the oldest uploads all lack their files.

    Later uploads don't hide the loss. Raises Unavailable.
    """
    rows = await ports.upkeep.scan(None, ROWS)
    files = [row.original for row in rows if row.is_image]
    uploads = [file for file in files if file.has_original and not file.is_copy][:SAMPLE]
    is_lost = False
    for upload in uploads:
        try:
            with suppress(Archived, StoreFault):
                await ports.blobs.head(Bucket.RAW, upload.raw_key, 1)
        except BlobNotFound:
            current = await ports.images.upload(upload.id)  # it may be deleted by now
            is_lost = is_lost or (current is not None and current.has_original)
        else:
            return False
    return is_lost

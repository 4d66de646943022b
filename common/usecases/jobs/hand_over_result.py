"""Passes a source's small picture from the worker to the waiting gateways, before it is stored.

An entry is a line of JSON with the result's fields and its time, and then the picture. Its key has the job's id, which belongs to
one image and one processing.
"""

import json
import time
from dataclasses import asdict, replace
from datetime import UTC, datetime

from common.domain.job import Job
from common.domain.rendition import ImageStatus, Rendition, Result
from common.errors import Unavailable
from common.ports import Ports
from common.usecases.images.announce import notify

# Pictures up to this size are handed over, and sent from memory.
SMALL_BYTES = 256 * 1024
# Nobody discards an entry, because several gateways may wait for it.
ENTRY_SECONDS = 2.0


async def hand_over_result(ports: Ports, job: Job, result: Result, content: bytes) -> None:
    """Does nothing if the picture is large, or the handover doesn't take it. Then gateways wait for the row."""
    if len(content) > SMALL_BYTES:
        return
    entry = b"\n".join((json.dumps([asdict(result), time.time()]).encode(), content))
    if await ports.handover.put(_key_of(job), entry, ENTRY_SECONDS):
        await notify(ports, job.image_id)


async def take_result(ports: Ports, rendition: Rendition) -> tuple[Rendition, bytes] | None:
    """Returns the rendition as it will be when it is completed, and its picture. Returns None if the image was deleted.

    Only the status cache is asked about that. So the rendition's row must have been read within CACHED_SECONDS."""
    if (entry := await ports.handover.get(_key_of(rendition))) is None:
        return None
    head, _, content = entry.partition(b"\n")
    try:
        values, seconds = json.loads(head)
        result, made_at = Result(**values), datetime.fromtimestamp(seconds, UTC)
        image = await ports.cache.get(rendition.image_id)
    except (ValueError, TypeError, Unavailable):  # another release may write other fields
        return None
    if image and image.deleted:
        return None
    return replace(rendition, status=ImageStatus.COMPLETED, result=result, completed_at=made_at), content


def _key_of(rendition: Rendition) -> str:
    return f"result:{rendition.id}"

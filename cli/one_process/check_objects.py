"""Checks on a sample whether the database and the object store belong together.

The cost doesn't grow with the number of images. `verify` compares all rows and objects.
"""

import time
from contextlib import aclosing
from dataclasses import dataclass
from uuid import UUID

from common.domain.images.entry import Entry
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap
from common.usecases.mark_store import knows_objects
from worker.upkeep.object_keys import KEYS, is_whole, read_entry

# The sample is taken at this many points in time, between the oldest image and now.
PLACES = 8
ROWS_PER_PLACE = 100
IMAGES_PER_PLACE = 3
# An id has its time in milliseconds above these bits.
_TIME_SHIFT = 80


@dataclass(frozen=True, slots=True, kw_only=True)
class ObjectSample:
    """The result of `check_objects`.

    `checked`: how many images were checked. `lost`: the images whose file or result isn't in the store.

    `has_only_objects`: the database has no image, but the store has pictures.
    """

    checked: int = 0
    lost: tuple[UUID, ...] = ()
    has_only_objects: bool = False


async def check_objects(ports: Ports) -> ObjectSample:
    """Looks up the objects of a few finished images.

    Sources' copies are caches, and don't count. Raises Unavailable.
    """
    oldest = await ports.upkeep.scan(None, ROWS_PER_PLACE)
    if not oldest:
        return ObjectSample(has_only_objects=await _has_picture(ports))
    sample: dict[UUID, Entry] = {}
    for place, after in enumerate(_ids_spread_since(oldest[0].id)):
        rows = oldest if place == 0 else await ports.upkeep.scan(after, ROWS_PER_PLACE)
        uploads = [row for row in rows if row.is_image and row.has_outcome and not row.original.is_copy]
        first_and_last = uploads[: IMAGES_PER_PLACE - 1] + uploads[-1:]
        sample |= {row.id: row for row in first_and_last}

    outcomes = await overlap(lambda row: _has_lost_object(ports, row), sample.values(), len(sample))
    lost = tuple(image_id for image_id, is_lost in zip(sample, outcomes, strict=True) if is_lost)
    return ObjectSample(checked=len(sample), lost=lost)


def _ids_spread_since(oldest_id: UUID) -> list[UUID]:
    """Returns PLACES ids whose times are evenly spread between that of the oldest image and now."""
    start_ms = oldest_id.int >> _TIME_SHIFT
    span_ms = max(0, int(time.time() * 1000) - start_ms)
    times_ms = [start_ms + span_ms * place // PLACES for place in range(PLACES)]
    return [UUID(int=time_ms << _TIME_SHIFT) for time_ms in times_ms]


async def _has_lost_object(ports: Ports, row: Entry) -> bool:
    if await is_whole(ports, row):
        return False
    # The image may have been deleted or retried meanwhile.
    now = await read_entry(ports, row.id)
    return now is not None and now.has_outcome and not await is_whole(ports, now)


async def _has_picture(ports: Ports) -> bool:
    async with aclosing(ports.blobs.keys(Bucket.RAW)) as keys:
        async for key in keys:
            if KEYS[Bucket.RAW].fullmatch(key):
                # The first upload may have arrived meanwhile.
                return not await knows_objects(ports)
    return False

"""Decide whether a picture may be freed, and delete the results that were retired."""

from collections.abc import Sequence
from functools import partial
from uuid import UUID

from common.domain.confirmed_reads import confirmed_reads
from common.domain.images.freeing import RenderLimits, is_within_limits, may_be_freed
from common.domain.images.image import Original
from common.domain.images.remake import KEEP_RETIRED_FOR
from common.domain.images.rendition import Rendition
from common.domain.processings.processing import parse
from common.errors import Unavailable
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.overlap import overlap
from common.usecases.fetch_file import find_mark, matches_checksum

BATCH = 200


async def can_be_made_again(
    ports: Ports, upload: Original, old: Rendition, successor: str | None, today: RenderLimits, *, has_face_models: bool
) -> bool:
    """Whether the domain allows freeing the picture, and its watermarks are whole.

    The caller checks the original.
    """
    if not (
        may_be_freed(old.processing, successor, has_face_models=has_face_models)
        and is_within_limits(upload, old, today)
    ):
        return False
    return await has_whole_marks(ports, old)


async def has_whole_marks(ports: Ports, picture: Rendition) -> bool:
    for mark_id in parse(picture.processing).marks:
        if (
            (mark := await find_mark(ports, picture.owner, mark_id)) is None
            or mark.is_trashed
            or not await matches_checksum(ports, mark)
        ):
            return False
    return True


async def delete_retired(ports: Ports, keys: Sequence[str]) -> None:
    await overlap(partial(_delete_leftovers, ports), list({UUID(key.partition("/")[0]) for key in keys}))
    await overlap(partial(ports.blobs.delete, Bucket.PROCESSED), keys)
    await ports.remakes.forget_retired(keys)


async def _delete_leftovers(ports: Ports, rendition_id: UUID) -> None:
    """Deletes the files of a freed rendition's killed attempts, to which only its retired keys still lead."""
    if await ports.images.job(rendition_id) is None:
        stored = {key async for key in ports.blobs.keys(Bucket.PROCESSED, str(rendition_id))}
        for key in stored - await ports.remakes.retired(stored):
            await ports.blobs.delete(Bucket.PROCESSED, key)


async def delete_expired_results(ports: Ports) -> None:
    """Deletes the results that were retired KEEP_RETIRED_FOR ago.

    One of the workers begins that each minute. A clone keeps them until it has claimed the store.
    """
    try:
        if await ports.upkeep.claim_chore("retired", KEEP_RETIRED_FOR / 60) and not await ports.blobs.is_shared():
            with confirmed_reads():
                while keys := await ports.remakes.retired_for(KEEP_RETIRED_FOR, BATCH):
                    await delete_retired(ports, keys)
    except Unavailable as error:
        log.warning("deletion of old results postponed", service=error.service, reason=error.reason)

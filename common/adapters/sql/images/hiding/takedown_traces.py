"""Finds what all attempts at a takedown have ended, and the pictures that bear one of those images as a watermark."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import timedelta
from itertools import batched
from typing import Any
from uuid import UUID

from sqlalchemy import Select, Text, literal_column, or_, select, text, union
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.events.tables import EVENTS
from common.adapters.sql.images.hiding.hidden_files import HAS_HIDDEN_FILE
from common.adapters.sql.images.joins import of_image
from common.adapters.sql.images.listing.trash_and_versions import HAS_FORMER_KEY, WENT_ALONG, is_owned_by
from common.adapters.sql.images.tables import HIDDEN_FILES, IMAGES, IN_TRASH, IS_COPY, RENDITIONS
from common.adapters.sql.jobs.states import HAS_JOB
from common.domain.delivery.cache_tags import key_digest
from common.domain.events.event import EventType
from common.domain.images.hidden_files import HiddenFile

_C = IMAGES.c
_R = RENDITIONS.c
_H = HIDDEN_FILES.c
_E = EVENTS.c
# The condition and the expression of the index `renditions_watermark`, written exactly as there.
_HAS_MARK = text("processing LIKE '%watermark:%'")
_ONLY_MARK = (
    "(CASE WHEN processing LIKE '%watermark:%watermark:%' THEN 'several' "
    "ELSE substr(processing, {position}(processing, 'watermark:') + 10, 36) END)"
)
# SQLite limits the depth of an expression, and each watermark adds a level.
_MARKS_AT_ONCE = 200
# The gateway that has written an event may have another time than the one that has written the record.
_CLOCK_DIFFERENCE = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class TakedownTraces:
    """The images that a takedown concerns, whichever attempt has ended them. An id or a digest may occur twice.

    Attributes:
        key_digests: The `key_digest` of each image key at which they were shown.
        other_files: An image for each other file among them that is still allowed.
    """

    image_ids: list[UUID]
    key_digests: list[str]
    other_files: list[UUID]


async def find_traces(db: Database, hidden_file: HiddenFile) -> TakedownTraces:
    async with db.scanning() as connection:
        trashed = (await connection.execute(_selecting_trashed(hidden_file))).all()
        events = await _invalidations(connection, hidden_file)
    digests = [key_digest(image.owner, image.trashed_key) for image in trashed if image.trashed_key]
    digests += [digest for event in events for digest in (event.key_digests or "").split()]
    allowed = {
        image.sha256: image.id for image in trashed if image.sha256 != hidden_file.sha256 and not image.is_hidden
    }
    return TakedownTraces(
        image_ids=[image.id for image in trashed] + [event.image_id for event in events],
        key_digests=digests,
        other_files=list(allowed.values()),
    )


async def bearing_marks(db: Database, mark_ids: Sequence[UUID], limit: int) -> list[UUID]:
    only_mark = literal_column(_ONLY_MARK.format(position="strpos" if db.is_postgres else "instr"), Text)
    is_untrashed = select(_C.trashed_at.is_(None)).where(_C.id == _R.image_id).scalar_subquery()
    found: list[UUID] = []
    for batch in batched(map(str, mark_ids), _MARKS_AT_ONCE, strict=False):
        draws_one = or_(*(_R.processing.contains(f"watermark:{mark_id}") for mark_id in batch))
        # Not DISTINCT, which would read the renditions of all images that bear a site's logo.
        bearing = select(_R.image_id).where(_HAS_MARK, only_mark.in_([*batch, "several"]), draws_one, is_untrashed)
        found += (await db.scan(bearing.limit(limit - len(found)))).scalars()
        if len(found) == limit:
            break
    return found


async def marks_in_use(connection: AsyncConnection, image_ids: Collection[UUID]) -> set[UUID]:
    """Returns which of the images are the watermark of a rendition, also in the trash, or of a remake."""
    if not image_ids:
        return set()
    position = "strpos" if connection.dialect.name == "postgresql" else "instr"
    only_mark = literal_column(_ONLY_MARK.format(position=position), Text)
    # Without its original, a picture is never drawn again. Its steps may also come from an import, unchecked.
    needs_mark = _HAS_MARK, of_image(_C.original_deleted_at).is_(None)
    several = select(_R.processing).where(*needs_mark, only_mark == "several")
    awaited = select(_R.remake_processing).where(HAS_JOB, _R.remake_processing.contains("watermark:"))
    unindexed_steps = " ".join(await connection.scalars(union(several, awaited)))

    in_use = {image_id for image_id in image_ids if f"watermark:{image_id}" in unindexed_steps}
    for image_id in set(image_ids) - in_use:
        if await connection.scalar(select(_R.id).where(*needs_mark, only_mark == str(image_id)).limit(1)):
            in_use.add(image_id)
    return in_use


def _selecting_trashed(hidden_file: HiddenFile) -> Select[*tuple[Any, ...]]:
    """Selects the trashed images of the file, those that went along with them, and the trashed versions of its key."""
    is_bound = _C.owner == hidden_file.owner
    if hidden_file.binds_all:
        is_bound |= IS_COPY
    of_file = select(_C.id).where(_C.sha256 == hidden_file.sha256, is_bound, ~_C.deleted).correlate(None)
    kinds = [of_file, select(_C.id).where(WENT_ALONG, _C.trashed_with.in_(of_file))]
    if hidden_file.key:
        owned = select(_C.id).where(is_owned_by(hidden_file.owner))
        kinds.append(owned.where(HAS_FORMER_KEY, _C.former_key == hidden_file.key))
        kinds.append(owned.where(IN_TRASH, _C.trashed_key == hidden_file.key))
    ids = union(*kinds).subquery()
    images = select(_C.id, _C.owner, _C.trashed_key, _C.sha256, HAS_HIDDEN_FILE.label("is_hidden"))
    return images.join_from(ids, IMAGES, _C.id == ids.c.id).where(_C.trashed_at.is_not(None)).order_by(ids.c.id)


async def _invalidations(connection: AsyncConnection, hidden_file: HiddenFile) -> Sequence[Any]:
    """Returns the events that takedowns of the file have written. Nothing else is left of a deleted copy."""
    of_file = _H.owner == hidden_file.owner, _H.sha256 == hidden_file.sha256, _H.is_takedown
    records = (await connection.execute(select(_H.image_id, _H.created_at).where(*of_file))).all()
    if not records:
        return []
    events = select(_E.image_id, _E.key_digests).where(
        _E.type == EventType.IMAGE_INVALIDATED, _E.row_id.in_([each.image_id for each in records])
    )
    if not hidden_file.binds_all:
        events = events.where(_E.owner == hidden_file.owner)
    if all(each.created_at for each in records):
        # An id begins with its time in milliseconds, so its index skips the older events.
        since = min(each.created_at for each in records) - _CLOCK_DIFFERENCE
        events = events.where(_E.id >= UUID(int=int(since.timestamp() * 1000) << 80))
    return (await connection.execute(events.order_by(_E.id))).all()

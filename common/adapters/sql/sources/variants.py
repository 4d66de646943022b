"""Accounts for sources' storage: variants, and copies by query."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from sqlalchemy import Integer, bindparam, delete, func, select, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Steps
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.sources import eviction
from common.adapters.sql.sources.eviction import TODAY, least_used_copies, raised
from common.adapters.sql.sources.tables import VARIANTS
from common.domain.images.image import Image
from common.domain.sources.variant import MAX_DAYS_AHEAD, VariantId, VariantUse, least_used
from common.ports.store_slots import SlottedStore, changes, searches

_C = VARIANTS.c
# No source has this name, so none pays for such a variant.
_NO_SOURCE = ""
_IMAGE_ID = bindparam("of_image", type_=_C.image_id.type)
_IMAGE_IDS = bindparam("of_images", type_=_C.image_id.type, expanding=True)


class Recorded(NamedTuple):
    """The result of `record`: the variants whose objects the caller must delete.

    They were evicted, or their image is gone.
    """

    orphans: list[VariantId]
    evicted: list[VariantId]


@dataclass(frozen=True, slots=True)
class Freed:
    """The result of `free_bytes`: how many bytes were freed, and what was evicted.

    The caller deletes the objects of `variants`.

    `copies` are the copies that were deleted.
    """

    size_bytes: int
    variants: list[VariantId]
    copies: list[Image]


class VariantStore(SlottedStore):
    """Records what each source has stored and how much it is used, and evicts the least used.

    Only evictions of rows wait for the disk. common/domain/sources/variant.py explains the use score.
    """

    def __init__(self, database: Database) -> None:
        self._db = database
        adding = database.insert(VARIANTS)
        # A variant in steady use is written once a day.
        recording = adding.on_conflict_do_update(
            index_elements=[_C.image_id, _C.name],
            set_={"use_score": raised(_C.use_score), "size_bytes": adding.excluded.size_bytes},
            where=_C.use_score < TODAY + MAX_DAYS_AHEAD,
        )
        self._recording = database.prepared(recording)
        self._existing = database.prepared(select(IMAGES.c.id).where(IMAGES.c.id.in_(_IMAGE_IDS), ~IMAGES.c.deleted))
        of_images = select(_C.image_id).where(_C.image_id.in_(_IMAGE_IDS)).group_by(_C.image_id)
        full = of_images.having(func.count() > bindparam("max_count", type_=Integer))
        self._of_full_images = database.prepared(select(VARIANTS).where(_C.image_id.in_(full)))
        self._of_image = database.prepared(select(_C.name).where(_C.image_id == _IMAGE_ID))
        is_the_variant = (_C.image_id == _IMAGE_ID) & (_C.name == bindparam("of_name"))
        self._removing = database.prepared(delete(VARIANTS).where(is_the_variant))
        self._uncharging = database.prepared(update(VARIANTS).where(is_the_variant).values(source=_NO_SOURCE))
        self._marking_used = database.prepared(eviction.marking_used())

    @changes
    async def record(
        self, source: str, uses: Mapping[VariantId, VariantUse], today: int, max_per_image: int
    ) -> Recorded:
        """Charges new variants to the source, and raises the use score of known ones.

        An image that then has more than `max_per_image` loses its `least_used`.
        """
        images = {"of_images": list({each.image_id for each in uses})}
        shared = {"source": source, "use_score": today, "today": today}

        def script() -> Steps[list[VariantId]]:
            existing = {row["id"] for row in (yield self._existing, images)}
            # Locking in a fixed order avoids deadlocks.
            if rows := [
                each._asdict() | uses[each]._asdict() | shared for each in sorted(uses) if each.image_id in existing
            ]:
                yield self._recording, rows
            return [each for each in uses if each.image_id not in existing]

        orphans = await self._db.run(script, durable=False)
        full: dict[UUID, dict[VariantId, tuple[int, datetime]]] = defaultdict(dict)
        for row in await self._db.rows(self._of_full_images, images | {"max_count": max_per_image}):
            full[row["image_id"]][VariantId(row["image_id"], row["name"])] = row["use_score"], row["made_at"]
        evicted = [each for scores in full.values() for each in least_used(scores, len(scores) - max_per_image)]
        await self.remove(evicted)
        return Recorded(orphans, evicted)

    @changes
    async def mark_used(self, source: str, image_ids: Collection[UUID], today: int) -> None:
        """Increases the use score of these copies.

        Charges them to the source unless another pays.

        May skip images that are being changed, and skips those that aren't a source's.
        """
        await self._db.rows(
            self._marking_used, {"of_source": source, "of_images": list(image_ids), "today": today}, durable=False
        )

    @searches
    async def charged_bytes(self, source: str) -> int:
        """Returns the bytes of all that is charged to the source."""
        own = select(func.coalesce(func.sum(_C.size_bytes), 0)).where(_C.source == source)
        both = select(own.scalar_subquery() + eviction.adding_up(source).scalar_subquery())
        return int((await self._db.scan(both)).scalar_one())

    @changes
    async def free_bytes(self, source: str, wanted_bytes: int, limit: int) -> Freed:
        """Evicts up to `limit` of the source's entries, until `wanted_bytes` are freed.

        Those with the lowest use score go first, and among them the largest. A pinned copy stays, and is no longer
        charged. So does a variant whose original is deleted, because it can't be made again.
        """
        own = select(VARIANTS).where(_C.source == source).order_by(_C.use_score, _C.size_bytes.desc()).limit(limit)
        rows = [*await self._db.scan(own), *await self._db.scan(least_used_copies(source, limit))]
        chosen = _enough(sorted(rows, key=lambda row: (row.use_score, -row.size_bytes))[:limit], wanted_bytes)
        variants = [VariantId(row.image_id, row.name) for row in chosen if hasattr(row, "name")]
        variants = await self._spare_irreplaceable(variants)
        await self.remove(variants)
        dropped = [await eviction.drop_copy(self._db, row.id) for row in chosen if hasattr(row, "id")]
        copies = [each.image for each in dropped if each]
        return Freed(sum(row.size_bytes for row in chosen), variants, copies)

    @searches
    async def of_image(self, image_id: UUID) -> list[VariantId]:
        """Returns the recorded variants of an image, also of a deleted one."""
        return [VariantId(image_id, row["name"]) for row in await self._db.rows(self._of_image, {"of_image": image_id})]

    @changes
    async def remove(self, variants: Collection[VariantId]) -> None:
        """Forgets these variants."""

        def script() -> Steps[None]:
            yield self._removing, [{"of_image": each.image_id, "of_name": each.name} for each in sorted(variants)]

        if variants:
            await self._db.run(script, durable=False)

    async def _spare_irreplaceable(self, variants: list[VariantId]) -> list[VariantId]:
        """Stops charging for the variants whose originals are deleted, and returns the others."""
        image_ids = list({each.image_id for each in variants})
        has_no_original = IMAGES.c.id.in_(image_ids), IMAGES.c.original_deleted_at.is_not(None)
        spared_ids = set((await self._db.scan(select(IMAGES.c.id).where(*has_no_original))).scalars())
        spared = [each for each in variants if each.image_id in spared_ids]

        def script() -> Steps[None]:
            yield self._uncharging, [{"of_image": each.image_id, "of_name": each.name} for each in sorted(spared)]

        if spared:
            await self._db.run(script, durable=False)
        return [each for each in variants if each.image_id not in spared_ids]


def _enough(rows: Sequence[Any], wanted_bytes: int) -> Sequence[Any]:
    """Returns the first rows that add up to at least `wanted_bytes`, or else all rows."""
    for count, row in enumerate(rows):
        if wanted_bytes <= 0:
            return rows[:count]
        wanted_bytes -= row.size_bytes
    return rows

"""Trashes the earlier versions of pictures that were deleted or trashed under 1.x, which left them public.

A version stays if its picture may still be there, or if its owner has restored it or uses it as a watermark.
The rows change as in `trash_versions` of common/adapters/sql/images/keys/earlier_versions.py. All versions of a key
change
in one transaction, under that key's lock, so the last release may keep serving.
"""

import json
import re
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Any
from uuid import UUID

import sqlalchemy as sa
from alembic import context, op
from sqlalchemy.dialects import postgresql, sqlite

from common.domain.delivery.cache_tags import key_digest
from common.domain.ids import uuid7
from common.observability.telemetry import log
from migrations import online

revision = "0067"
down_revision = "0066"

KEYS_AT_ONCE = 200
_IDS_AT_ONCE = 1000
_URGENCY_IN_TRASH = 0
_WATERMARK = re.compile(r"watermark:([0-9a-f-]{36})")
_TIME = sa.DateTime(timezone=True)

Key = tuple[str, str]  # an owner, and an image key
Image = sa.Row[Any]

IMAGES = sa.table(
    "images",
    *(sa.column(name, sa.Uuid) for name in ("id", "replaces", "trashed_with")),
    *(sa.column(name, sa.Text) for name in ("owner", "key", "former_key", "trashed_key", "sha256")),
    *(sa.column(name, _TIME) for name in ("created_at", "updated_at", "trashed_at", "copy_checked_at")),
    sa.column("size_bytes", sa.BigInteger),
    sa.column("version", sa.Integer),
)
RENDITIONS = sa.table(
    "renditions",
    *(sa.column(name, sa.Uuid) for name in ("id", "image_id")),
    *map(sa.column, ("state", "asked_by", "outcome", "urgency", "image_version")),
)
EVENTS = sa.table(
    "events",
    *(sa.column(name, sa.Uuid) for name in ("id", "image_id", "row_id")),
    *(sa.column(name, sa.Text) for name in ("type", "owner")),
    sa.column("created_at", _TIME),
)
AUDIT = sa.table("audit_entries", sa.column("at", _TIME), sa.column("action", sa.Text), sa.column("target", sa.Text))
IDEMPOTENCY_KEYS = sa.table("idempotency_keys", sa.column("image_id", sa.Uuid))
TRASHED_FILES = sa.table("trashed_files", *map(sa.column, ("key_digest", "sha256", "owner", "size_bytes")))
_C = IMAGES.c

# The versions outside the trash to which no chain of `replaces` leads from a current picture, whatever its key is now.
_SUSPECTS = sa.text("""
    WITH RECURSIVE replaced (id) AS (
        SELECT replaces FROM images
        WHERE replaces IS NOT NULL AND NOT deleted AND trashed_at IS NULL
            AND wanted_key IS NULL AND (former_key IS NULL OR key IS NOT NULL)
        UNION
        SELECT replaces FROM replaced JOIN images USING (id) WHERE replaces IS NOT NULL
    ), suspects AS (
        SELECT id FROM images
        WHERE former_key IS NOT NULL AND NOT deleted AND trashed_at IS NULL
            AND key IS NULL AND wanted_key IS NULL AND copy_checked_at IS NULL
        EXCEPT
        SELECT id FROM replaced
    )
    SELECT owner, former_key, id FROM suspects JOIN images USING (id)
""").columns(id=sa.Uuid)
_POSTGRES_PAIRS = """
    SELECT value ->> 0 AS of_owner, value ->> 1 AS of_key
    FROM json_array_elements(CAST(CAST(:pairs AS text) AS json))"""
_SQLITE_PAIRS = """
    SELECT json_extract(value, '$[0]') AS of_owner, json_extract(value, '$[1]') AS of_key FROM json_each(:pairs)"""
# The lock of common/adapters/sql/images/keys/image_keys.py, in the order that the programs take several.
_LOCKING_KEYS = sa.text("""
    SELECT pg_advisory_xact_lock(7240117, number)
    FROM (SELECT hashtext(unnest(CAST(:names AS text[]))) AS number ORDER BY number) AS numbers
""")


def upgrade() -> None:
    if context.is_offline_mode():
        return
    suspects = _find_suspects()
    trashed: set[UUID] = set()
    logged_at = time.monotonic()

    def trash_at(keys: Sequence[Key]) -> None:
        trashed.update(_trash_abandoned({key: suspects[key] for key in keys}))

    with online.outside_transaction():
        for keys in _batches(list(suspects), KEYS_AT_ONCE):
            online.in_transaction(partial(trash_at, keys))
            if time.monotonic() - logged_at >= online.PROGRESS_SECONDS:
                log.info("migration is trashing earlier versions", done=len(trashed))
                logged_at = time.monotonic()
    if trashed:
        log.warning("earlier versions of deleted pictures went to the trash", versions=len(trashed))


def downgrade() -> None:
    """Leaves the versions in the trash, from where their owners can restore them."""


def _find_suspects() -> dict[Key, set[UUID]]:
    if online.is_postgres():
        # These also hold behind a pooler. The query blocks nobody.
        op.execute("SET LOCAL statement_timeout = 0")
        op.execute("SET LOCAL jit = off")
    found = op.get_bind().execute(_SUSPECTS).all()
    watermarks = _watermarks() if found else set()
    suspects: dict[Key, set[UUID]] = defaultdict(set)
    for owner, key, image_id in found:
        if str(image_id) not in watermarks:
            suspects[owner, key].add(image_id)
    return suspects


def _watermarks() -> set[str]:
    """Returns the ids of the images that renditions bear. Retention spares a preset's watermark on purpose."""
    marked = sa.text("SELECT DISTINCT processing FROM renditions WHERE processing LIKE '%watermark:%'")
    return {mark for processing in op.get_bind().scalars(marked) for mark in _WATERMARK.findall(processing)}


def _trash_abandoned(suspects: dict[Key, set[UUID]]) -> list[UUID]:
    """Trashes the suspects whose picture is gone, and returns their ids."""
    families = _lock_families(list(suspects))
    restored = _restored_among([image_id for image_ids in suspects.values() for image_id in image_ids])
    audited_since = op.get_bind().scalar(sa.select(sa.func.min(AUDIT.c.at)))

    going: list[tuple[Image, UUID | None]] = []
    for key, family in families.items():
        for version, holder in _abandoned(family, suspects[key]):
            if version.id not in restored and not _may_be_restored(version, holder, audited_since):
                going.append((version, holder.id if holder else None))
    for batch in _batches(going, _IDS_AT_ONCE):
        _trash(batch)
    return [version.id for version, _ in going]


def _lock_families(keys: Sequence[Key]) -> dict[Key, list[Image]]:
    """Returns the images that have each key, had it when they were trashed, or have lost it. Locks the last kind."""
    connection = op.get_bind()
    if online.is_postgres():
        connection.execute(_LOCKING_KEYS, {"names": [f"{owner} {key}" for owner, key in keys]})

    # Each query repeats the condition of a partial index, which SQLite only uses if it is spelled the same.
    collation = ' COLLATE "C"' if online.is_postgres() else ""
    other_key = "coalesce(trashed_key, wanted_key, former_key)"
    holding = _at_keys(keys, "key", "key IS NOT NULL" if online.is_postgres() else "key IS NOT NULL AND deleted = 0")
    was_holder = "trashed_at IS NOT NULL AND trashed_key IS NOT NULL"
    in_trash = _at_keys(keys, other_key + collation, f"{other_key} IS NOT NULL AND {was_holder}")
    replaced = _at_keys(keys, "former_key", "former_key IS NOT NULL AND key IS NULL AND trashed_key IS NULL")

    families: dict[Key, list[Image]] = defaultdict(list)
    for query in (holding, in_trash, replaced.with_for_update(key_share=True, of=IMAGES)):
        for image in connection.execute(query):
            families[image.owner, image.key or image.trashed_key or image.former_key].append(image)
    return families


def _at_keys(keys: Sequence[Key], column: str, condition: str) -> sa.Select[Any]:
    pairs = sa.text(_POSTGRES_PAIRS if online.is_postgres() else _SQLITE_PAIRS).bindparams(pairs=json.dumps(keys))
    wanted = pairs.columns(of_owner=sa.Text, of_key=sa.Text).subquery("wanted")
    is_at_key = (_C.owner == wanted.c.of_owner) & (sa.literal_column(column) == wanted.c.of_key)
    return sa.select(IMAGES).join_from(wanted, IMAGES, is_at_key).where(sa.text(f"{condition} AND NOT deleted"))


def _abandoned(family: list[Image], suspects: set[UUID]) -> Iterator[tuple[Image, Image | None]]:
    """Yields each suspect whose picture is gone, with that picture if it is in the trash."""
    if any(image.trashed_with for image in family):
        # 2.0 has trashed all versions of this key. So one outside the trash was restored or spared, or came later.
        return
    chain_of = _chains(family)
    holder = next((image for image in family if image.key), None)
    versions = [image for image in family if image.id in suspects and not image.key and not image.trashed_at]
    current = chain_of[holder.id] if holder else None
    trashed_holders = sorted((image for image in family if image.trashed_key), key=lambda image: image.trashed_at)
    holder_of_chain = {chain_of[image.id]: image for image in trashed_holders}

    for version in versions:
        chain = chain_of[version.id]
        if chain == current:
            continue
        if chain in holder_of_chain:
            yield version, holder_of_chain[chain]
        elif not (holder and _may_belong_to(version, holder, family, chain_of[holder.id])):
            claimants = (image for image in trashed_holders if image.replaces and image.id > version.id)
            yield version, next(claimants, None)


def _chains(family: list[Image]) -> dict[UUID, UUID]:
    """Returns the id at which each image's chain of `replaces` begins. That image may be gone."""
    replaced = {image.id: image.replaces for image in family if image.replaces}
    first_of: dict[UUID, UUID] = {}
    for image in family:
        visited = set()
        image_id = image.id
        while image_id in replaced and image_id not in first_of and image_id not in visited:
            visited.add(image_id)
            image_id = replaced[image_id]
        first_of |= dict.fromkeys([image.id, *visited], first_of.get(image_id, image_id))
    return first_of


def _may_belong_to(version: Image, holder: Image, family: list[Image], first_id: UUID) -> bool:
    """Returns whether a version may be the holder's, although no chain links them."""
    if holder.replaces is None:
        return False
    first = next((image for image in family if image.id == first_id), None)
    # A deleted version breaks the chain. And an image that is moved onto a key brings a chain of its own.
    return first is None or bool(version.updated_at >= first.created_at)


def _restored_among(image_ids: Sequence[UUID]) -> set[UUID]:
    restores = sa.select(AUDIT.c.target).where(AUDIT.c.action == "image.restore")
    restored: set[UUID] = set()
    for batch in _batches(image_ids, _IDS_AT_ONCE):
        targets = op.get_bind().scalars(restores.where(AUDIT.c.target.in_([str(each) for each in batch])))
        restored.update(map(UUID, targets))
    return restored


def _may_be_restored(version: Image, holder: Image | None, audited_since: datetime | None) -> bool:
    """Returns whether a version has changed since its picture was trashed, and the audit trail can't say how."""
    if holder is None or version.updated_at <= holder.trashed_at:
        return False
    return audited_since is None or version.updated_at < audited_since


def _trash(going: Sequence[tuple[Image, UUID | None]]) -> None:
    """Trashes locked versions, each with the id of its picture in the trash, if any."""
    connection = op.get_bind()
    now = sa.func.now() if online.is_postgres() else datetime.now(UTC)
    image_ids = [version.id for version, _ in going]

    trashing = sa.update(IMAGES).where(_C.id == sa.bindparam("of_image"))
    connection.execute(
        trashing.values(trashed_at=now, updated_at=now, version=_C.version + 1),
        [{"of_image": version.id, "trashed_with": holder_id} for version, holder_id in going],
    )
    connection.execute(sa.delete(IDEMPOTENCY_KEYS).where(IDEMPOTENCY_KEYS.c.image_id.in_(image_ids)))
    connection.execute(_telling_jobs(image_ids))
    connection.execute(
        sa.insert(EVENTS).values(type="image.invalidated", created_at=now),
        [{"id": uuid7(), "image_id": each.id, "row_id": each.id, "owner": each.owner} for each, _ in going],
    )
    _remember_files(version for version, holder_id in going if holder_id)


def _telling_jobs(image_ids: Sequence[UUID]) -> sa.Update:
    """Repeats each image's version in its jobs, and lets those wait that neither a link nor a remake has asked for."""
    jobs = RENDITIONS.c
    may_wait = (jobs.asked_by != "link") & jobs.outcome.is_(None)
    return (
        sa.update(RENDITIONS)
        .where(jobs.image_id.in_(image_ids), jobs.state.concat("").is_not(None))
        .values(
            image_version=sa.select(_C.version).where(_C.id == jobs.image_id).scalar_subquery(),
            urgency=sa.case((may_wait, _URGENCY_IN_TRASH), else_=jobs.urgency),
        )
    )


def _remember_files(versions: Iterable[Image]) -> None:
    """Keeps a source's origin from showing these files at their key, as revision 0064 does for the trash."""
    rows = [
        {
            "key_digest": key_digest(version.owner, version.former_key),
            "sha256": version.sha256,
            "owner": version.owner,
            "size_bytes": version.size_bytes,
        }
        for version in versions
    ]
    if rows:
        adding = (postgresql if online.is_postgres() else sqlite).insert(TRASHED_FILES).on_conflict_do_nothing()
        op.get_bind().execute(adding, rows)


def _batches[T](items: Sequence[T], size: int) -> Iterator[Sequence[T]]:
    for start in range(0, len(items), size):
        yield items[start : start + size]

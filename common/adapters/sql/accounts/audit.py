"""The audit trail."""

from collections.abc import Sequence
from dataclasses import asdict
from datetime import datetime
from itertools import product
from typing import Any

from sqlalchemy import ColumnElement, Select, Text, delete, func, insert, literal, literal_column, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.accounts.tables import AUDIT_ENTRIES
from common.adapters.sql.connections.database import Database
from common.adapters.sql.index_order import LeadingKey
from common.domain.accounts.audit import Action, AuditEntry, hash_filename, hash_key
from common.domain.accounts.audit_filter import AuditFilter, AuditPosition
from common.ports.store_slots import SlottedStore, changes, searches

_A = AUDIT_ENTRIES.c
# What a filter can name. The short id is written exactly as in the index `audit_by_short_id`.
_FILTERED: dict[str, ColumnElement[Any]] = {
    **dict(_A.items()),
    "short_id": func.substr(_A.target, literal_column("29"), type_=Text),
}


class AuditLog(SlottedStore):
    """Stores and finds entries. An erasure changes them through `AccountStore`.

    Attributes:
        is_on: Whether new entries are kept. A store that writes them with its own change must be told so.
        keeps_picture_names: Whether new entries may hold the hashes of a picture's file name and keys.
    """

    def __init__(self, database: Database, *, is_on: bool = True, keeps_picture_names: bool = True) -> None:
        self._db = database
        self.is_on = is_on
        self.keeps_picture_names = is_on and keeps_picture_names
        self._inserting = database.prepared(insert(AUDIT_ENTRIES).inline())

    @changes
    async def add_entries(self, entries: Sequence[AuditEntry]) -> None:
        """Stores up to 2,900 entries with one statement, or none if the trail is switched off."""
        if not self.is_on:
            return
        rows = [asdict(entry) for entry in entries]
        if len(rows) == 1:
            await self._db.rows(self._inserting, rows[0])
        elif rows:
            await self._db.execute(insert(AUDIT_ENTRIES).values(rows))

    @searches
    async def list_entries(self, only: AuditFilter, before: AuditPosition | None, limit: int) -> Sequence[AuditEntry]:
        """Returns the entries before that position, newest first."""
        queries = _select(only, {"target": only.targets})
        if only.short_id:
            queries += _select(only, {"short_id": frozenset({only.short_id})})
        found: set[AuditEntry] = set()
        for query in queries:
            rows = await self._db.scan(query.where(*_in_period(only, before)).limit(limit))
            found.update(AuditEntry(**row) for row in rows.mappings())
        return sorted(found, key=lambda entry: (entry.at, entry.id), reverse=True)[:limit]

    @changes
    async def forget_entries(self, before: datetime, limit: int) -> int:
        """Removes up to `limit` entries from before that time, and returns how many."""
        oldest = select(_A.id).where(_A.at < before).order_by(_A.at).limit(limit)
        return (await self._db.execute(delete(AUDIT_ENTRIES).where(_A.id.in_(oldest)))).rowcount


async def write_entries(connection: AsyncConnection, entries: Sequence[AuditEntry]) -> None:
    """Stores entries in the caller's transaction."""
    if entries:
        await connection.execute(insert(AUDIT_ENTRIES), [asdict(entry) for entry in entries])


def _select(only: AuditFilter, of_target: dict[str, frozenset[str]]) -> list[Select[Any]]:
    """Returns queries that together find all matches, for one way of naming the target."""
    named = of_target | {"account": only.accounts, "actor": only.actors}
    filters = {name: values for name, values in named.items() if values}
    return _select_matches(filters) if only.picture is None else _select_by_picture(only.picture, filters)


def _select_by_picture(picture: str, filters: dict[str, frozenset[str]]) -> list[Select[Any]]:
    """Returns queries that together find all matches."""
    return [
        *_select_matches(filters | {"filename_hash": frozenset({hash_filename(picture)})}),
        *_select_matches(filters | {"key_hash": frozenset({hash_key(picture)})}),
        _select_by_earlier_name(picture, filters),
    ]


def _select_by_earlier_name(picture: str, filters: dict[str, frozenset[str]]) -> Select[Any]:
    change = AUDIT_ENTRIES.alias("change").c
    was_moved = (change.old_key_hash == hash_key(picture)) & (change.action == Action.IMAGE_MOVE)
    was_renamed = (change.old_key_hash == hash_filename(picture)) & (change.action == Action.IMAGE_RENAME)
    images = select(change.target).where(was_moved | was_renamed)
    others = [_FILTERED[name].concat("").in_(values) for name, values in filters.items()]
    # The coalescing hides the time's index, which the planner might read whole to save sorting a few rows.
    newest_first = func.coalesce(_A.at, _A.at).desc(), _A.id.desc()
    return select(AUDIT_ENTRIES).where(_A.target.in_(images), *others).order_by(*newest_first)


def _select_matches(filters: dict[str, frozenset[str]]) -> list[Select[Any]]:
    """Returns queries that together find all matches.

    Each reads one range of an index: with IN, all matches would be sorted.
    """
    # A target or a picture has few entries, so its index is the best. The concatenation hides the others from the
    # planner.
    indexed = [name for name in filters if name not in ("account", "actor")][:1] or list(filters)
    others = [_FILTERED[name].concat("").in_(values) for name, values in filters.items() if name not in indexed]
    query = select(AUDIT_ENTRIES).where(*others).order_by(*(_FILTERED[name].desc() for name in (*indexed, "at", "id")))
    choices = [
        [_FILTERED[name] == (LeadingKey(value) if name == indexed[0] else value) for value in filters[name]]
        for name in indexed
    ]
    return [query.where(*conditions) for conditions in product(*choices)]


def _in_period(only: AuditFilter, before: AuditPosition | None) -> list[ColumnElement[bool]]:
    """Returns the conditions on the time.

    Only the earlier end is among them, because SQLite may search by either.
    """
    conditions = [_A.at >= only.since] if only.since else []
    if before and (only.until is None or before[0] < only.until):
        conditions.append(tuple_(_A.at, _A.id) < tuple_(literal(before[0], _A.at.type), literal(before[1], _A.id.type)))
    elif only.until:
        conditions.append(_A.at < only.until)
    return conditions

"""People's names, by their tokens' `sub`."""

import sys
from collections.abc import Collection
from datetime import datetime, timedelta

from sqlalchemy import ColumnElement, and_, delete, literal, select, update

from common.adapters.sql.accounts.tables import AUDIT_ENTRIES, NAMES
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.erasure_check import is_erased, name_digest
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.index_order import LeadingKey
from common.domain.accounts.erasure import KEEP_ERASURES_FOR
from common.domain.accounts.names import KEEP_NAMES_FOR, fold_case, is_short_id
from common.ports.store_slots import SlottedStore, changes, searches

_A = AUDIT_ENTRIES.c
_N = NAMES.c
_CHECK_EVERY = timedelta(days=1)


class NameStore(SlottedStore):
    """Stores and finds names. An erasure removes a name through `AccountStore`.

    Without `is_on`, it remembers and finds no names, even before upkeep has removed the stored ones.
    """

    def __init__(self, database: Database, *, is_on: bool = True) -> None:
        self._db = database
        self._is_on = is_on

    @changes
    async def remember_name(self, subject: str, name: str, account: str | None = None) -> bool:
        """Stores the name for KEEP_NAMES_FOR, with the account that the person works in, by default their own.

        An erasure of the subject or of the account removes it. During one, and in the day after, this only returns
        False.
        """
        if not self._is_on:
            return False
        account = account or subject
        since = self._db.after(-KEEP_ERASURES_FOR)
        not_erased = [~is_erased(literal(each), literal(name_digest(each)), since) for each in (subject, account)]
        changed = {
            "name": literal(name),
            "folded": literal(fold_case(name)),
            "account": literal(account),
            "due_at": self._db.after(KEEP_NAMES_FOR),
        }
        row = select(literal(subject), *changed.values()).where(*not_erased)
        new = self._db.insert(NAMES).from_select(["subject", *changed], row)
        storing = new.on_conflict_do_update(
            index_elements=[_N.subject], set_={each: new.excluded[each] for each in changed}
        )
        return bool((await self._db.execute(storing)).rowcount)

    @searches
    async def names_of(self, subjects: Collection[str]) -> dict[str, str]:
        """Returns the known names of up to 30,000 subjects."""
        if not self._is_on:
            return {}
        rows = await self._db.scan(select(_N.subject, _N.name).where(_N.subject.in_(subjects)))
        return {row.subject: row.name for row in rows}

    @searches
    async def find_names(self, beginning: str, limit: int) -> dict[str, str]:
        """Returns the first `limit` subjects whose names begin so in any letter case, in the order of the names.

        A short id also finds the UUIDs that begin with it.
        """
        if not self._is_on:
            return {}
        first = fold_case(beginning)
        is_match: ColumnElement[bool] = _N.folded.between(first, first + chr(sys.maxunicode))
        if is_short_id(beginning):
            # The range is for the index. In every collation, "z" comes after the rest of a UUID.
            is_match |= _N.subject.between(beginning, f"{beginning}z") & _N.subject.startswith(f"{beginning}-")
        matches = select(_N.subject, _N.name).where(is_match)
        return {
            row.subject: row.name for row in await self._db.scan(matches.order_by(_N.folded, _N.subject).limit(limit))
        }

    @changes
    async def expire_names(self, now: datetime, limit: int) -> int:
        """Checks up to `limit` names that are due, and returns how many.

        A name is removed unless its subject owns images or has audit entries. In that case, it is due again a day
        later.
        """
        due = (
            (await self._db.scan(select(_N.subject).where(_N.due_at < now).order_by(_N.due_at).limit(limit)))
            .scalars()
            .all()
        )
        if due:
            is_still_due = _N.subject.in_(due) & (_N.due_at < now)
            await self._db.execute(delete(NAMES).where(is_still_due, _is_unused()))
            await self._db.execute(update(NAMES).where(is_still_due).values(due_at=now + _CHECK_EVERY))
        return len(due)

    @changes
    async def forget_names(self, limit: int) -> int:
        """Removes up to `limit` names, whatever their age, and returns how many."""
        return (await self._db.execute(delete(NAMES).where(_N.subject.in_(select(_N.subject).limit(limit))))).rowcount


def _is_unused() -> ColumnElement[bool]:
    """Returns the condition that no image or entry has the name's subject.

    With EXISTS, PostgreSQL may read the whole tables.
    """
    uses = (IMAGES.c.owner, _N.subject), (_A.account, _N.subject), (_A.actor, literal("user:") + _N.subject)
    firsts = (select(column).where(column == LeadingKey(value)).order_by(column).limit(1) for column, value in uses)
    return and_(*(first.correlate(NAMES).scalar_subquery().is_(None) for first in firsts))

"""Tells a database from its snapshot, which has the same rows and the same place.

The running database renews a *sign of life* in the object store every minute. A sign names its *instance*: the
database on one server, from that server's start to its stop. So a snapshot never takes a sign for its own, not even
the one that was current when it was made.

A database that finds another instance's sign neither deletes nor signs, but watches it. If the sign stays the same, its
writer is gone, as after a restart or a failover, and the database takes over. If it changes, the database is a clone.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum, auto

SIGN_EVERY = timedelta(minutes=1)
TAKE_OVER_AFTER = timedelta(hours=1)
# The wait of a database whose rows know the sign, as after a restart. A running original signs several times meanwhile.
RESUME_AFTER = 5 * SIGN_EVERY
# A sign that was on its way during a failover may still arrive within this time, and proves no life.
LATE_SIGN = timedelta(minutes=1)
# A longer time between two checks counts as this much. The clock may have jumped, or nobody could reach the store.
MAX_STEP = timedelta(seconds=30)


class Hold(Enum):
    """Why a database may not delete in its store."""

    UNCLAIMED = auto()  # It is in another place, or another database has made the last claim.
    OTHER_IS_ALIVE = auto()  # It has seen another instance renew the sign.
    WATCHING = auto()  # The sign is another instance's, which may be gone.

    @property
    def needs_claim(self) -> bool:
        return self is not Hold.WATCHING


@dataclass(frozen=True, slots=True)
class Sign:
    """`number` grows with each renewal. A claim's sign has 0."""

    instance: str
    number: int

    def __str__(self) -> str:
        return f"{self.instance} {self.number}"

    @classmethod
    def parse(cls, content: bytes) -> Sign:
        """Reads a stored sign. A damaged one counts as another instance's."""
        instance, _, number = content.partition(b" ")
        if instance.isalnum() and number.isdigit() and len(number) < 16:
            return cls(instance.decode(), int(number))
        return cls("damaged", 0)


@dataclass(frozen=True, slots=True, kw_only=True)
class SignRecord:
    """What a database knows about the sign.

    Attributes:
        number: Of its last sign. It is recorded first, so that all programs know a sign before they can find it.
        changed_at: When it last signed, or checked another instance's sign.
        watched: That other sign, or None.
        watched_for: How long it has watched.
        has_seen_life: The other sign has changed meanwhile.
    """

    number: int
    changed_at: datetime
    watched: str | None = None
    watched_for: timedelta = timedelta(0)
    has_seen_life: bool = False


def hold_of(found: Sign | None, record: SignRecord | None, instance: str, followed: str | None) -> Hold | None:
    """Returns why the store's sign forbids deletions, or None if it allows them.

    `followed`: the instance that the calling program last saw as its own database and as the sign's writer. A program
    that has followed its database through a restart or a failover serves the original, so it needn't wait.
    """
    last_number = record.number if record else 0
    if found and found.instance == instance and found.number <= last_number:
        return None
    if record and record.has_seen_life:
        return Hold.OTHER_IS_ALIVE
    if found is None:
        return None
    has_followed = followed != instance and found.instance == followed
    return None if has_followed else Hold.WATCHING


def is_renewal_due(found: Sign | None, record: SignRecord | None, instance: str, now: datetime) -> bool:
    """Returns whether a database that may delete has to sign now."""
    if found is None or record is None or found.instance != instance or record.watched is not None:
        return True
    return not timedelta(0) <= now - record.changed_at < SIGN_EVERY


def after_signing(found: Sign | None, record: SignRecord | None, now: datetime) -> SignRecord:
    """Returns the record of the next sign."""
    last_number = max(found.number if found else 0, record.number if record else 0)
    return SignRecord(number=last_number + 1, changed_at=now)


def after_watching(found: Sign, record: SignRecord | None, now: datetime) -> SignRecord:
    """Returns the record after one more check of another instance's sign."""
    if record is None or record.watched is None:
        return SignRecord(number=record.number if record else 0, changed_at=now, watched=str(found))
    step = min(max(now - record.changed_at, timedelta(0)), MAX_STEP)
    return replace(
        record,
        changed_at=now,
        watched=str(found),
        watched_for=record.watched_for + step,
        has_seen_life=str(found) != record.watched and record.watched_for >= LATE_SIGN,
    )


def may_take_over(found: Sign, record: SignRecord) -> bool:
    """Returns whether the watched sign has stayed the same for long enough."""
    is_known = 0 < found.number <= record.number
    return not record.has_seen_life and record.watched_for >= (RESUME_AFTER if is_known else TAKE_OVER_AFTER)

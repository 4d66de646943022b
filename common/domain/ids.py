"""Ids of images, webhooks, messages and requests."""

import secrets
import time
from datetime import datetime
from uuid import UUID


def uuid7() -> UUID:
    """Returns a new id that sorts by time, to a quarter of a microsecond, and has 62 random bits.

    Source: RFC 9562, sections 5.7 and 6.2 (method 3). Python's `uuid.uuid7` won't do. Within a millisecond, it orders
    only the ids of one process. And it never goes back, so once a wrong clock is corrected, its ids stay in the future.
    """
    milliseconds, nanoseconds = divmod(time.time_ns(), 1_000_000)
    fraction = nanoseconds * 4096 // 1_000_000
    version = 7
    variant = 0b10
    return UUID(int=milliseconds << 80 | version << 76 | fraction << 64 | variant << 62 | secrets.randbits(62))


def time_of(uuid: UUID) -> float:
    """Returns when a UUIDv7 was made, in seconds since 1970, rounded down to the millisecond."""
    return (uuid.int >> 80) / 1000


def last_id_at(moment: datetime) -> UUID:
    """Returns an id that sorts after every UUIDv7 of that millisecond, and before every later one."""
    milliseconds = max(0, int(moment.timestamp() * 1000))
    return UUID(int=((milliseconds + 1) << 80) - 1)

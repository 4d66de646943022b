"""Tells a backup from a restored copy of it, so that only the copy discards the backup's earlier states.

Those states hold deleted pictures, which a restored server must not keep for ever. But a server may also be started on
the backup itself, whose states exist nowhere else. So each backup records where it is, and a folder counts as a copy
only if every recorded fact differs. In doubt, the states stay.

A copy may be all that is left of a backup, so it keeps the states for a week too. It counts the different dates on
which it is served. So neither a trial long ago nor a clock that jumps uses that week up.
"""

import asyncio
import json
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, date, datetime
from pathlib import Path
from typing import NamedTuple

from cli.one_process.served_folder import EARLIER_BACKUPS, VERSION_1_BACKUPS
from common.adapters.files.store import BACKUP_ID
from common.observability.telemetry import log
from common.runtime.disk import write_durably

KEPT_DAYS = 7
CHECK_SECONDS = 3600.0
_LOCATION = ".location.json"
_SERVED = ".served.json"
_STATES = "[0-9]*"


class _Location(NamedTuple):
    """A backup's path, and the inode and change time of its id file, which no backup rewrites.

    None of them is enough alone. A container mounts the same folder at another path, exFAT and some shares renumber
    their inodes with each mount, and `chown` sets the change time.
    """

    path: str
    inode: int
    changed_ns: int


def record_location(backup: Path) -> None:
    """Records where the backup is, in the folder of its earlier states. Raises OSError."""
    write_durably(backup / EARLIER_BACKUPS / _LOCATION, json.dumps(_location_of(backup)._asdict()).encode())


@asynccontextmanager
async def expiring_earlier_backups(data: Path) -> AsyncIterator[None]:
    """Warns of the backups in a served data folder, and counts the days of its earlier states during the block."""

    async def count_today() -> None:
        await asyncio.to_thread(expire_earlier_backups, data, datetime.now(UTC).date())

    async def count_days() -> None:
        while True:
            await asyncio.sleep(CHECK_SECONDS)
            await count_today()

    await count_today()
    await asyncio.to_thread(_warn_of_backups, data)
    counting = asyncio.create_task(count_days())
    try:
        yield
    finally:
        counting.cancel()


def expire_earlier_backups(data: Path, today: date) -> None:
    """Counts a day on which a copy of a backup is served, and removes its earlier states after KEPT_DAYS such days."""
    if not _is_restored(data):
        return
    states = data / EARLIER_BACKUPS
    try:
        if _count_served_days(states, today) <= KEPT_DAYS:
            return
        # The records go last, so that the next call finishes an interrupted removal.
        for state in sorted(states.glob(_STATES)):
            shutil.rmtree(state)
        shutil.rmtree(states)
    except OSError as error:
        log.warning(f"Cannot change {states}: {error.strerror}. It holds deleted pictures, so remove it yourself.")
    else:
        log.warning(f"Removed {states}, because this copy of a backup has been served on {KEPT_DAYS} days.")


def _count_served_days(states: Path, today: date) -> int:
    """Records today, and returns on how many days the states have been served. Raises OSError.

    An off-site copy may get newer states after a trial, and the count then begins again.
    """
    newest = max((state.name for state in states.glob(_STATES)), default="")
    days = _recorded_days(states, newest)
    if today.isoformat() not in days:
        days.add(today.isoformat())
        write_durably(states / _SERVED, json.dumps({"newest_state": newest, "days": sorted(days)}).encode())
    return len(days)


def _recorded_days(states: Path, newest: str) -> set[str]:
    try:
        record = json.loads((states / _SERVED).read_bytes())
        return set(map(str, record["days"])) if record["newest_state"] == newest else set()
    except FileNotFoundError, ValueError, TypeError, KeyError:  # The record is missing or damaged.
        return set()


def _warn_of_backups(data: Path) -> None:
    for kept in sorted(data.glob(VERSION_1_BACKUPS)):
        log.warning(f"{kept} is a backup of 1.x, with the data of all users. Remove it once you don't need it.")
    states = data / EARLIER_BACKUPS
    if _is_restored(data):
        log.warning(
            f"{states} holds deleted pictures, and is removed once this copy of a backup has been served on "
            f"{KEPT_DAYS} days. To keep them, move that folder out of {data}."
        )
    elif states.exists():
        log.warning(
            f"{data} may be the backup itself, and not a copy of it, so its earlier states stay in {states}. "
            "They hold deleted pictures, so remove that folder once you don't need them."
        )


def _is_restored(data: Path) -> bool:
    try:
        recorded = _Location(**json.loads((data / EARLIER_BACKUPS / _LOCATION).read_bytes()))
        found = _location_of(data)
        return found.path != recorded.path and found.inode != recorded.inode and found.changed_ns > recorded.changed_ns
    except OSError, ValueError, TypeError:  # The record is missing or damaged.
        return False


def _location_of(backup: Path) -> _Location:
    status = (backup / BACKUP_ID).stat()
    return _Location(str(backup.resolve()), status.st_ino, status.st_ctime_ns)

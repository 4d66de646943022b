"""Keeps what a backup's next run replaces: each state for a week, and a state of 1.x until the operator removes it.

Each run adds a folder such as `earlier-backups/000012-before-2027-01-31T031700`. It has the database and the keys from
before that run, and the objects that the run took out of the backup. A state's other objects are in later folders, or
still in the backup. So only the oldest folders may be removed. Their numbers give their order, whatever the clock said.
"""

import filecmp
import os
import re
import shutil
from datetime import datetime
from pathlib import Path

from cli.copying.folder import KEY_AND_SETTINGS_FILES, TIME_IN_NAMES, files_in
from cli.one_process.earlier_backups import KEPT_DAYS, record_location
from cli.one_process.served_folder import BLOBS, DATABASE, EARLIER_BACKUPS, VERSION_1_BACKUPS
from common.adapters.copied_folder import SHARED_BUCKET
from common.adapters.files.store import BACKUP_ID
from common.adapters.sql.connections.sqlite_files import revision_of
from common.adapters.sql.schema.major_version import is_of_earlier_major
from common.errors import Unavailable
from common.runtime.disk import sync

_STATE_NAME = re.compile(r"[0-9]+-before-[0-9-]{10}T[0-9]{6}")


def keep_state(backup: Path, work: Path, now: datetime) -> Path | None:
    """Copies the backup's database and keys into a new folder of its earlier states, and returns that folder.

    Returns None if the backup has no database yet. `work` is a folder for unfinished files on the same disk.
    """
    if not (backup / DATABASE).exists():
        return None
    (backup / EARLIER_BACKUPS).mkdir(0o700, exist_ok=True)
    record_location(backup)
    last_number = max(map(_number_of, _states_of(backup)), default=0)
    state = backup / EARLIER_BACKUPS / f"{last_number + 1:06}-before-{now:{TIME_IN_NAMES}}"
    draft = _copy_database_and_keys(backup, work / state.name)
    draft.rename(state)
    sync(state.parent)
    return state


def remove_old_states(backup: Path, work: Path) -> None:
    """Removes the states that were replaced before the last KEPT_DAYS days on which the backup ran.

    It counts different dates, and not the time since then. So a clock that jumps costs one day, and not all of them.
    """
    days = set()
    old = []
    for state in reversed(_states_of(backup)):
        days.add(_day_of(state))
        if len(days) > KEPT_DAYS:
            old.append(state)
    # The oldest goes first, and each is moved away, so that an interruption leaves only whole states.
    for state in reversed(old):
        shutil.rmtree(state.rename(work / state.name))


def is_of_version_1(folder: Path) -> bool:
    """Returns whether the folder has a readable database of 1.x or earlier."""
    try:
        return is_of_earlier_major(revision_of(folder / DATABASE))
    except Unavailable:
        return False


def keep_version_1(backup: Path, work: Path, now: datetime) -> Path:
    """Copies a backup of 1.x into a complete data folder within it, which no run removes. Returns that folder."""
    for kept in backup.glob(VERSION_1_BACKUPS):
        # A run that failed later may have made it already.
        if (kept / DATABASE).exists() and filecmp.cmp(kept / DATABASE, backup / DATABASE, shallow=False):
            return kept
    kept = backup / f"1.x-{now:{TIME_IN_NAMES}}"
    draft = _copy_database_and_keys(backup, work / kept.name)
    if (backup / BLOBS).exists():  # Otherwise the pictures are in a bucket.
        for file in map(Path, files_in(str(backup / BLOBS))):
            _link_or_copy(file, draft / file.relative_to(backup))
        os.sync()
    draft.rename(kept)
    sync(backup)
    return kept


def _copy_database_and_keys(backup: Path, folder: Path) -> Path:
    folder.mkdir(0o700)
    for name in (DATABASE, BACKUP_ID, SHARED_BUCKET, *KEY_AND_SETTINGS_FILES):
        if (backup / name).exists():
            (folder / name).touch(0o600)
            shutil.copyfile(backup / name, folder / name)
            sync(folder / name)
    sync(folder)
    return folder


def _link_or_copy(file: Path, copy: Path) -> None:
    """Shares a picture's file by a hard link, which is safe because no backup writes into one."""
    copy.parent.mkdir(parents=True, exist_ok=True)
    try:
        os.link(file, copy)
    except OSError:  # exFAT and many shares have no hard links.
        shutil.copyfile(file, copy)


def _states_of(backup: Path) -> list[Path]:
    """Returns the folders of the backup's earlier states, the oldest first."""
    states = [path for path in backup.glob(f"{EARLIER_BACKUPS}/*") if _STATE_NAME.fullmatch(path.name)]
    return sorted(states, key=_number_of)


def _number_of(state: Path) -> int:
    return int(state.name.partition("-")[0])


def _day_of(state: Path) -> str:
    return state.name.partition("-before-")[2].partition("T")[0]

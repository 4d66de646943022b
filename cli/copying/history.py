"""`image-processor backup --keep`: keeps several days' backups in one folder, and each picture once.

A new backup begins with hard links to the pictures of the last one. `backup` never writes into a picture's file, so the
earlier ones stay as they are.
"""

import os
import shutil
from contextlib import suppress
from datetime import datetime
from pathlib import Path

import typer

from cli.copying.backup import check_is_outside, locked, run_backup, server_id
from cli.copying.earlier_states import is_of_version_1
from cli.copying.folder import TIME_IN_NAMES, file_errors, files_in
from cli.one_process.served_folder import BLOBS
from cli.one_process.settings import DATED_BACKUP, LOCK, UNFINISHED_BACKUP
from common.adapters.files.store import BACKUP_ID
from common.errors import WrongConfiguration
from common.runtime.disk import write_durably

# An old backup gets this name first, so that a half removed one never looks whole.
REMOVING = ".removing"


def add_backup(data: Path, folder: Path, keep_days: int, now: datetime) -> None:
    """Adds a backup to `folder`, and removes all but those of the last `keep_days` days on which one was made.

    The last backup of 1.x stays too, because it is the way back from the upgrade.

    Raises WrongConfiguration, Unavailable or RequestFailed.
    """
    check_is_outside(data, folder)
    with file_errors(), locked(folder):
        if (folder / BACKUP_ID).exists():
            raise WrongConfiguration("TARGET", f"{folder} is a backup itself. With --keep, choose another folder")
        backups = _backups_of(data, folder)
        finished = [backup for backup in backups if _is_finished(backup)]
        unfinished = [backup for backup in backups if backup not in finished]
        last = finished[-1] if finished else None

        new = folder / now.strftime(TIME_IN_NAMES)
        if unfinished:
            unfinished[-1].rename(new)
        elif new not in finished:
            _begin(data, new)
        if last:
            _link_pictures(last, new)
        try:
            run_backup(data, new, now, follows=last, keeps_states=False)
        finally:
            # A backup is also finished if it lacks files that the server has lost.
            if _is_finished(new):
                _remove_old(data, folder, keep_days, new)


def _backups_of(data: Path, folder: Path) -> list[Path]:
    """Returns this server's backups, the oldest first.

    A backup on which a server has run may have images of its own, so it no longer counts.
    """
    identity = server_id(data)
    own = [path.parent for path in folder.glob(f"{DATED_BACKUP}/{BACKUP_ID}") if path.read_bytes() == identity]
    return sorted(backup for backup in own if not (backup / LOCK).exists())


def _is_finished(backup: Path) -> bool:
    return not (backup / UNFINISHED_BACKUP).exists()


def _begin(data: Path, backup: Path) -> None:
    backup.mkdir(0o700)
    (backup / UNFINISHED_BACKUP).touch()
    write_durably(backup / BACKUP_ID, server_id(data))


def _link_pictures(last: Path, new: Path) -> None:
    if not (last / BLOBS).exists():  # The pictures are in a bucket.
        return
    (new / BLOBS).mkdir(0o700, exist_ok=True)
    for file in files_in(str(last / BLOBS)):
        link = new / Path(file).relative_to(last)
        link.parent.mkdir(parents=True, exist_ok=True)
        with suppress(FileExistsError):
            link.hardlink_to(file)
    os.sync()


def _remove_old(data: Path, folder: Path, keep_days: int, new: Path) -> None:
    shutil.rmtree(folder / REMOVING, ignore_errors=True)
    backups = _backups_of(data, folder)
    kept_days = sorted({_day_of(backup) for backup in backups})[-keep_days:]
    last_of_version_1 = max(filter(is_of_version_1, backups), default=None)
    for backup in backups:
        if backup == new or _day_of(backup) in kept_days:
            continue
        if backup == last_of_version_1:
            typer.echo(f"{backup} is the last backup of 1.x, so it stays. Remove it once you won't go back to 1.x.")
        else:
            shutil.rmtree(backup.rename(folder / REMOVING))


def _day_of(backup: Path) -> str:
    return backup.name.partition("T")[0]

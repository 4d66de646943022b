"""Reads, writes and protects the files that `serve` keeps in its data folder.

Beside the database (`images.db`) and the pictures (`blobs/`), the folder has:

- `link.key`, the key that signs links.
- `serve.json`, called the record. It has the public URL and the object store of the last start, so that other commands
  can open the folder without the server's environment.
- `database-inode`, if the pictures are in a bucket. It tells the folder from a copy.

Only the user who runs the server may read the database, the pictures and the keys.
"""

import json
import os
import re
import secrets
import stat
import tempfile
from pathlib import Path
from typing import Any

from common.adapters.copied_folder import PLACE, SHARED_BUCKET, note_first_place
from common.config.settings import Settings
from common.config.storage import is_on_this_disk
from common.errors import WrongConfiguration
from common.runtime.disk import write_durably

DATABASE = "images.db"
BLOBS = "blobs"
LINK_KEY = "link.key"
RECORD = "serve.json"
# `transfer` creates this file once it has copied the folder to PostgreSQL and an object store.
TRANSFERRED = "transferred"
# The folder in which a backup keeps the states that later runs have replaced.
EARLIER_BACKUPS = "earlier-backups"
# A glob for the folders in which a backup keeps a state of 1.x, such as 1.x-2026-03-01T023000.
VERSION_1_BACKUPS = "1.x-????-??-??T??????"
# What other users must not read: the database and its copies (images.db, images-12.db), SQLite's files beside them
# (images.db-wal), the pictures, the keys, and a backup's earlier states.
_SECRET_NAMES = re.compile(
    r"images(-[0-9]+)?\.db(-wal|-shm|-journal)?|blobs|link\.key|issuer\.pem|earlier-backups|1\.x-[0-9-]{10}T[0-9]{6}"
)
# The remaining entries that are expected in a data folder or a backup.
_PLAIN_NAMES = {
    RECORD,
    TRANSFERRED,
    SHARED_BUCKET,
    PLACE,
    "lock",
    "tmp",
    "backup.id",
    "unfinished-backup",
    "lost+found",
}
_GROUP_AND_OTHER_BITS = stat.S_IRWXG | stat.S_IRWXO
# The settings that say where a bucket is. The store's keys aren't recorded: they stay in the environment.
BUCKET_SETTINGS = {
    "minio_endpoint",
    "minio_region",
    "s3_bucket_name",
    "s3_raw_bucket",
    "s3_processed_bucket",
    "s3_prefix",
    "s3_addressing_style",
}
_RECORDED_SETTINGS = {"public_url", "storage_type", *BUCKET_SETTINGS}


def was_used_by_serve(data: Path) -> bool:
    """Returns whether `serve` has ever started in the folder."""
    return os.path.exists(data / RECORD)  # noqa: PTH110 - Path.exists raises an error for a folder that can't be read


def recorded_settings(data: Path) -> dict[str, Any]:
    """Returns the settings in the folder's record, by name. The result is empty if `serve` has never started there.

    Raises WrongConfiguration.
    """
    try:
        record = json.loads(_read_if_exists(data / RECORD) or "{}")
        return {name: record[name] for name in record.keys() & _RECORDED_SETTINGS}
    except ValueError, AttributeError:  # The file isn't JSON, or isn't a JSON object.
        raise WrongConfiguration("--data", f"{data / RECORD} is damaged; restore it from a backup") from None


def records_a_bucket(recorded: dict[str, Any]) -> bool:
    """Returns whether a folder's recorded settings say that its pictures are in a bucket."""
    return "storage_type" in recorded and not is_on_this_disk(recorded["storage_type"])


def record_settings(settings: Settings) -> None:
    """Writes the server's public URL and object store into the record.

    Of the bucket's settings, it writes the endpoint and those that were set explicitly. Raises WrongConfiguration.
    """
    names = {"public_url", "storage_type"}
    if settings.uses_s3:
        names.add("minio_endpoint")
        names |= BUCKET_SETTINGS & settings.model_fields_set
    record = settings.model_dump(mode="json", include=names)
    # Skip the write if nothing has changed, so that a server also starts on a full disk.
    if record != recorded_settings(settings.data_dir):
        _write(settings.data_dir / RECORD, json.dumps(record, indent=2))


def record_place(data: Path) -> None:
    """Makes later copies of the folder recognizable. Raises WrongConfiguration."""
    try:
        note_first_place(data)
    except OSError as error:
        raise WrongConfiguration("--data", f"cannot write {data / PLACE}: {error.strerror}") from None


def stored_link_key(data: Path) -> str | None:
    """Returns the folder's link key in hex, if it has one.

    Raises WrongConfiguration.
    """
    return _read_if_exists(data / LINK_KEY)


def make_link_key(data: Path) -> None:
    """Writes a new link key into the folder, whose lock the caller holds.

    Raises WrongConfiguration.
    """
    _write(data / LINK_KEY, secrets.token_hex(32))


def make_private(data: Path) -> list[str]:
    """Removes other users' permissions on a data folder or a backup.

    A folder that isn't the server's alone, such as a home folder or /tmp, keeps its mode. There, only the server's
    secret files become private.

    Returns a warning for each secret file that other users may still read.
    """
    try:
        paths = list(data.iterdir())
    except OSError as error:
        raise WrongConfiguration(
            "--data", f"cannot read {data}: {error.strerror}; run this as the server's user"
        ) from None
    secret_paths = [path for path in paths if _SECRET_NAMES.fullmatch(path.name)]
    has_unrelated_files = any(path not in secret_paths and path.name not in _PLAIN_NAMES for path in paths)

    warnings = [warning for path in secret_paths if (warning := _restrict_to_owner(path))]
    if has_unrelated_files or _has_sticky_bit(data):
        return warnings

    # Once the folder is private, nobody else can reach its files, so the warnings about them are moot. Failing to
    # restrict the folder, as with a volume that belongs to root, needs no warning: private files are enough.
    folder_warning = _restrict_to_owner(data)
    return warnings if folder_warning else []


def _has_sticky_bit(folder: Path) -> bool:
    """Returns whether the folder is marked as shared by all users, as /tmp is."""
    return bool(folder.stat().st_mode & stat.S_ISVTX)


def create_private_files(data: Path) -> None:
    """Creates the database's file and the pictures' folder, readable only by this user.

    Otherwise SQLite and the object store would create them with the umask's laxer modes. SQLite's write-ahead log
    inherits the database's mode. Raises WrongConfiguration.
    """
    try:
        if not (data / DATABASE).exists():
            (data / DATABASE).touch(0o600)
        (data / BLOBS).mkdir(0o700, exist_ok=True)
    except OSError as error:
        raise WrongConfiguration("--data", f"cannot make {error.filename}: {error.strerror}") from None


def _restrict_to_owner(path: Path) -> str | None:
    """Removes other users' permissions on a path. Returns a warning if that fails."""
    try:
        mode = stat.S_IMODE(path.stat().st_mode)
        if mode & _GROUP_AND_OTHER_BITS:
            path.chmod(mode & ~_GROUP_AND_OTHER_BITS)
    except FileNotFoundError:
        pass
    except OSError as error:
        return (
            f"Other users may read {path}, and its mode can't be changed: {error.strerror}. "
            f"Run `chmod go= {path}` as its owner."
        )
    return None


def ensure_temporary_folder(data: Path) -> None:
    """Puts temporary files into the data folder if the system has no place for them, as in a read-only container."""
    try:
        tempfile.gettempdir()
    except FileNotFoundError:
        folder = (data / "tmp").absolute()
        try:
            folder.mkdir(mode=0o700, exist_ok=True)
        except OSError as error:
            raise WrongConfiguration("--data", f"cannot make {folder}: {error.strerror}") from None
        os.environ["TMPDIR"] = tempfile.tempdir = str(folder)


def _read_if_exists(path: Path) -> str | None:
    try:
        return path.read_text(encoding="utf-8", errors="replace").strip()
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        raise WrongConfiguration(
            "--data", f"cannot read {path}: {error.strerror}; run this as the server's user"
        ) from None


def _write(path: Path, text: str) -> None:
    try:
        write_durably(path, f"{text}\n".encode())
    except OSError as error:
        raise WrongConfiguration("--data", f"cannot write {path}: {error.strerror}") from None

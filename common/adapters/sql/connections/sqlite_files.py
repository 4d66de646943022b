"""Checks SQLite and a database's files before anything writes to them, copies them, and rewrites them.

All calls block.
"""

import os
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from datetime import datetime
from pathlib import Path

from common.errors import Unavailable, WrongConfiguration
from common.runtime.disk import flush_to_disk

# The first version with RETURNING.
LEAST_VERSION = (3, 35)
# Bytes 18 and 19 of a database are 1 unless it uses a write-ahead log:
# https://www.sqlite.org/fileformat2.html#the_database_header
_JOURNAL_MODE = slice(18, 20)
_WITHOUT_LOG = b"\1\1"
_HAS_TRIGRAMS = "SELECT 1 FROM sqlite_master WHERE name = 'image_trigrams'"
# SQLite 3.44.0 to 3.45.0 say this of a sound index on a read-only connection. It counts towards the check's limit of
# faults.
_INDEX_UNCHECKED = (
    "unable to validate the inverted index for FTS5 table main.image_trigrams: attempt to write a readonly database"
)
_VACUUM = (
    "import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript('PRAGMA fullfsync = ON; "
    "VACUUM').connection.close()"
)


def check_version() -> None:
    """Checks that Python's SQLite is new enough.

    Raises WrongConfiguration.
    """
    if sqlite3.sqlite_version_info < LEAST_VERSION:
        found, least = (".".join(map(str, version)) for version in (sqlite3.sqlite_version_info, LEAST_VERSION))
        advice = "Use a newer system, a Python that brings its own SQLite, or the container image"
        raise WrongConfiguration("SQLite", f"this Python has version {found}, but {least} or later is needed. {advice}")


def has_log(database: Path) -> bool:
    """Returns whether a write-ahead log has content.

    Then the database is in use, or its last user was killed.
    """
    with suppress(OSError):
        return Path(f"{database}-wal").stat().st_size > 0
    return False


def has_foreign_log(database: Path) -> bool:
    """Returns whether a backup lies beside the log of the database that it has replaced.

    SQLite would apply that log to it.

    This process must have no connection to the database, because closing the file releases that connection's locks.
    """
    if has_log(database):
        with suppress(OSError), database.open("rb") as file:
            return file.read(_JOURNAL_MODE.stop)[_JOURNAL_MODE] == _WITHOUT_LOG
    return False


def find_damage(database: Path) -> str | None:
    """Reads the whole database with its log, and changes neither.

    Returns the first fault, if any. Raises Unavailable.
    """
    try:
        with closing(sqlite3.connect(f"{database.absolute().as_uri()}?mode=ro", uri=True)) as connection:
            verdicts: list[str] = [row[0] for row in connection.execute("PRAGMA quick_check(2)")]
    except sqlite3.OperationalError as error:
        raise Unavailable("database", f"cannot read {database}: {error}") from error
    except sqlite3.DatabaseError as error:
        return str(error)
    return next((" ".join(each.split()) for each in verdicts if each not in ("ok", _INDEX_UNCHECKED)), None)


def revision_of(database: Path) -> str | None:
    """Returns None if the database was never migrated.

    Raises Unavailable.
    """
    if not database.exists():
        return None
    try:
        with closing(_connect(database)) as connection:
            if not connection.execute("SELECT 1 FROM sqlite_master WHERE name = 'alembic_version'").fetchone():
                return None
            revision: str | None = connection.execute("SELECT max(version_num) FROM alembic_version").fetchone()[0]
            return revision
    except sqlite3.Error as error:
        raise Unavailable("database", f"cannot read {database}: {error}") from error


def check_room_to_rewrite(database: Path) -> None:
    """Raises Unavailable unless the disk has room for a migration that rewrites the tables.

    That takes a copy of the database, the new tables, and a log with the old and the new ones.
    """
    needed = 4 * database.stat().st_size
    free = shutil.disk_usage(database.parent).free
    if free < needed:
        raise Unavailable(
            "database",
            f"its upgrade needs {needed // 2**20 + 1} MiB in {database.parent}, and {free // 2**20} MiB are free. "
            "Nothing was migrated. Make room there, or start your earlier release again",
        )


@contextmanager
def temporary_files_beside(database: Path) -> Iterator[None]:
    """Puts SQLite's temporary files into the database's folder, because a container may have no other.

    That holds for the whole process, so no other thread may use SQLite while the block begins or ends.
    """
    folder = str(database.absolute().parent).replace("'", "''")
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.execute(f"PRAGMA temp_store_directory = '{folder}'")
        try:
            yield
        finally:
            connection.execute("PRAGMA temp_store_directory = ''")


def save_rollback_file(database: Path, revision: str) -> Path:
    """Copies the database before a migration, and returns the file, which is whole and on the disk.

    Raises Unavailable.
    """
    rollback_file = database.with_name(f"{database.stem}-{revision}{database.suffix}")
    draft = rollback_file.with_name(f".{rollback_file.name}.new")
    try:
        draft.unlink(missing_ok=True)
        draft.touch(0o600)
        with closing(_connect(database)) as source, closing(sqlite3.connect(draft)) as target:
            source.backup(target)
            # Like a backup, so that `has_foreign_log` recognizes it when it is put back.
            target.execute("PRAGMA journal_mode = DELETE")
        with draft.open("rb") as file:
            flush_to_disk(file.fileno())
        draft.replace(rollback_file)
    except (sqlite3.Error, OSError) as error:
        draft.unlink(missing_ok=True)
        raise Unavailable(
            "database", f"cannot copy it to {rollback_file} before the migration: {error}. Make room there"
        ) from error
    return rollback_file


def remove_rollback_files(database: Path, before: datetime) -> list[Path]:
    """Removes the files that `save_rollback_file` made before that time, and returns them.

    A file counts only if it has the revision that its name says, because an operator's own copy may be named alike.
    Raises Unavailable.
    """
    removed = []
    try:
        for rollback_file in database.parent.glob(f"{database.stem}-[0-9][0-9][0-9][0-9]{database.suffix}"):
            revision = rollback_file.stem.rpartition("-")[2]
            if rollback_file.stat().st_mtime < before.timestamp() and _has_revision(rollback_file, revision):
                rollback_file.unlink()
                removed.append(rollback_file)
    except OSError as error:
        raise Unavailable("database", f"cannot remove its old copy {error.filename}: {error.strerror}") from error
    return removed


def _has_revision(database: Path, revision: str) -> bool:
    try:
        return revision_of(database) == revision
    except Unavailable:
        return False


def rewrite(database: Path) -> None:
    """Builds the database anew from its rows, and empties its log.

    Raises Unavailable, also during a long read such as a backup.

    `secure_delete` isn't enough: it misses what was deleted without it, and the copies that remain when rows move
    between pages.
    """
    try:
        with closing(_connect(database)) as connection:
            _empty_log(connection)  # finds a long read before the work is wasted
            if connection.execute(_HAS_TRIGRAMS).fetchone():
                # FTS5 keeps the trigrams of deleted rows in its segments.
                connection.executescript(
                    "PRAGMA temp_store = MEMORY; INSERT INTO image_trigrams (image_trigrams) VALUES ('rebuild')"
                )
            _vacuum(database.absolute())
            _empty_log(connection)
    except (sqlite3.Error, OSError) as error:
        raise Unavailable("database", f"cannot rewrite {database}: {error}") from error


def _vacuum(database: Path) -> None:
    """Runs VACUUM with its draft beside the database.

    Memory may be too small for it, and a container may have no other folder.

    It needs a child: SQLite has one temporary folder for a whole process, which must not change while other connections
    run.
    """
    command = sys.executable, "-P", "-S", "-c", _VACUUM, str(database)
    environment = os.environ | {"SQLITE_TMPDIR": str(database.parent)}
    child = subprocess.run(command, env=environment, capture_output=True)  # noqa: S603 - our own program
    if child.returncode:
        reason = child.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise sqlite3.OperationalError(reason or f"VACUUM ended with status {child.returncode}")


def _empty_log(connection: sqlite3.Connection) -> None:
    is_busy, _, _ = connection.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
    if is_busy:
        raise sqlite3.OperationalError("a reader still needs its log")


def _connect(database: Path) -> sqlite3.Connection:
    """The last connection that closes moves the log into the database.

    On macOS, only `fullfsync` makes that safe.
    """
    connection = sqlite3.connect(database)
    connection.execute("PRAGMA fullfsync = ON")
    return connection

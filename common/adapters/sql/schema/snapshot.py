"""Takes and reads a *snapshot*: the one-process mode's database at one moment, in a SQLite file of its own.

`backup` and `transfer` work on a snapshot, so that the rows don't change under them. All calls block.
"""

import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from common.adapters.sql.connections.sqlite_files import revision_of
from common.adapters.sql.schema.major_version import refuse_later_major
from common.adapters.sql.schema.migrate import head_revision, upgrade
from common.errors import Unavailable

_LOCK_TIMEOUT_SECONDS = 60


class Snapshot:
    """An open snapshot. It may have an earlier release's tables, unless `migrate_if_old` has returned its file."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection

    def query(self, statement: str, *parameters: str) -> sqlite3.Cursor:
        return self._connection.execute(statement, parameters)

    def query_number(self, statement: str) -> int:
        (number,) = self.query(statement).fetchone()
        return int(number)

    def database_id(self) -> int:
        """Returns the random number that a database gets with its first migration, and that its snapshots share."""
        return self.query_number("PRAGMA user_version")

    def count_events_ever(self) -> int:
        """Counts the events, including deleted ones. Of two snapshots, the later one never has fewer."""
        return self.query_number("SELECT coalesce(max(seq), 0) FROM sqlite_sequence WHERE name = 'events'")

    def count_images(self) -> int:
        return self.query_number("SELECT count(*) FROM images WHERE NOT deleted")

    def count_rows(self, table: str) -> int:
        return self.query_number(f'SELECT count(*) FROM "{table}"')  # noqa: S608 - the schema's names

    def tables(self) -> list[str]:
        """Returns the tables' names, without SQLite's own tables and those of the search index."""
        rows = self.query("SELECT name FROM sqlite_master WHERE type = 'table'")
        return [name for (name,) in rows if not name.startswith(("sqlite", "image_trigrams"))]


def take_snapshot(database: Path, target: Path) -> None:
    """Writes a snapshot of `database` to the new file `target`, without making writers wait.

    Raises Unavailable.
    """
    read_only_uri = f"{database.absolute().as_uri()}?mode=ro"
    with (
        _translate_errors(),
        closing(sqlite3.connect(read_only_uri, timeout=_LOCK_TIMEOUT_SECONDS, uri=True)) as original,
        closing(sqlite3.connect(target)) as snapshot,
    ):
        snapshot.execute("PRAGMA journal_mode = OFF")
        # This copies all pages in one step. With several steps, each write to the original would restart it.
        original.backup(snapshot)
        # In this mode, the file needs no write-ahead log beside it.
        snapshot.execute("PRAGMA journal_mode = DELETE")

        # A backup has no objects of variants, but their rows would still count towards `max_bytes`.
        if "variants" in Snapshot(snapshot).tables():
            snapshot.execute("DELETE FROM variants")
            snapshot.commit()


def migrate_if_old(path: Path, target: Path) -> Path:
    """Returns a file that has the snapshot's rows in this release's tables.

    That is `path` itself if the snapshot is up to date. Otherwise it is migrated into `target`, and stays unchanged.

    Raises Unavailable or LaterMajorVersion.
    """
    revision = revision_of(path)
    refuse_later_major(revision)
    if revision is not None and revision >= head_revision():
        return path

    shutil.copyfile(path, target)
    upgrade(f"sqlite:///{target.absolute()}")
    return target


@contextmanager
def open_snapshot(path: Path, *, is_checked: bool = False) -> Iterator[Snapshot]:
    """Opens a snapshot, and searches it for damage unless it `is_checked` already.

    Raises Unavailable if the file is damaged or can't be read, also from within the `with` block.
    """
    with _translate_errors(), closing(sqlite3.connect(path)) as connection:
        # A large subquery would otherwise need a temporary file, for which a read-only container has no place.
        connection.execute("PRAGMA temp_store = MEMORY")
        if not is_checked:
            _check_integrity(connection)
        yield Snapshot(connection)


def _check_integrity(connection: sqlite3.Connection) -> None:
    (verdict,) = connection.execute("PRAGMA quick_check(1)").fetchone()
    if verdict != "ok":
        in_one_line = " ".join(verdict.split())
        raise sqlite3.DatabaseError(f"it is damaged: {in_one_line}")


@contextmanager
def _translate_errors() -> Iterator[None]:
    try:
        yield
    except sqlite3.Error as error:
        raise Unavailable("database", f"SQLite: {error}") from error

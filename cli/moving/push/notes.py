"""The notes that `push` keeps in the folder of the results, so that it can go on after any interruption.

Before a picture is sent, its idempotency key is noted. If the response is lost, the next run repeats the upload with
the same key, and gets the same image. A result is noted when its file is complete.

Terms:

- A *source* is a picture to send, and a *target* is the file of one of its results.
- A source's *fingerprint* is a text made of its size, its time of modification and its relative path.
- A *version* is the fingerprint followed by a rendition's steps. A result with an outdated version is made again.
"""

import filecmp
import hashlib
import os
import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import NamedTuple, Self
from uuid import uuid4

from cli.messages import WrongUsage
from common.domain.images.page_names import number_of

FOLDER = ".image-processor"
# Sorts after every other character, so it ends the range of the texts with a given prefix.
_LAST_CHARACTER = "\U0010ffff"
# The version of a target that is reserved but not written yet. It equals no real version.
_UNWRITTEN_VERSION = ""
# `target` ignores letter case, because cat.jpg and cat.JPG are the same file on a Mac.
SCHEMA = """
PRAGMA locking_mode = EXCLUSIVE;
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA fullfsync = ON;
-- The uploads whose results aren't written yet.
CREATE TABLE IF NOT EXISTS uploads (
    source TEXT PRIMARY KEY, version TEXT NOT NULL, key TEXT NOT NULL, image_id TEXT
) WITHOUT ROWID;
-- The source and the rendition's name of each target.
CREATE TABLE IF NOT EXISTS results (
    target TEXT PRIMARY KEY COLLATE NOCASE, source TEXT NOT NULL, name TEXT NOT NULL, version TEXT NOT NULL
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS results_of_source ON results (source, name);
CREATE INDEX IF NOT EXISTS results_of_version ON results (version);
-- The image and the link of each target, for the report of a later run.
CREATE TABLE IF NOT EXISTS links (
    target TEXT PRIMARY KEY COLLATE NOCASE, version TEXT NOT NULL, image_id TEXT NOT NULL, link TEXT NOT NULL
) WITHOUT ROWID;
-- The checksum of each target as it was written, which tells whether the user has edited it.
CREATE TABLE IF NOT EXISTS digests (
    target TEXT PRIMARY KEY COLLATE NOCASE, version TEXT NOT NULL, digest BLOB
) WITHOUT ROWID;
-- Every path that the folder of the results has had.
CREATE TABLE IF NOT EXISTS locations (folder TEXT PRIMARY KEY) WITHOUT ROWID;
"""


class BegunUpload(NamedTuple):
    """An upload's idempotency key, and its image's id once the service has responded."""

    key: str
    image_id: str | None


class SavedResult(NamedTuple):
    """A result's file, with its image's id and its link.

    Both are None if the notes don't have them. A private image has no link.
    """

    path: Path
    image_id: str | None = None
    link: str | None = None


class EarlierImage(NamedTuple):
    """The image of an earlier run's result, and that result's version."""

    id: str
    version: str


class Owner(NamedTuple):
    """The source and the rendition's name that a target belongs to."""

    source: str
    name: str

    @classmethod
    def of(cls, source: Path, name: str) -> Self:
        return cls(_encode_path(source), name)


class Notes:
    """Reads and writes the notes of one folder of results. `downloads_folder` is a folder for downloads in progress."""

    def __init__(self, database: sqlite3.Connection, folder: Path) -> None:
        self._database = database
        self._folder = folder
        self.downloads_folder = folder / FOLDER / "parts"
        database.execute("INSERT OR IGNORE INTO locations VALUES (?)", (_encode_path(folder),))
        self._former_folders = [
            _decode_path(text)
            for (text,) in database.execute("SELECT folder FROM locations")
            if text != _encode_path(folder)
        ]

    def follow_move(self, source: Path, fingerprint: str) -> None:
        """Transfers a moved source's notes to its new path, so that the picture isn't sent again.

        This follows a move that keeps the source's relative path, as when its whole folder is moved. A source that is
        renamed, or moved within that folder, has another fingerprint and is sent again.
        """
        if self._has_notes_on(source):
            return
        if former_path := self._former_path(source, fingerprint):
            new_and_old = _encode_path(source), _encode_path(former_path)
            self._database.execute("UPDATE results SET source = ? WHERE source = ?", new_and_old)
            self._database.execute("UPDATE uploads SET source = ? WHERE source = ?", new_and_old)

    def _former_path(self, source: Path, fingerprint: str) -> Path | None:
        """Returns the path under which the notes know a moved file."""
        # The file may have been moved or copied together with the folder of the results.
        for folder in self._former_folders:
            path = Path(os.path.normpath(folder / os.path.relpath(source, self._folder)))
            if self._has_notes_on(path) and (not path.exists() or filecmp.cmp(path, source, shallow=False)):
                return path

        # The file may have been moved alone, or be reached through a link. It is found by its fingerprint, with which
        # its versions begin. Its name wouldn't do, because every memory card has an IMG_1.JPG.
        query = "SELECT source FROM results WHERE version >= ? AND version < ?"
        for (text,) in self._database.execute(query, (fingerprint, fingerprint + _LAST_CHARACTER)).fetchall():
            path = _decode_path(text)
            if not path.exists() or path.samefile(source):
                return path
        return None

    def _has_notes_on(self, source: Path) -> bool:
        query = "SELECT 1 FROM results WHERE source = :source UNION SELECT 1 FROM uploads WHERE source = :source"
        return self._database.execute(query, {"source": _encode_path(source)}).fetchone() is not None

    def begin_upload(self, source: Path, version: str) -> BegunUpload:
        """Returns the unfinished upload of this source and version, or else notes a new one with a fresh key."""
        row = self._database.execute(
            "SELECT key, image_id FROM uploads WHERE source = ? AND version = ?", (_encode_path(source), version)
        )
        if found := row.fetchone():
            return BegunUpload(*found)
        begun = BegunUpload(str(uuid4()), None)
        self._database.execute(
            "REPLACE INTO uploads VALUES (?, ?, ?, NULL)", (_encode_path(source), version, begun.key)
        )
        return begun

    def note_image(self, source: Path, image_id: str) -> None:
        self._database.execute("UPDATE uploads SET image_id = ? WHERE source = ?", (image_id, _encode_path(source)))

    def forget_upload(self, source: Path) -> None:
        """Forgets a file's upload, so that its next upload makes a new image."""
        self._database.execute("DELETE FROM uploads WHERE source = ?", (_encode_path(source),))

    def find_result(self, source: Path, name: str, version: str) -> SavedResult | None:
        """Returns the source's result for the rendition `name`, if it has this version and its file still exists."""
        query = """SELECT target, image_id, link FROM results LEFT JOIN links USING (target, version)
            WHERE source = ? AND name = ? AND version = ?"""
        for target, image_id, link in self._database.execute(query, (_encode_path(source), name, version)):
            path = self._folder / _decode_path(target)
            if path.exists():
                return SavedResult(path, image_id, link or None)
        return None

    def find_pages(self, source: Path, name: str, version: str) -> dict[str, SavedResult]:
        """Returns the results of a rendition with `page:all` by their pages' names, or nothing if one is missing.

        The first page must be noted last, so that a run which was killed between two pages leaves no whole set.
        """
        query = """SELECT name, target, image_id, link FROM results LEFT JOIN links USING (target, version)
            WHERE source = ? AND version = ?"""
        pages = {}
        for page, target, image_id, link in self._database.execute(query, (_encode_path(source), version)):
            stem, _, number = page.rpartition("-")
            if stem == name and number.isdigit():
                pages[page] = SavedResult(self._folder / _decode_path(target), image_id, link or None)
        is_whole = f"{name}-1" in pages and all(result.path.exists() for result in pages.values())
        return {page: pages[page] for page in sorted(pages, key=number_of)} if is_whole else {}

    def earlier_images(self, source: Path, fingerprint: str) -> dict[str, EarlierImage]:
        """Returns the newest image that an earlier run has made of this unchanged source, by the rendition's name."""
        query = """SELECT name, max(image_id), version FROM results JOIN links USING (target, version)
            WHERE source = ? AND version >= ? AND version < ? GROUP BY name"""
        rows = self._database.execute(query, (_encode_path(source), fingerprint, fingerprint + _LAST_CHARACTER))
        return {name: EarlierImage(image_id, version) for name, image_id, version in rows}

    def note_link(self, result: SavedResult, version: str) -> None:
        self._database.execute(
            "REPLACE INTO links VALUES (?, ?, ?, ?)",
            (self._encode_target(result.path), version, result.image_id, result.link or ""),
        )

    def note_content(self, target: Path, version: str) -> None:
        """Notes a target's checksum, so that `is_edited` can detect the user's changes."""
        self._database.execute(
            "REPLACE INTO digests VALUES (?, ?, ?)", (self._encode_target(target), version, _digest(target))
        )

    def is_edited(self, target: Path) -> bool:
        """Returns whether a target has changed since it was written. Returns False if the notes have no checksum."""
        query = "SELECT digest FROM results JOIN digests USING (target, version) WHERE target = ?"
        row = self._database.execute(query, (self._encode_target(target),)).fetchone()
        return row is not None and target.is_file() and row[0] != _digest(target)

    def reserve(self, target: Path, source: Path, name: str) -> None:
        """Notes a target's owner before the target is written.

        Otherwise, if this run is killed, the next run could take the target for a file of the user.
        """
        self.note_result(target, source, name, _UNWRITTEN_VERSION)

    def note_result(self, target: Path, source: Path, name: str, version: str) -> None:
        self._database.execute(
            "REPLACE INTO results VALUES (?, ?, ?, ?)",
            (self._encode_target(target), _encode_path(source), name, version),
        )

    def owner_of(self, target: Path) -> Owner | None:
        """Returns the source and rendition whose result this file is, or None if `push` didn't write the file."""
        row = self._database.execute(
            "SELECT source, name FROM results WHERE target = ?", (self._encode_target(target),)
        ).fetchone()
        return Owner(*row) if row else None

    def _encode_target(self, target: Path) -> str:
        return os.fsencode(os.path.relpath(target, self._folder)).decode("latin-1")


def _digest(path: Path) -> bytes:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").digest()


def _encode_path(path: Path) -> str:
    """Returns the absolute path as the notes store it. Latin-1 keeps every byte, even of a name that isn't text."""
    return os.fsencode(os.path.normpath(path.absolute())).decode("latin-1")


def _decode_path(text: str) -> Path:
    return Path(os.fsdecode(text.encode("latin-1")))


@contextmanager
def open_notes(folder: Path) -> Iterator[Notes]:
    """Opens the notes of an output folder.

    Raises WrongUsage if the folder can't be written, if the notes are damaged, or if another `push` is writing to it.
    """
    file = folder / FOLDER / "notes.db"
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise WrongUsage(f"--out: cannot write to {folder}: {error.strerror}") from None
    with ExitStack() as stack:
        try:
            database = stack.enter_context(closing(sqlite3.connect(file, timeout=0, isolation_level=None)))
            database.executescript(SCHEMA)
            notes = Notes(database, folder)
        except sqlite3.DatabaseError as error:
            raise WrongUsage(f"--out: {_explain(error, folder, file)}") from None
        # A run that was killed leaves unfinished downloads.
        shutil.rmtree(notes.downloads_folder, ignore_errors=True)
        notes.downloads_folder.mkdir()
        yield notes
        shutil.rmtree(notes.downloads_folder, ignore_errors=True)


def _explain(error: sqlite3.DatabaseError, folder: Path, file: Path) -> str:
    """Says why the notes can't be opened."""
    primary_code = error.sqlite_errorcode & 0xFF  # The higher bits only add detail.
    if primary_code in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED):
        return f"another push is writing to {folder}; wait until it has ended ({error})"
    if primary_code in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB):
        return f"{file} is damaged; delete it to send everything again ({error})"
    return f"cannot write to {folder}: {error}"

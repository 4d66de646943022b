"""Remembers under which fingerprint an import has fetched a file, so that the next run needn't fetch it again.

A *fingerprint* is a text that changes when a source's file does: a URL without its signature, or an object's ETag.
The record is a cache beside the report. Without it, an import fetches and compares every file. It holds only digests,
because a URL may have secrets. Its rows are facts about files, so imports into several services can share it.
"""

import hashlib
import json
import sqlite3
from pathlib import Path
from typing import Literal

import typer

from cli.messages import printable

FILE_NAME = ".image-processor-fingerprints"

# `file` is the digest of an image key and a checksum.
_SETUP = """
PRAGMA synchronous = OFF;
CREATE TABLE IF NOT EXISTS fingerprints (file BLOB PRIMARY KEY, fingerprint BLOB NOT NULL) WITHOUT ROWID;
"""

Comparison = Literal["same", "new", "unknown"]


class Fingerprints:
    """The record in the file `path`, which is created on first use. With None, nothing is remembered."""

    def __init__(self, path: Path | None) -> None:
        self._path = path
        self._database: sqlite3.Connection | None = None

    @classmethod
    def beside(cls, report: Path) -> Fingerprints:
        """Returns the record in a report's folder. A report that goes to a pipe or a device has none."""
        return cls(report.resolve().with_name(FILE_NAME) if report.is_file() else None)

    def close(self) -> None:
        if self._database:
            self._database.close()

    def note(self, key: str, sha256: str, fingerprint: str) -> None:
        """Notes that the file with this checksum stands for this fingerprint, at this image key."""
        self._execute("INSERT OR REPLACE INTO fingerprints VALUES (?, ?)", _digest(key, sha256), _digest(fingerprint))

    def compare(self, key: str, sha256: str, fingerprint: str) -> Comparison:
        """Compares a fingerprint with the last one that was noted for this key and checksum."""
        rows = self._execute("SELECT fingerprint FROM fingerprints WHERE file = ?", _digest(key, sha256))
        if not rows:
            return "unknown"
        return "same" if rows[0][0] == _digest(fingerprint) else "new"

    def _execute(self, statement: str, *values: bytes) -> list[tuple[bytes]]:
        """Returns a statement's rows. After a failure, it warns once, and the import goes on without the record."""
        if self._path is None:
            return []
        try:
            if self._database is None:
                self._database = sqlite3.connect(self._path, isolation_level=None)
                self._database.executescript(_SETUP)
            return self._database.execute(statement, values).fetchall()
        except sqlite3.Error as error:
            typer.echo(
                f"Warning: cannot use {printable(self._path)} ({error}), so every file is fetched and compared. "
                "Delete it, or choose another folder with --out.",
                err=True,
            )
            self._path = None
            return []


def _digest(*texts: str) -> bytes:
    return hashlib.sha256(json.dumps(texts).encode()).digest()

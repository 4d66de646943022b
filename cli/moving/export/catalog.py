"""Keeps an export's bookkeeping: which images to copy, which files exist, and which path each file gets.

Terms:

- A *line* describes one exported file and its image, as a line of the manifest does; see `manifest.py`.
- An image is *selected* if this run exports it. An exported image is *retained* if it still exists but is no longer
  selected, and a selected image could take over its line. It is *gone* if it is trashed or deleted.
- A *claim* reserves a path for one image during this run. `paths.py` says which paths an image may get.

The lines are in a temporary database, because an account may have more images than fit into memory.
"""

import sqlite3
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

from cli.moving.export.destinations import SCRATCH
from cli.moving.export.paths import collision_key, paths_for
from cli.moving.importing.exports.manifest import EARLIER, MANIFEST, PENDING, UNFINISHED, Line
from image_processor_client import Image

_SCHEMA = """
-- The images that this run exports.
CREATE TABLE selected (path, id UNIQUE, key UNIQUE, sha256, line);
-- The lines of the manifest.
CREATE TABLE files (path UNIQUE, id UNIQUE, key UNIQUE, sha256, line);
CREATE INDEX twins ON files (sha256, key);
-- The files that an export once wrote, and that have left the manifest.
CREATE TABLE earlier (path, id, key, sha256, line, UNIQUE (path, id));
-- The files that this run is about to download.
CREATE TABLE pending (path, id, key, sha256, line);
-- The exported images that still exist, but no longer match the filters.
CREATE TABLE retained (path, id UNIQUE, key, sha256, line);
-- The exported images that aren't selected: those that are gone, and those that are neither gone nor replaced.
CREATE TABLE gone (id PRIMARY KEY) WITHOUT ROWID;
CREATE TABLE unselected (id PRIMARY KEY) WITHOUT ROWID;
-- The images that were taken down, or in which `hide` has removed an area.
CREATE TABLE hidden (id PRIMARY KEY, sha256) WITHOUT ROWID;
-- The reserved paths. The holder is "key KEY", an image's id, "folder", or "export" for the export's own files.
CREATE TABLE claims (path PRIMARY KEY, holder) WITHOUT ROWID;
"""
# The fields of a line that describe the file on disk, not its image.
_FILE_FIELDS = {"path", "sha256", "content_type", "fingerprint", "deleted_original", "pictures"}
# The fields by which a line says what its pictures are. They can't change without the files.
_STEP_FIELDS = {"renditions", "hides", "focus_processings", "first_rendition", "first_processing"}
_TABLES = {MANIFEST: "files", EARLIER: "earlier", PENDING: "pending"}


class Catalog:
    """The lines of one run of `export`, and the paths that are reserved for them."""

    def __init__(self) -> None:
        self._db = sqlite3.connect("")
        self._db.executescript(_SCHEMA)
        own_files = (MANIFEST, EARLIER, PENDING, UNFINISHED, SCRATCH)
        self._db.executemany("INSERT INTO claims VALUES (?, 'export')", [(name,) for name in own_files])

    def close(self) -> None:
        self._db.close()

    def select(self, line: Line) -> Line | None:
        """Adds an image to copy.

        If another image was selected with the same image key, that image is unselected, and its line is returned.
        """
        other = next(self._query_lines("selected WHERE key = ? AND id != ?", line.key, line.id), None)
        self._store_line("selected", line)
        return other

    def selected(self) -> Iterator[Line]:
        return self._query_lines("selected ORDER BY rowid")

    def count_selected(self) -> int:
        (count,) = self._db.execute("SELECT count(*) FROM selected").fetchone()
        return int(count)

    def is_selected(self, image_id: str) -> bool:
        return any(self._query_lines("selected WHERE id = ?", image_id))

    def mark_hidden_file(self, image_id: str, sha256: str) -> None:
        """Notes that this image, and any original with this checksum, was taken down or shows a hidden area."""
        self._db.execute("INSERT OR IGNORE INTO hidden VALUES (?, ?)", (image_id, sha256))

    def hidden(self) -> Iterator[Line]:
        """Yields the lines of the written files that show a hidden area, also those that have left the manifest."""
        is_hidden = "id IN (SELECT id FROM hidden) OR sha256 IN (SELECT sha256 FROM hidden)"
        for table in ("earlier", "files"):
            yield from self._query_lines(f"{table} WHERE {is_hidden}")

    def forget(self, path: str) -> None:
        """Drops the lines of a file that is gone."""
        self._db.execute("DELETE FROM earlier WHERE path = ?", (path,))
        self._db.execute("DELETE FROM files WHERE path = ?", (path,))

    def unselected_lines(self) -> Iterator[Line]:
        return self._query_lines("files WHERE id NOT IN (SELECT id FROM selected) ORDER BY rowid")

    def mark_gone(self, image_id: str) -> None:
        self._db.execute("INSERT OR IGNORE INTO gone VALUES (?)", (image_id,))

    def mark_current(self, image_id: str) -> None:
        """Notes that an exported image is only outside the filters."""
        self._db.execute("INSERT OR IGNORE INTO unselected VALUES (?)", (image_id,))

    def update_protections(self, line: Line, image: Image) -> None:
        """Gives an unselected image's line its present window, `private` and `hold`, so that an import keeps those."""
        names = ("public_from", "public_until", "private")
        present = {name: image.get(name) for name in names} | {"hold": bool(image.get("hold"))}
        updated = Line.model_validate(line.model_dump() | present)
        self._db.execute("UPDATE files SET line = ? WHERE id = ?", (updated.model_dump_json(), line.id))

    def would_lose_all(self) -> bool:
        """Returns whether all images of the manifest are gone, and nothing shows that this is still their service.

        It is theirs if it has one of the files under a new id, as after an import, or remembers one as hidden. Nothing
        is lost either if every line gives way to a selected image with its key.
        """
        known = """
            files WHERE id NOT IN (SELECT id FROM gone)
            OR sha256 IN (SELECT sha256 FROM selected) OR id IN (SELECT id FROM hidden)
        """
        without_successor = "files WHERE key IS NULL OR key NOT IN (SELECT key FROM selected WHERE key IS NOT NULL)"
        return not any(self._query_lines(known)) and any(self._query_lines(without_successor))

    def retire_gone(self) -> int:
        """Moves the lines of the images that are gone to EARLIER, and returns their number.

        A line stays if a selected image has its key and its bytes, because that image is about to take it over.
        """
        self._db.execute("DELETE FROM gone WHERE id IN (SELECT files.id FROM files JOIN selected USING (key, sha256))")
        self._db.execute("REPLACE INTO earlier SELECT * FROM files WHERE id IN (SELECT id FROM gone)")
        return self._db.execute("DELETE FROM files WHERE id IN (SELECT id FROM gone)").rowcount

    def retained_with_keys(self) -> Iterator[Line]:
        return self._query_lines("retained WHERE key IS NOT NULL")

    def retain_contested(self) -> None:
        """Retains the current images outside the filters whose lines a selected image would otherwise take over.

        A selected image takes over the line that has its key. A selected image without a key, if it is new to the
        manifest, takes over a keyless line that has its checksum.
        """
        self._db.execute(
            """
            INSERT INTO retained SELECT * FROM files WHERE id IN (SELECT id FROM unselected) AND (
                key IN (SELECT key FROM selected)
                OR key IS NULL AND sha256 IN (
                    SELECT sha256 FROM selected WHERE key IS NULL AND id NOT IN (SELECT id FROM files)
                )
            )
            """
        )

    def update_labels(self) -> None:
        """Updates the manifest's lines to the selected images' current keys and labels. No file is moved."""
        # All old keys are cleared first. Keys are unique in the table, so if two images have swapped their keys,
        # recording the first would otherwise delete the line of the second.
        self._db.execute("UPDATE files SET key = NULL WHERE id IN (SELECT id FROM selected)")
        for line in self.selected():
            if existing := self._line_from_earlier_run(line):
                kept = _FILE_FIELDS | _STEP_FIELDS if existing.deleted_original else _FILE_FIELDS
                self.record(line.model_copy(update={name: getattr(existing, name) for name in kept}))

    def claim_existing_paths(self) -> None:
        """Reserves the paths of the manifest's files, so that new files don't take them."""
        for line in self._query_lines("files"):
            if not line.key or line.path in paths_for(line):
                self.claim(line.path, line)
            elif not line.rendition:
                # The image's key has changed, and the file's path is still the former key. Only an image that has
                # the former key now may take this path.
                self.claim(line.path, line.model_copy(update={"key": line.path}))

    def _line_from_earlier_run(self, line: Line) -> Line | None:
        """Returns the manifest's line for a selected image, if an earlier run has written its file."""
        own_line = self.line_of_image(line.id)
        if own_line or line.key:
            return own_line
        # An image that was imported from this export has a new id. If it has no key either, its file can only be
        # found by its checksum, among the lines whose images are gone.
        orphans = "files WHERE id NOT IN (SELECT id FROM selected) AND id NOT IN (SELECT id FROM retained)"
        same_bytes = list(self._query_lines(f"{orphans} AND sha256 = ? AND key IS NULL", line.sha256))
        for orphan in same_bytes:
            if orphan.labels == line.labels:
                return orphan
        return same_bytes[0] if same_bytes else None

    def claim(self, path: str, line: Line) -> bool:
        """Reserves a path and its parent folders for an image. Returns False if any of them is reserved otherwise.

        A path that is an image's key is reserved for that key, so a later image with the key can take it over. A
        fallback path is reserved for the image's id. Folders are reserved too, because `a` can't be a file if `a/b.jpg`
        is one.
        """
        is_fallback = not line.key or (path != line.key and path.startswith(line.id))
        file = PurePosixPath(collision_key(path))
        holders = {str(file): line.id if is_fallback else f"key {line.key}"}
        for folder in file.parents[:-1]:  # The last parent is the export's own folder.
            holders[str(folder)] = "folder"

        for name, holder in holders.items():
            if self._db.execute("SELECT 1 FROM claims WHERE path = ? AND holder != ?", (name, holder)).fetchone():
                return False
        self._db.executemany("INSERT OR IGNORE INTO claims VALUES (?, ?)", holders.items())
        return True

    def record(self, line: Line) -> None:
        """Adds a line to the manifest, in place of any line with the same path, id or image key.

        A replaced line goes to EARLIER, unless the new line describes the same file and image.
        """
        for old in self._query_lines("files WHERE path = ? OR id = ? OR key = ?", line.path, line.id, line.key):
            is_another_image = old.id != line.id and old.labels != line.labels
            if old.path != line.path or is_another_image:
                self._store_line("earlier", old)
            elif old.pictures:
                self._retire_dropped_pictures(old, line)
        if line.pictures:
            self._take_back_earlier_pictures(line)
        self._db.execute(
            "DELETE FROM earlier WHERE path = ? AND (sha256 != ? OR id = ?)", (line.path, line.sha256, line.id)
        )
        self._store_line("files", line)

    def _take_back_earlier_pictures(self, line: Line) -> None:
        """Takes the line's pictures out of EARLIER, where a stopped run or the trash has put them. Others stay."""
        for old in list(self._query_lines("earlier WHERE path = ? AND id = ?", line.path, line.id)):
            self._retire_dropped_pictures(old, line)
        self._db.executemany("DELETE FROM earlier WHERE path = ?", [(each.path,) for each in line.pictures])

    def _retire_dropped_pictures(self, old: Line, new: Line) -> None:
        """Lists in EARLIER the files of the pictures that an image without its original no longer has."""
        dropped = {each.path for each in old.pictures} - {each.path for each in new.pictures}
        for file_line in old.file_lines() if dropped else ():
            if file_line.path in dropped:
                self._store_line("earlier", file_line)

    def record_earlier(self, line: Line) -> None:
        """Adds a line to EARLIER, unless the manifest has this image at this path."""
        manifest_line = self.line_at(line.path)
        if manifest_line is None or manifest_line.id != line.id:
            self._store_line("earlier", line)

    def record_pending(self, line: Line) -> None:
        self._store_line("pending", line)

    def pending(self) -> Iterator[Line]:
        return self._query_lines("pending ORDER BY rowid")

    def line_at(self, path: str) -> Line | None:
        return next(self._query_lines("files WHERE path = ?", path), None)

    def line_of_image(self, image_id: str) -> Line | None:
        return next(self._query_lines("files WHERE id = ?", image_id), None)

    def lines_written_at(self, path: str, sha256: str) -> list[Line]:
        """Returns the lines, current or earlier, of the file with this path and checksum.

        The list is empty if no export wrote that file.
        """
        lines = [*self._query_lines("earlier WHERE path = ?", path), *self._query_lines("files WHERE path = ?", path)]
        return [line for line in lines if line.sha256 == sha256]

    def write(self, name: str, target: Path) -> None:
        """Writes the lines of MANIFEST, EARLIER or PENDING."""
        with target.open("w", encoding="utf-8") as file:
            file.writelines(f"{line.model_dump_json()}\n" for line in self._query_lines(f"{_TABLES[name]} ORDER BY id"))

    def _query_lines(self, from_clause: str, *values: str | None) -> Iterator[Line]:
        """Runs a query for lines. `from_clause` is the SQL after FROM, and must never hold a user's input."""
        rows = self._db.execute(f"SELECT line FROM {from_clause}", values)  # noqa: S608
        return (Line.model_validate_json(text) for (text,) in rows)

    def _store_line(self, table: str, line: Line) -> None:
        row = line.path, line.id, line.key, line.sha256, line.model_dump_json()
        self._db.execute(f"REPLACE INTO {table} VALUES (?, ?, ?, ?, ?)", row)  # noqa: S608 - our own table names

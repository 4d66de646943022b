"""Copies the selected images, several at once, and keeps the manifest up to date.

A run may stop anywhere, so it never overwrites an original that the saved manifest names. It works in three stages:

1. Release: an image that has lost its key to a selected image is copied aside, to its fallback path.
2. Plan: each selected image gets a path, and any file in its way is copied aside. The manifest and the plan are saved.
3. Download: the planned files are written.

To *copy aside* is to copy a file to its fallback path, which frees its old path for another image. `catalog.py`
explains lines, and `paths.py` explains fallback paths.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto
from itertools import chain
from pathlib import Path
from uuid import uuid4

import typer

from cli.messages import counted
from cli.moving.export.catalog import Catalog
from cli.moving.export.destinations import Destination, has_file, skipping_bad_name
from cli.moving.export.export_results import WRONG_CHECKSUM, export_pictures
from cli.moving.export.hidden_files import name_hidden_files
from cli.moving.export.paths import fallback_paths_for, paths_for
from cli.moving.importing.entry import BadFile
from cli.moving.importing.exports.manifest import (
    EARLIER,
    MANIFEST,
    NEVER_FINISHED,
    PENDING,
    UNFINISHED,
    Line,
    sha256_of,
    stays_inside,
)
from cli.moving.importing.reporting.report import Tally
from cli.moving.push.send_files import FATAL_STATUSES, UPLOADS_AT_ONCE
from common.domain.images.page_names import pages_of
from common.errors import Archived, Unavailable, Unreadable
from image_processor_client import AsyncClient, Refused, Unreachable

SAVE_SECONDS = 30
# A large manifest is saved less often, so that saving takes at most this share of the run's time.
MAX_SAVING_SHARE = 0.02
_DOWNLOAD_BREAKS_OFF = (
    "Its download keeps breaking off, so it may be unreadable. Run `image-processor verify --read-data`."
)
_NO_FREE_PATH = "Other files have all the paths that it could get. Export to an empty folder."

# Works on one line. Returns the file's status for the tally, or None if the file has no outcome yet.
Stage = Callable[[Line], Awaitable[str | None]]


class _PathState(Enum):
    """Whether an image can use a path."""

    WRITABLE = auto()  # The path has no file, or a file that may be overwritten.
    UP_TO_DATE = auto()  # The path has the image's file already.
    BLOCKED = auto()  # The path has a file that must stay.


@dataclass(slots=True)
class ExportRun:
    """One run's copying of the catalog's selected images to the destination."""

    client: AsyncClient
    destination: Destination
    catalog: Catalog
    tally: Tally

    async def run(self, *, is_first_run: bool) -> None:
        """Copies the files. Raises the errors that don't concern a single file.

        `is_first_run`: the destination has no manifest yet, so it is marked as unfinished until this run ends.
        """
        if is_first_run:
            marker = self._scratch_file()
            marker.write_text(f"{NEVER_FINISHED}\n", encoding="utf-8")
            await self.destination.put(UNFINISHED, marker, "text/plain")
        await self._run_stage(self._release_key, self.catalog.retained_with_keys())
        self.catalog.update_labels()
        self.catalog.claim_existing_paths()
        if retired := self.catalog.retire_gone():
            typer.echo(
                f"Gone from the service: {counted(retired, 'image')}. An import leaves out what {EARLIER} lists."
            )
        try:
            await self._run_stage(self._plan, self.catalog.selected())
            await self._save_lists(EARLIER, MANIFEST, PENDING)
            await self._run_stage(self._download, self.catalog.pending())
            await name_hidden_files(self.destination, self.catalog, self.tally)
        except BaseException:
            # Record what was copied so far. If saving fails too, the next run still finds the new files in PENDING.
            with suppress(OSError, Unavailable):
                await self._save_lists(EARLIER, MANIFEST)
            raise
        await self._save_lists(EARLIER, MANIFEST)
        for name in (PENDING, UNFINISHED):
            await self.destination.remove(name)

    async def _run_stage(self, stage: Stage, lines: Iterator[Line]) -> None:
        """Runs a stage for all lines, several at once, and saves the manifest from time to time."""
        async with asyncio.TaskGroup() as tasks:
            running = {tasks.create_task(self._run_worker(stage, lines)) for _ in range(UPLOADS_AT_ONCE)}
            save_seconds = 0.0
            while True:
                _, running = await asyncio.wait(running, timeout=max(SAVE_SECONDS, save_seconds / MAX_SAVING_SHARE))
                if not running:
                    return
                started_at = time.monotonic()
                await self._save_lists(EARLIER, MANIFEST)
                save_seconds = time.monotonic() - started_at

    async def _save_lists(self, *names: str) -> None:
        """Saves the named lists, in the given order. An empty list other than the manifest is removed instead.

        EARLIER must come before MANIFEST. Otherwise a crash between the two would lose a line that has moved from the
        manifest to EARLIER, and the next run would take that line's file for the user's.
        """
        files = {name: self._scratch_file() for name in names}
        try:
            for name, file in files.items():
                self.catalog.write(name, file)
            for name, file in files.items():
                if name == MANIFEST or file.stat().st_size:
                    await self.destination.put(name, file, "application/jsonl")
                else:
                    await self.destination.remove(name)
        finally:
            for file in files.values():
                file.unlink(missing_ok=True)

    async def _run_worker(self, stage: Stage, lines: Iterator[Line]) -> None:
        """Runs a stage for lines from the shared iterator, and counts their outcomes."""
        for line in lines:
            await asyncio.sleep(0)
            name = line.key or line.id
            try:
                status = await stage(line)
            except Unreachable:
                # Either the service is down, or only this file's download breaks off because the file is damaged.
                await self._raise_if_service_is_down()
                self.tally.count("failed", name, _DOWNLOAD_BREAKS_OFF)
            except (Archived, BadFile, Refused) as error:
                if _concerns_all_files(error):
                    raise
                self.tally.count("failed", name, str(error))
            else:
                if status:
                    has_fallback_path = line.key and line.path.startswith(line.id) and not line.deleted_original
                    self.tally.count(status, name, f"saved as {line.path}" if has_fallback_path else "")

    async def _raise_if_service_is_down(self) -> None:
        """Makes a cheap request, which raises Unreachable if the service doesn't respond at all."""
        await self.client.usage()

    async def _release_key(self, old: Line) -> None:
        """Copies aside the file of an unselected image whose former key a selected image has now.

        The unselected image's line loses the key, and keeps its other labels.
        """
        if old.deleted_original:  # Its pictures aren't at its key.
            self.catalog.record(old.model_copy(update={"key": None}))
            return
        with skipping_bad_name():
            if not await has_file(self.destination, old) or not await self._copy_aside(old):
                return
            if moved := self.catalog.line_of_image(old.id):
                self.catalog.record(moved.model_copy(update={"key": None}))

    async def _plan(self, line: Line) -> str | None:
        """Chooses the line's path. Returns "there already" if the file is there, or None after queuing its download."""
        if line.rendition and len(pages := pages_of(line.rendition, line.renditions)) > 1:
            raise BadFile(
                f"Its rendition {line.rendition} has {len(pages)} pages, and an export has one file for each image. "
                f"Export the original, which has all pages, or one page, such as {pages[0]}."
            )
        if not line.sha256:
            raise BadFile(
                f"It has no finished rendition {line.rendition}. Make it with `image-processor renditions update`."
            )
        if line.deleted_original:
            self._plan_pictures(line)
            return None
        for path in chain(self._inherited_paths(line), paths_for(line)):
            line.path = path
            with skipping_bad_name():
                if not self.catalog.claim(path, line):
                    continue
                state = await self._prepare_path(line)
                if state is _PathState.UP_TO_DATE:
                    self.catalog.record(line)
                    return "there already"
                if state is _PathState.WRITABLE:
                    self.catalog.record_pending(line)
                    return None
        raise BadFile(_NO_FREE_PATH)

    def _plan_pictures(self, line: Line) -> None:
        """Reserves the folder of an image without its original, and queues its pictures."""
        [line.path] = paths_for(line)
        if not self.catalog.claim(line.path, line):
            raise BadFile(_NO_FREE_PATH)
        self.catalog.record_pending(line)

    def _inherited_paths(self, line: Line) -> list[str]:
        """Returns the path that a keyless image's file already has under another id, in a list of one or none.

        An image that was imported from this export has a new id, while its file is still at `FORMER_ID/FILENAME`.
        Keeping that path avoids a second copy.
        """
        manifest_line = self.catalog.line_of_image(line.id)
        if line.key or manifest_line is None or manifest_line.sha256 != line.sha256:
            return []
        if manifest_line.deleted_original:
            return []
        if not stays_inside(manifest_line.path) or manifest_line.path.startswith(line.id):
            return []
        return [manifest_line.path]

    async def _prepare_path(self, line: Line) -> _PathState:
        """Examines the file at the line's path, and copies it aside if another image still needs it."""
        line.fingerprint = await self.destination.fingerprint(line.path)
        if not line.fingerprint:
            return _PathState.WRITABLE

        manifest_line = self.catalog.line_at(line.path)
        if manifest_line and manifest_line.sha256 == line.sha256 and manifest_line.fingerprint == line.fingerprint:
            found_sha256 = line.sha256
        else:
            found_sha256 = await self.destination.sha256(line.path)
        is_up_to_date = found_sha256 == line.sha256
        old_lines = self.catalog.lines_written_at(line.path, found_sha256)
        if not is_up_to_date and not old_lines:
            return _PathState.BLOCKED  # No export wrote this file, so it is the user's.

        # An original may exist nowhere else, while a rendition can be made again.
        overwrites_original = not is_up_to_date and not line.rendition
        for old in old_lines:
            # If the file's image has a new key, this file is its only copy until the download to its new path.
            has_changed_key = old == manifest_line and old.key != line.key
            if (has_changed_key or overwrites_original) and not await self._copy_aside(old):
                return _PathState.BLOCKED
        return _PathState.UP_TO_DATE if is_up_to_date else _PathState.WRITABLE

    async def _copy_aside(self, old: Line) -> bool:
        """Copies a file to a fallback path, and points its line there. Returns False if no such path is free."""
        for path in fallback_paths_for(old):
            with skipping_bad_name():
                if not self.catalog.claim(path, old):
                    continue
                if not await self.destination.fingerprint(path):
                    await self.destination.copy(old.path, path, old.content_type)
                if await self.destination.sha256(path) != old.sha256:
                    continue
                moved = old.model_copy(update={"path": path, "fingerprint": ""})
                if self.catalog.line_at(old.path) == old:
                    self.catalog.record(moved)
                else:
                    self.catalog.record_earlier(moved)
                return True
        return False

    async def _download(self, line: Line) -> str:
        """Downloads the line's file, checks its checksum, stores it, and returns its status for the tally."""
        if line.deleted_original:
            return await self._download_pictures(line)
        file = self._scratch_file()
        try:
            await self.client.save(line.id, file, line.exported_name, original=not line.rendition)
            if await asyncio.to_thread(sha256_of, file) != line.sha256:
                raise BadFile(WRONG_CHECKSUM)
            await self._store_download(file, line)
        finally:
            file.unlink(missing_ok=True)
        return "copied"

    async def _download_pictures(self, line: Line) -> str:
        """Does the same for an image without its original. Its line changes only once all its pictures are there."""
        has_written = await export_pictures(self.client, self.destination, line, self.catalog.line_at(line.path))
        self.catalog.record(line)
        return "copied" if has_written else "there already"

    async def _store_download(self, file: Path, line: Line) -> None:
        """Stores a download at its planned path, or else at a fallback path, and adds it to the manifest."""
        # Somebody may have written to the planned path since, and some file systems refuse a name only now.
        for path in chain([line.path], fallback_paths_for(line)):
            with skipping_bad_name():
                if self.catalog.claim(path, line) and await self._may_write(path, line):
                    line.fingerprint = await self.destination.put(path, file, line.content_type)
                    line.path = path
                    self.catalog.record(line)
                    return
        raise BadFile(_NO_FREE_PATH)

    async def _may_write(self, path: str, line: Line) -> bool:
        """Returns whether writing is safe: the path is free, unchanged since the plan, or has the same bytes."""
        fingerprint = await self.destination.fingerprint(path)
        if not fingerprint:
            return True
        if path == line.path and fingerprint == line.fingerprint:
            return True
        return await self.destination.sha256(path) == line.sha256

    def _scratch_file(self) -> Path:
        return self.destination.scratch / uuid4().hex


def _concerns_all_files(error: Exception) -> bool:
    return isinstance(error, Refused) and error.status in FATAL_STATUSES and error.code != Unreadable.code

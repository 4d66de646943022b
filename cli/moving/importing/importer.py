"""Imports the files of a source, several at once, and reports on them in the source's order.

An import can be repeated, because a file's key tells whether the service has it already. On its way, a file passes
`known_files.py`, `store_file.py` and `upload_file.py`.
"""

import asyncio
from collections import deque
from contextlib import aclosing
from dataclasses import dataclass
from pathlib import Path

from cli.moving.importing.entry import BadFile, Entry, ImportSource, NoPicture, Removed
from cli.moving.importing.exports.restore_hiding import restore_hiding
from cli.moving.importing.exports.restore_labels import restore_labels
from cli.moving.importing.exports.restore_protections import restore_hold, restore_privacy
from cli.moving.importing.options import ImportOptions
from cli.moving.importing.reporting.choose_link import LinkChoice, NoLink
from cli.moving.importing.reporting.make_link import make_link
from cli.moving.importing.reporting.report import FileOutcome, ImportReport
from cli.moving.importing.storing.fingerprints import Fingerprints
from cli.moving.importing.storing.known_files import KnownFiles
from cli.moving.importing.storing.store_file import FileStorer
from cli.moving.importing.storing.stored_images import Candidate, StoredImages
from cli.moving.importing.storing.trash import Trash
from cli.moving.importing.storing.upload_file import Stored, SuccessStatus, Uploader
from cli.moving.importing.storing.upload_results import ResultsUploader
from cli.moving.importing.storing.windows import narrow_window
from cli.moving.push.send_files import FATAL_STATUSES, UPLOADS_AT_ONCE, WAIT_SECONDS
from common.errors import InvalidParameter
from image_processor_client import AsyncClient, Image, LinkedImage, NotFinished, ProcessingFailed, Refused

# Outcomes are reported in order, so they queue up behind a slow file. This limits the queue, and so the memory.
MAX_UNREPORTED = 256


@dataclass(slots=True)
class _Progress:
    """How far a file's import has come, so that a failure can be reported with the right image.

    Attributes:
        old: The image that had the file's key.
        stored_id: The id of the file's image. It is empty until the file is stored.
    """

    old: Image | None = None
    stored_id: str = ""


class Importer:
    """Stores an import's files in the service.

    Args:
        owner: For an admin, the admin's own account, because an admin's searches would otherwise cover all accounts.
            None for other callers.
        scratch: A folder for downloads.
    """

    def __init__(
        self,
        client: AsyncClient,
        owner: str | None,
        source: ImportSource,
        options: ImportOptions,
        scratch: Path,
        fingerprints: Fingerprints,
    ) -> None:
        self._client = client
        self._source = source
        self._options = options
        self._upload_slots = asyncio.Semaphore(UPLOADS_AT_ONCE)
        self._stored_images = StoredImages(client, options.key_prefix, options.link, options.tags)

        trash = Trash(client, owner, is_ignored=options.include_closed)
        uploader = Uploader(client, owner, options, self._stored_images, trash)
        storer = FileStorer(client, source, options, scratch, fingerprints, trash, uploader)
        self._known_files = KnownFiles(client, owner, source, options, fingerprints, storer)
        self._results = ResultsUploader(client, source, options, scratch, trash)

    async def run(self, report: ImportReport) -> None:
        """Imports every entry, and notes the outcomes in order.

        Raises the errors that don't concern a single file, in a group.
        """
        link_choice = await LinkChoice.of(self._client, self._options.link, self._options.renditions)
        unreported: deque[asyncio.Task[FileOutcome]] = deque()
        try:
            async with (
                asyncio.TaskGroup() as tasks,
                aclosing(self._stored_images.candidates(self._source)) as candidates,
            ):
                async for candidate in candidates:
                    unreported.append(tasks.create_task(self._import(candidate, link_choice)))
                    if len(unreported) >= MAX_UNREPORTED:
                        report.note(await unreported.popleft())
                while unreported:
                    report.note(await unreported.popleft())
        finally:
            # A run that is stopped still reports the files that have finished.
            for task in unreported:
                if not task.cancelled() and not task.exception():
                    report.note(task.result())

    async def _import(self, candidate: Candidate, link_choice: LinkChoice) -> FileOutcome:
        """Returns the outcome of one entry. Raises an error that every other file would get too."""
        entry = candidate.entry
        if entry.error:
            return FileOutcome("skipped" if entry.is_skipped else "failed", candidate.key, error=entry.error)
        if not entry.has_file:
            return FileOutcome("without a picture", candidate.key, error=entry.warning)

        progress = _Progress()
        try:
            async with candidate.lock, self._upload_slots:
                return await self._import_file(candidate, link_choice, progress)
        except NoPicture as skipped:
            return FileOutcome("without a picture", candidate.key, skipped_format=skipped.kind)
        except Removed as reason:
            return FileOutcome("skipped", candidate.key, error=f"skipped: {reason}")
        except (OSError, BadFile, InvalidParameter, Refused, ProcessingFailed, NotFinished) as error:
            if _concerns_all_files(error):
                raise
            return self._failure(candidate.key, progress, error)

    async def _import_file(self, candidate: Candidate, link_choice: LinkChoice, progress: _Progress) -> FileOutcome:
        """Stores a file, restores its labels, waits for its renditions, and gets its link."""
        entry = candidate.entry
        old_with_link = await self._find_old(candidate)
        old = old_with_link["image"] if old_with_link else None
        progress.old = old

        image, status, store_warning = await self._store(entry, candidate.key, old)
        progress.stored_id = image["id"]
        if candidate.twins:
            candidate.twins.note(image["id"], is_new=not old)

        image, privacy_message = await restore_privacy(self._client, entry, image, overwrite=self._options.replace)
        hold_problem = await restore_hold(self._client, entry, image)
        label_message = ""
        if entry.is_exported:
            label_message = await restore_labels(
                self._client,
                entry,
                image,
                self._options.tags,
                is_new=status == "imported",
                overwrite=self._options.replace,
            )
        warning = store_warning or _warning_for(status, entry, old, label_message)
        if status in ("there already", "restored"):
            image, window_message = await narrow_window(self._client, entry, image)
            warning = f"{warning} {window_message}".strip()
        warning = f"{warning} {privacy_message}".strip()

        if image["status"] != "completed":
            image = await self._client.wait(image["id"], WAIT_SECONDS)
        outcome = FileOutcome(
            status, candidate.key, image["id"], warning=warning, is_private=bool(image.get("private"))
        )
        try:
            has_exported_pictures = entry.results and image.get("original_deleted_at")
            if entry.hiding.hides and not has_exported_pictures:
                image = await self._with_hiding_restored(entry, image)
            link = await make_link(self._client, image, self._options.link, link_choice, old_with_link)
            outcome = outcome._replace(link=link)
        except NoLink as reason:
            if not image["key"] and not entry.is_keyless:
                raise BadFile(f"{reason} {hold_problem}".strip()) from None
            outcome = outcome._replace(error=f"no link: {reason}")
        if hold_problem:
            return outcome._replace(status="failed", error=f"{hold_problem} {outcome.error}".strip())
        return outcome

    async def _store(self, entry: Entry, key: str, old: Image | None) -> Stored:
        if entry.results:
            return await self._results.store(entry, entry.results, key, old)
        return await self._known_files.store_unless_known(entry, key, old)

    def _failure(self, key: str, progress: _Progress, error: Exception) -> FileOutcome:
        """Returns the outcome of a failed file. After a failed replacement, it says what became of the old picture."""
        reason = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
        if progress.old and self._options.replace and not progress.stored_id:
            state = "Not replaced yet." if isinstance(error, NotFinished) else "Not replaced; the old picture is kept."
            return FileOutcome("failed", key, progress.old["id"], error=f"{state} {reason}")
        return FileOutcome("failed", key, progress.stored_id, error=reason)

    async def _find_old(self, candidate: Candidate) -> LinkedImage | None:
        """Returns the image that has the file's key, or that an earlier run made of a file without a key."""
        if candidate.twins:
            return candidate.twins.find(candidate.entry)
        if candidate.is_repeated:
            return await self._stored_images.holder(candidate.key)
        return candidate.holder

    async def _with_hiding_restored(self, entry: Entry, image: Image) -> Image:
        """Returns the image with the export's hiding renditions. Raises NoLink if it hides less than it did."""
        if problems := await restore_hiding(self._client, entry, image):
            raise NoLink(" ".join(problems))
        image = await self._client.get(image["id"])
        # The focus is set after the upload, so a first rendition that follows it may still be moving there.
        first = image["rendition"]
        if first in entry.hiding.following and image["renditions"][first]["remaking"]:
            await self._client.remake(image["id"], first, max_seconds=WAIT_SECONDS)
            return await self._client.get(image["id"])
        return image


def _warning_for(status: SuccessStatus, entry: Entry, old: Image | None, label_message: str) -> str:
    """Returns the message for a file that was stored, or an empty text."""
    if status == "imported":
        return entry.warning
    if old and status == "replaced":
        return f"replaced; the old image {old['id']} stays, without a key"
    return label_message


def _concerns_all_files(error: Exception) -> bool:
    """Returns whether every other file would get this error too, so that the import should stop."""
    if not isinstance(error, Refused):
        return False
    return error.status in FATAL_STATUSES or error.slug == "quota-exceeded"

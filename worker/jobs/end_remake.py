"""End a remake: its result takes the old one's place, or the old one stays.

A remake renders a completed rendition again, with new steps or to repair a lost file. Readers get the old picture until
one transaction swaps in the new one, and every file is written before a row names it.

common/domain/images/remake.py decides how the rows change. This module does the I/O.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import cast

from common.domain.ids import uuid7
from common.domain.images.freeing import RenderLimits
from common.domain.images.image_edit import ImageEdit
from common.domain.images.remake import end_remake, swap_result
from common.domain.images.rendition import Failure, FailureCode, Priority, Remake, Result
from common.domain.jobs.job import Job
from common.domain.jobs.report import Tally
from common.domain.processings.processing import parse
from common.errors import BlobNotFound, PictureRefused, RemakePending, RenderInterrupted, StoreFault, Unreadable
from common.observability.telemetry import PROCESSED, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.usecases.announce import announce_images
from common.usecases.fetch_file import is_lost, stored_sha256
from common.usecases.free_results import can_be_made_again
from common.usecases.resume_remakes import has_waiting_remake, resume_remakes


async def complete_remake(ports: Ports, tally: Tally, job: Job, result: Result, today: RenderLimits) -> None:
    """Puts a remake's result in place of the old picture.

    `today`: the current limits on rendering. An old picture that they would refuse to make again is kept.

    Raises:
        RemakePending: Another job has to end first.
        PictureRefused: The new picture may not replace the old one.
        RenderInterrupted: The object store has lost a file.
    """
    await _check_stored(ports, result.key, result.size_bytes)
    try:
        await _swap_in(ports, tally, job, result, today)
    except Unreadable as error:
        # The store has just read the new picture, so this is no outage. The attempt counts, because a remake that
        # waited forever would block the repair of the unreadable file.
        raise RenderInterrupted(FailureCode.SOURCE_MISSING, error.detail) from error


async def fail_remake(ports: Ports, tally: Tally, job: Job, failure: Failure) -> None:
    """Records the remake's failure, and leaves the old picture in place."""
    edit = await ports.remakes.edit(job.image_id, lambda edit: end_remake(edit, job, failure))

    await _report_end(ports, edit, failure.code)
    if _has_changed(edit):
        tally.failed += 1
        log.warning(
            "remake failed, so the old picture stays",
            code=failure.code,
            detail=failure.detail,
            attempt=job.rendition.attempts,
        )


async def read_renditions(ports: Ports, job: Job) -> ImageEdit | None:
    """Returns all renditions of this job's image, or None if the image is gone.

    It makes an edit that changes nothing, because other reads leave out links' renditions, or images in the trash.
    """
    return await ports.remakes.edit(job.image_id, lambda _: None)


async def _swap_in(ports: Ports, tally: Tally, job: Job, rendered: Result, today: RenderLimits) -> None:
    """Commits the new result, reports it, and deletes this attempt's files that no row names."""
    new_ids = (uuid7(), uuid7())
    result = await _old_result_to_keep(ports, job) or rendered
    may_free = await _may_free_old_picture(ports, job, today)
    lost = await _lost_result_with_new_steps(ports, job)

    files = _WrittenFiles(ports, rendered)
    try:
        edit = await files.commit(
            job, lambda edit: swap_result(edit, job, result, new_ids, may_free=may_free, lost=lost)
        )
    except RemakePending, PictureRefused:
        await files.delete_except(set())
        raise

    await _report_end(ports, edit, "completed")
    if _has_changed(edit):
        tally.completed += 1
        log.info(
            "rendition remade",
            attempt=job.rendition.attempts,
            width=result.width,
            height=result.height,
            size_bytes=result.size_bytes,
        )

    await files.delete_except(edit.result_keys if edit else set())


class _WrittenFiles:
    """The files that one attempt has written: its result, and duplicates of pictures that move to another rendition."""

    def __init__(self, ports: Ports, rendered: Result) -> None:
        self._ports = ports
        self._by_key = {rendered.key: rendered}

    async def commit(self, job: Job, change: Callable[[ImageEdit], None]) -> ImageEdit | None:
        """Commits a change to the job's image once every file that it needs is written.

        Files can't be written while rows are locked. So a change that lacks some is undone, and tried again after they
        are written. Returns None if the image is gone.
        """

        def change_unless_files_are_missing(edit: ImageEdit) -> None:
            change(edit)
            if self._missing_for(edit):
                edit.undo()

        while True:
            edit = await self._ports.remakes.edit(job.image_id, change_unless_files_are_missing)
            missing = self._missing_for(edit) if edit else {}
            if not missing:
                return edit

            self._by_key.update(missing)
            for key, picture in missing.items():
                await _duplicate(self._ports, picture, key)

    async def delete_except(self, kept_keys: set[str]) -> None:
        for key in set(self._by_key) - kept_keys:
            await self._ports.blobs.delete(Bucket.PROCESSED, key)

    def _missing_for(self, edit: ImageEdit) -> dict[str, Result]:
        """Returns the pictures that still have to be duplicated, by their new object keys."""
        return {key: picture for key, picture in edit.duplicates.items() if self._by_key.get(key) != picture}


def _has_changed(edit: ImageEdit | None) -> bool:
    """False if the image is gone, or another worker has claimed the job."""
    return edit is not None and edit.has_changed


async def _report_end(ports: Ports, edit: ImageEdit | None, outcome: str) -> None:
    """Counts the attempt in the metrics, and announces the image if it has changed."""
    changed = [edit.image] if edit and _has_changed(edit) else []
    PROCESSED.labels(outcome if changed else "fenced").inc()
    await announce_images(ports, changed)
    for image in filter(has_waiting_remake, changed):
        await resume_remakes(ports, image.id)


async def _old_result_to_keep(ports: Ports, job: Job) -> Result | None:
    """Returns the old result if a repair finds it whole after all, and it hides faces.

    A person may have checked that all its faces are hidden, which nobody has done for the new picture.
    """
    rendition = job.rendition
    remake = cast(Remake, job.task)
    is_repair = remake.name is None
    if not (is_repair and rendition.result and parse(remake.processing).hides_faces):
        return None

    try:
        sha256 = await stored_sha256(ports, Bucket.PROCESSED, rendition.result.key)
    except Unreadable as error:
        # The file may become readable again, so only the operator may replace it. The operator's repairs have a low
        # priority, and those that a request started have a high one.
        if remake.priority is Priority.HIGH:
            await ports.blobs.delete(Bucket.PROCESSED, job.result_key)
            detail = "The picture with hidden faces is unreadable. `image-processor verify --repair` replaces it."
            raise PictureRefused(FailureCode.ATTEMPTS_EXHAUSTED, detail) from error
        return None
    return rendition.result if sha256 == rendition.result.sha256 else None


async def _may_free_old_picture(ports: Ports, job: Job, today: RenderLimits) -> bool:
    """Whether the old picture could be made again, so that its file needn't be kept."""
    # The render has just shown that the original is whole, and that this worker can run the new steps.
    has_face_models = parse(job.task.processing).needs_faces
    if not job.rendition.awaits_new_steps:
        return True
    return await can_be_made_again(
        ports, job.original, job.rendition, job.task.processing, today, has_face_models=has_face_models
    )


async def _lost_result_with_new_steps(ports: Ports, job: Job) -> Result | None:
    """Returns the result of another rendition that already has the new steps, if its file is lost."""
    if not job.rendition.awaits_new_steps:
        return None

    edit = await read_renditions(ports, job)
    other = edit.with_processing(job.task.processing) if edit else None
    if other and await is_lost(ports, other):
        return other.result
    return None


async def _duplicate(ports: Ports, picture: Result, key: str) -> None:
    """Writes the picture's file under a second object key, and checks that it arrived."""
    try:
        await ports.blobs.copy(Bucket.PROCESSED, picture.key, key, picture.content_type)
    except BlobNotFound:
        # A request will repair a lost picture. Ask again first, so that one wrong response can't lose a whole one.
        await _check_stored(ports, picture.key, size_bytes=None)
    except StoreFault:
        await stored_sha256(ports, Bucket.PROCESSED, picture.key)  # raises Unreadable if this is no outage
        raise
    else:
        await _check_stored(ports, key, await _size_of(ports, picture.key))


async def _check_stored(ports: Ports, key: str, size_bytes: int | None) -> None:
    """Checks that the file has this size, and raises RenderInterrupted if not. None expects no file.

    Otherwise a store that loses writes would replace the old picture with nothing.
    """
    if await _size_of(ports, key) != size_bytes:
        raise RenderInterrupted(
            FailureCode.ATTEMPTS_EXHAUSTED, "The object store loses what is written to it. Tell the operator."
        )


async def _size_of(ports: Ports, key: str) -> int | None:
    with suppress(BlobNotFound):
        return (await ports.blobs.head(Bucket.PROCESSED, key, 1)).size_bytes
    return None

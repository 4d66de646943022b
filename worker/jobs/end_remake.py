"""End a remake: its result takes the old one's place, or the old one stays.

common/domain/remake.py has the decisions.
"""

from contextlib import suppress
from functools import partial

from common.domain.freeing import RenderLimits
from common.domain.ids import uuid7
from common.domain.image_edit import ImageEdit
from common.domain.job import Job
from common.domain.processing import parse
from common.domain.remake import end_remake, swap_result
from common.domain.rendition import Failure, FailureCode, Priority, Result
from common.domain.report import Tally
from common.errors import BlobNotFound, PictureRefused, RemakePending, RenderInterrupted, StoreFault, Unreadable
from common.observability.telemetry import PROCESSED, log
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.usecases.announce import announce_images
from common.usecases.fetch_file import is_lost, stored_sha256
from common.usecases.free_results import can_be_made_again


async def complete_remake(ports: Ports, tally: Tally, job: Job, result: Result, today: RenderLimits) -> None:
    """Puts a remake's result in place of the old picture.

    Raises RemakePending if another job has to end first, PictureRefused, and RenderInterrupted if the store loses a
    file.
    """
    await _check_stored(ports, result.key, result.size_bytes)
    try:
        await _swap_in(ports, tally, job, result, today)
    except Unreadable as error:
        # The store has just read the new picture. Waiting for the old one without a limit would block that one's
        # repair.
        raise RenderInterrupted(FailureCode.SOURCE_MISSING, error.detail) from error


async def _swap_in(ports: Ports, tally: Tally, job: Job, result: Result, today: RenderLimits) -> None:
    new_ids = (uuid7(), uuid7())
    stored = {result.key: result}
    result = await _checked_picture(ports, job) or result
    # The render has shown that the original is whole.
    is_same = job.work == job.processing
    has_models = parse(job.work).needs_faces
    may_free = is_same or await can_be_made_again(ports, job.upload, job, job.work, today, has_face_models=has_models)
    lost = None if is_same else await _lost_twin(ports, job)

    def missing_copies(edit: ImageEdit) -> dict[str, Result]:
        return {key: picture for key, picture in edit.copies.items() if stored.get(key) != picture}

    def swap(edit: ImageEdit) -> None:
        swap_result(edit, job, result, new_ids, may_free=may_free, lost=lost)
        if missing_copies(edit):  # they can't be made while rows are locked
            edit.undo()

    try:
        while (edit := await ports.remakes.edit(job.image_id, swap)) and (copies := missing_copies(edit)):
            stored.update(copies)
            for key, picture in copies.items():
                await _copy(ports, picture, key)
    except (RemakePending, PictureRefused):
        await _delete(ports, set(stored))
        raise
    if await _announce(ports, edit, "completed"):
        tally.completed += 1
        log.info(
            "rendition remade",
            attempt=job.attempts,
            width=result.width,
            height=result.height,
            size_bytes=result.size_bytes,
        )
    await _delete(ports, set(stored) - (edit.result_keys if edit else set()))


async def fail_remake(ports: Ports, tally: Tally, job: Job, failure: Failure) -> None:
    if await _announce(
        ports, await ports.remakes.edit(job.image_id, partial(end_remake, claimed=job, failure=failure)), failure.code
    ):
        tally.failed += 1
        log.warning(
            "remake failed, so the old picture stays", code=failure.code, detail=failure.detail, attempt=job.attempts
        )


async def _announce(ports: Ports, edit: ImageEdit | None, outcome: str) -> bool:
    """Returns False if the image is gone, or the fence has refused."""
    changed = [edit.image] if edit and edit.jobs != edit.before else []
    PROCESSED.labels(outcome if changed else "fenced").inc()
    await announce_images(ports, changed)
    return bool(changed)


async def _lost_twin(ports: Ports, job: Job) -> Result | None:
    edit = await ports.remakes.edit(job.image_id, lambda _: None)  # other reads leave out links' jobs, or the trash
    twin = edit.with_processing(job.work) if edit else None
    return twin.result if twin and await is_lost(ports, twin) else None


async def _checked_picture(ports: Ports, job: Job) -> Result | None:
    """Returns the old result if it only seemed lost, and hides faces.

    A person may have checked that one.
    """
    if job.remake and job.remake.name is None and job.result and parse(job.work).hides_faces:
        try:
            is_whole = await stored_sha256(ports, Bucket.PROCESSED, job.result.key) == job.result.sha256
            return job.result if is_whole else None
        except Unreadable as error:
            # It may come back. A request's repair is urgent, and an operator's isn't.
            if job.remake.priority is Priority.HIGH:
                await _delete(ports, {job.result_key})
                detail = "The picture with hidden faces is unreadable. `image-processor verify --repair` replaces it."
                raise PictureRefused(FailureCode.ATTEMPTS_EXHAUSTED, detail) from error
    return None


async def _copy(ports: Ports, picture: Result, key: str) -> None:
    try:
        await ports.blobs.copy(Bucket.PROCESSED, picture.key, key, picture.content_type)
    except BlobNotFound:
        # It is lost already, and a request will repair it. But one wrong response of the store must not cost it.
        await _check_stored(ports, picture.key, None)
    except StoreFault:
        await stored_sha256(ports, Bucket.PROCESSED, picture.key)  # raises Unreadable if this is no outage
        raise
    else:
        await _check_stored(ports, key, await _size_of(ports, picture.key))


async def _check_stored(ports: Ports, key: str, size_bytes: int | None) -> None:
    """A store that loses writes must not cost the old picture."""
    if await _size_of(ports, key) != size_bytes:
        raise RenderInterrupted(
            FailureCode.ATTEMPTS_EXHAUSTED, "The object store loses what is written to it. Tell the operator."
        )


async def _size_of(ports: Ports, key: str) -> int | None:
    with suppress(BlobNotFound):
        return (await ports.blobs.head(Bucket.PROCESSED, key, 1)).size_bytes
    return None


async def _delete(ports: Ports, keys: set[str]) -> None:
    for key in keys:
        await ports.blobs.delete(Bucket.PROCESSED, key)

"""A remake from its request to its end. Each function changes an `ImageEdit`, and does no I/O.

1. `request_remake` or `request_repair` records it in the completed job, and queues that. Readers still get the old picture.
2. A worker claims the job, renders `Job.work`, and stores the result under a new key.
3. `swap_result` changes the name, the steps and the result at once. After a failure, `end_remake` leaves them as they are.
"""

from dataclasses import replace
from datetime import timedelta
from typing import cast
from uuid import UUID

from common.domain.event import EventType
from common.domain.image_edit import ImageEdit, cancel_remake_of
from common.domain.job import Job, new_job
from common.domain.processing import parse
from common.domain.rendition import AskedBy, Failure, ImageStatus, Priority, Remake, Rendition, Result
from common.errors import ImageTrashed, PictureRefused, RateLimited, RemakePending, TooManyRenditions, Unavailable

# A result that no job names any more is *retired*. It stays until its presigned URLs have ended.
KEEP_RETIRED_FOR = timedelta(hours=1)
# Requests start a rendition's repair at most this often.
REPAIR_EVERY = timedelta(minutes=10)


def request_remake(edit: ImageEdit, name: str, requested: Job, max_renditions: int) -> None:
    """Queues the named rendition with the requested steps. Queues nothing if an ordinary new rendition does as well."""
    if edit.first.upload.is_trashed:
        raise ImageTrashed
    cancel_remake_of(edit, name)
    if (job := edit.named(name)) is None:
        return
    if job.is_throttled(edit.now):
        raise RateLimited(1, 60, 60)
    processing, is_shared = requested.processing, len(edit.names_of(job)) > 1
    is_new = edit.with_processing(processing) is None
    if job.result is None:
        if is_new and not is_shared:
            edit.set_name(name, processing)
            waiting = {"status": ImageStatus.QUEUED, "failure": None, "is_legacy": False}
            edit.queue(job, processing=processing, expected_bytes=requested.expected_bytes, **waiting)
        return
    if job.remake and not job.is_remaking(name):
        raise RemakePending
    count = sum(not (each.is_original_only or each.by_source) for each in edit.jobs.values())
    if is_new and count + (is_shared or _hides_faces(job)) > max_renditions:
        raise TooManyRenditions(
            f"An image may have {max_renditions} renditions, and the old picture has to stay. Delete one first."
        )
    edit.queue(job, remake=Remake(processing=processing, name=name, priority=requested.priority))


def request_repair(edit: ImageEdit, lost: Rendition, *, is_request: bool, is_for_link: bool) -> None:
    """Queues a remake of a lost result, unless the job has another by now. A request also hurries a remake that waits."""
    if (job := edit.jobs.get(lost.id)) is None or job.result != lost.result:
        return
    is_recent = job.repair_asked_at is not None and edit.now - job.repair_asked_at < REPAIR_EVERY
    if job.remake and (is_recent or not is_request or job.remake.status is ImageStatus.PROCESSING):
        return
    remake = job.remake or Remake(processing=job.processing, priority=Priority.LOW)
    if not is_request:
        edit.queue(job, remake=remake)
    elif is_recent:
        raise Unavailable("object store", "a result is lost again", "The picture's file is lost. Try again in ten minutes.")
    else:
        edit.queue(job, remake=replace(remake, priority=Priority.HIGH, is_for_link=is_for_link), repair_asked_at=edit.now)


def end_remake(edit: ImageEdit, claimed: Job, failure: Failure | None = None) -> Job | None:
    """Leaves the old picture. Returns None if the fence refuses."""
    job = edit.jobs.get(claimed.id)
    if job is None or job.remake is None or (job.fence, job.work) != (claimed.fence, claimed.work):
        return None
    return edit.change(job, remake=None, remake_failure=failure)


def swap_result(edit: ImageEdit, claimed: Job, result: Result, new_id: UUID, *, may_free: bool) -> None:
    """Ends a remake with its result. `may_free`: the old picture could be made again. `new_id`: for a job that this may add.

    A *twin* is another job that has the new steps already. Raises what `_twin_of` does."""
    if (job := end_remake(edit, claimed)) is None:
        return
    name, names = cast(Remake, claimed.remake).name, edit.names_of(job)
    if claimed.work == job.processing:
        _take_result(edit, job, result, instead_of=job)
    elif name is not None and name in names:  # or else a later request has removed or moved the name
        twin = _twin_of(edit, job, claimed.work)
        edit.set_name(name, claimed.work)
        if name == names[0] and (twin is None or job.is_first):
            _change_in_place(edit, job, claimed.work, result, twin)
            _keep_old_picture(edit, job, new_id, may_free=may_free)
        elif twin is None:
            _split_off(edit, job, claimed.work, result, new_id)
        else:
            _join_twin(edit, job, twin, may_free=may_free)
        edit.events.append((EventType.RENDITION_COMPLETED, cast(Job, edit.named(name)).id))


def _change_in_place(edit: ImageEdit, job: Job, processing: str, result: Result, twin: Job | None) -> None:
    """The usual case: the job goes with its first name. An image's first job has to, so it takes its twin's place."""
    if twin:
        edit.drop(twin)
        if twin.result and _hides_faces(twin):  # a person may have checked that one
            result = _copied(edit, twin.result, _spare_key(job, result))
    _take_result(edit, edit.change(job, processing=processing, is_legacy=False), result, instead_of=twin)


def _keep_old_picture(edit: ImageEdit, old: Job, new_id: UUID, *, may_free: bool) -> None:
    if edit.names_of(old) or not may_free:
        _add_job(edit, old, new_id, AskedBy.NAME if edit.names_of(old) else AskedBy.LINK)


def _split_off(edit: ImageEdit, job: Job, processing: str, result: Result, new_id: UUID) -> None:
    """The job stays with its other names, and the new picture gets a job of its own."""
    _add_job(edit, replace(job, processing=processing, result=result, is_legacy=False, remade_at=edit.now), new_id, AskedBy.NAME)


def _join_twin(edit: ImageEdit, job: Job, twin: Job, *, may_free: bool) -> None:
    """The name gets the twin's picture. Its old job goes, unless that has another name."""
    stays = bool(edit.names_of(job))
    if twin.asked_by is AskedBy.LINK:
        edit.change(twin, asked_by=AskedBy.NAME if stays else job.asked_by)
    edit.change(twin, remake_failure=None)
    if not stays:
        edit.drop(job, may_free=may_free)


def _twin_of(edit: ImageEdit, job: Job, processing: str) -> Job | None:
    """Returns the completed job that has the new steps already. Removes a failed one, and a source's legacy variant.

    Raises RemakePending if that job has to end first, and PictureRefused if the image's status depends on its failure."""
    if (twin := edit.with_processing(processing)) is None:
        return None
    if not twin.status.is_final or (twin.remake and job.is_first):
        raise RemakePending
    if twin.failure and twin.asked_by is AskedBy.UPLOAD:
        raise PictureRefused(
            twin.failure.code, "Another rendition of the upload has failed with these steps. Retry the image first."
        )
    if twin.failure or twin.by_source:
        edit.drop(twin)
        return None
    return twin


def _take_result(edit: ImageEdit, job: Job, result: Result, *, instead_of: Job | None) -> None:
    edit.change(job, result=result, remade_at=edit.now)
    if instead_of and instead_of.result and instead_of.result.sha256 != result.sha256:
        edit.events.append((EventType.IMAGE_INVALIDATED, edit.image_id))


def _add_job(edit: ImageEdit, like: Job, job_id: UUID, asked_by: AskedBy) -> None:
    picture = _copied(edit, cast(Result, like.result), f"{job_id}/1")
    rendition = replace(like.rendition, id=job_id, asked_by=asked_by, result=picture, attempts=1, version=1)
    edit.jobs[job_id] = replace(new_job(like.upload, rendition, like.priority, edit.now), fence=1)
    edit.change(edit.first, has_others=True)


def _copied(edit: ImageEdit, picture: Result, key: str) -> Result:
    edit.copies[key] = picture
    return replace(picture, key=key)


def _spare_key(job: Job, result: Result) -> str:
    """Returns a key of this job for a copy by the attempt that made `result`. It has one more digit than `Job.result_key`."""
    return f"{job.id}/{result.key.partition('/')[2]}0"


def _hides_faces(job: Job) -> bool:
    return parse(job.processing, keeps_unknown=True).hides_faces

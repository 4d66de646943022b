"""Changes an image's names and jobs in memory. The store then saves the whole `ImageEdit` in one transaction.

A *name*, such as `thumb`, points at a processing, and so at the one job that has that processing. Several names may
share a job. The *first job* has the image's own id. Its picture is the image's *content*, which the API shows as
`result`, and which follows the first name.

The image *lists* the jobs that its upload or a name asked for. Jobs that only links use are unlisted: the API doesn't
show them. To *drop* a job is to unlist it, and to *free* a job is to remove it with its picture.

remake.py has the changes that need a render.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime
from uuid import UUID

from common.domain.events.event import EventType
from common.domain.images.deletion import Deletion
from common.domain.images.image import Image, Priority, Upload
from common.domain.images.rendition import AskedBy, Rendition, Result
from common.domain.jobs.job import Check, Job, JobState, processings_by_name
from common.domain.visibility.hiding import first_processings_of
from common.errors import NoSuchRendition, RenditionOfUpload, ResultNotReady, TooManyRenditions


class ImageEdit:
    """An image's upload and all of its jobs, before and after a change.

    Attributes:
        upload: The upload after the change. The jobs' own `upload` fields aren't updated.
        before: The jobs before the change, by their ids.
        jobs: The jobs after the change.
        events: The events to publish, each with the id of its image or job.
        more_bytes: The room that the change needs in the owner's quota.
        deleted: The ids of dropped jobs whose files are deleted within seconds, instead of being `retired`.
        copies: The pictures to copy before the edit is stored, by their new keys. A key begins with its job's id, so a
            picture can't move to another job without a copy.
    """

    def __init__(
        self, upload: Upload, jobs: Sequence[Job], priority: Priority, created_at: datetime, now: datetime
    ) -> None:
        self.upload_before = upload
        self.upload = upload
        self.before = {job.id: job for job in jobs}
        self.jobs = dict(self.before)
        self.image_id = upload.id
        self._priority = priority
        self._created_at = created_at
        self.now = now
        self._queued_id: UUID | None = None
        self.events: list[tuple[EventType, UUID]] = []
        self.more_bytes = 0
        self.deleted: set[UUID] = set()
        self.copies: dict[str, Result] = {}

    def undo(self) -> None:
        """Restores the upload and the jobs, and forgets the events and deletions."""
        self.upload = self.upload_before
        self.jobs = dict(self.before)
        self.events = []
        self.deleted = set()

    @property
    def has_changed(self) -> bool:
        return self.upload is not self.upload_before or self.jobs != self.before

    @property
    def queued(self) -> Job | None:
        """The job that needs a message, if any."""
        return self.jobs.get(self._queued_id) if self._queued_id else None

    @property
    def has_content(self) -> bool:
        """Whether the upload asked for a rendition, so that the image has a first job with a picture to make."""
        return self.image_id in self.jobs and not isinstance(self.first.task, Check)

    @property
    def first(self) -> Job:
        """The first job. It exists if the image `has_content`."""
        return self.jobs[self.image_id]

    @property
    def names(self) -> dict[str, str]:
        """The processing of each name, in the order in which the names were given."""
        return processings_by_name(self.upload, self.jobs.values())

    @property
    def first_name(self) -> str | None:
        return next(iter(self.names), None)

    def is_content(self, name: str | None) -> bool:
        """Whether the image's content follows this name."""
        return self.has_content and name == self.first_name

    @property
    def image(self) -> Image:
        """The image as readers will see it after the change."""
        listed = [job.rendition for job in self.jobs.values() if job.rendition.asked_by is not AskedBy.LINK]
        return Image.of(self.upload, listed, self._priority, self._created_at)

    @property
    def result_keys(self) -> set[str]:
        return {job.rendition.result.key for job in self.jobs.values() if job.rendition.result}

    @property
    def retired(self) -> list[Result]:
        """The results that no job uses any more. Their files stay until their presigned URLs have expired."""
        keys_in_use = self.result_keys
        old_results = [job.rendition.result for job in self.before.values() if job.id not in self.deleted]
        return [result for result in old_results if result and result.key not in keys_in_use]

    @property
    def deletions(self) -> list[Deletion]:
        return [Deletion.of_job(self.before[job_id]) for job_id in sorted(self.deleted)]

    def with_processing(self, processing: str | None) -> Job | None:
        """Returns the job that has this canonical processing, if any."""
        return next((job for job in self.jobs.values() if job.rendition.processing == processing), None)

    def named(self, name: str) -> Job | None:
        """Returns the job that the name points at, if any."""
        return self.with_processing(self.names.get(name))

    def names_of(self, job: Job) -> list[str]:
        return [name for name, processing in self.names.items() if processing == job.rendition.processing]

    def put(self, rendition: Rendition) -> None:
        """Replaces the rendition that has this id, and leaves its version and time as they are given."""
        job = self.jobs[rendition.id]
        ends_remake = job.rendition.remake is not None and rendition.remake is None
        self.jobs[job.id] = replace(job, rendition=rendition, state=None if ends_remake else job.state)

    def change(self, rendition: Rendition) -> Rendition:
        """Replaces the rendition that has this id, and returns it with its next version."""
        changed = replace(rendition, version=rendition.version + 1, updated_at=self.now)
        self.put(changed)
        return changed

    def change_upload(self, upload: Upload) -> None:
        """Replaces the upload, and gives it its next version."""
        self.upload = replace(upload, own_version=upload.own_version + 1, changed_at=self.now)

    def set_name(self, name: str, processing: str | None) -> None:
        """Points the name at a processing, or removes it for None."""
        names = dict(self.names)
        if processing:
            names[name] = processing
        else:
            names.pop(name, None)
        with self._invalidating_paths():
            self.change_upload(replace(self.upload, names=names))

    def queue(self, rendition: Rendition) -> None:
        """Changes the rendition, and queues its job for a fresh series of attempts.

        The fence is raised, so that a worker that still runs the job can't store its result. A higher fence also tells
        a later deletion that several attempts may have left files.
        """
        with self._invalidating_paths():
            self.change(replace(rendition, attempts=0, remake_failure=None, delay=None))
        job = self.jobs[rendition.id]
        self.jobs[job.id] = replace(job, state=JobState.OFFERED, fence=job.fence + 1, outages=0, crashes=0)
        self._queued_id = job.id

    @contextmanager
    def _invalidating_paths(self) -> Iterator[None]:
        """Tells caches if the block makes the first rendition hide more, because its pictures by path then do too."""
        before = first_processings_of(self.image)
        yield
        event = EventType.IMAGE_INVALIDATED, self.image_id
        hides_more = not set(first_processings_of(self.image)).issubset(before)
        if self.upload.key and hides_more and event not in self.events:
            self.events.append(event)

    def drop(self, job: Job, *, may_free: bool = True) -> None:
        """Unlists a job other than the first. With `may_free` the job is freed too, and else kept for links.

        The image's version is the sum of the upload's and the listed jobs' versions. So the job's version is added to
        the upload's, or the image's version would go back.
        """
        unlisted = self.change(replace(job.rendition, asked_by=AskedBy.LINK))
        self.upload = replace(self.upload, own_version=self.upload.own_version + unlisted.version, changed_at=self.now)
        if may_free:
            self.free(job)

    def free(self, job: Job) -> None:
        """Removes a job that the image doesn't list."""
        del self.jobs[job.id]
        # A job's result is removed through `retired`. But a job that was claimed and has no result may have a stray
        # file from a killed attempt, and only a deletion of the job's whole folder finds that.
        was_claimed = job.fence > 0
        if was_claimed and not job.rendition.result:
            self.deleted.add(job.id)


def check_room(count: int, max_renditions: int) -> None:
    """Raises TooManyRenditions if an image with `count` renditions can't have another."""
    if count >= max_renditions:
        raise TooManyRenditions(
            f"An image may have {max_renditions} renditions, and this one has them already. "
            "Use one of them, delete one, or upload the picture again."
        )


def give_name(edit: ImageEdit, name: str, job: Job, max_renditions: int) -> None:
    """Points the name at this job at once, as a PUT without a remake does. The name's former picture stays."""
    rendition = job.rendition
    if name not in edit.names:
        check_room(len(edit.names), max_renditions)
    steps_for_content = rendition.processing if edit.is_content(name) else None
    cancel_remake_of(edit, name, unless=steps_for_content)
    if rendition.asked_by is AskedBy.LINK:  # the image lists the job from now on
        edit.put(replace(edit.jobs[rendition.id].rendition, asked_by=AskedBy.NAME, version=rendition.version))
    if edit.names.get(name) != rendition.processing:
        _reserve_old_picture(edit, edit.jobs[rendition.id])
        changed_at = edit.upload.changed_at
        edit.set_name(name, rendition.processing)
        edit.upload = replace(edit.upload, changed_at=changed_at)


def _reserve_old_picture(edit: ImageEdit, job: Job) -> None:
    """Reserves quota for a picture that is about to get a second name, if a remake was going to free it.

    The remake has reserved room on the assumption that the old picture goes. With a second name, that picture stays.
    """
    remake = job.rendition.remake
    result = job.rendition.result
    if remake is None or result is None:
        return
    has_new_steps = job.task.processing != job.rendition.processing
    if has_new_steps and edit.names_of(job) == [remake.name]:
        edit.more_bytes = result.size_bytes
        remake = replace(remake, reserved_bytes=remake.reserved_bytes + result.size_bytes)
        edit.change(replace(job.rendition, remake=remake))


def delete_name(edit: ImageEdit, name: str, freeable: str | None) -> None:
    """Removes a name as `remove_name` does, and has a freed picture's file deleted within seconds."""
    remove_name(edit, name, freeable)
    edit.deleted = edit.before.keys() - edit.jobs.keys()


def remove_name(edit: ImageEdit, name: str, freeable: str | None) -> None:
    """Removes any name but the first.

    The name's picture is freed only if no other name needs it, and if its processing is `freeable`: the caller has
    checked that this processing could be made again. Otherwise the picture is kept for links.
    """
    job = edit.named(name)
    if job is None or edit.upload.is_trashed:
        raise NoSuchRendition
    if edit.is_content(name):
        raise RenditionOfUpload("This is the upload's first rendition, which `result` shows. It stays with the image.")
    rendition = job.rendition
    if rendition.asked_by is AskedBy.UPLOAD:
        _check_completed(rendition)

    cancel_remake_of(edit, name)
    edit.set_name(name, None)
    is_still_needed = rendition.is_first or edit.names_of(job)
    if not is_still_needed:
        edit.drop(job, may_free=rendition.result is None or rendition.processing == freeable)


def _check_completed(rendition: Rendition) -> None:
    """Checks that a rendition of the upload has its picture. Until then, the image's status depends on it."""
    if rendition.failure:
        raise RenditionOfUpload(
            "The rendition has failed, and the image's status depends on it. Retry the image first."
        )
    if rendition.result is None:
        raise ResultNotReady(
            f"The rendition is {rendition.status}, and the image's status depends on it. "
            "Remove it once it is completed."
        )


def cancel_remake_of(edit: ImageEdit, name: str, unless: str | None = None) -> None:
    """Cancels each remake that would give the name new steps, so that the latest request wins.

    All jobs are searched, because the name may have moved since the remake was requested. A remake whose processing is
    `unless` goes on: callers pass the steps that the image's content is to get, which only that remake can give it.
    """
    for job in list(edit.jobs.values()):
        rendition = job.rendition
        is_for_name = rendition.remake is not None and rendition.remake.name == name
        if is_for_name and job.task.processing not in (rendition.processing, unless):
            edit.put(replace(rendition, remake=None, version=rendition.version + 1))

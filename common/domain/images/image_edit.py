"""Changes an image's names and renditions in memory. The store then saves the whole `ImageEdit` in one transaction.

A *name*, such as `thumb`, points at a processing, and so at the one rendition that has that processing. Several names
may share a rendition. The *first rendition* has the image's own id. Its picture is the image's *content*, which the API
shows as `result`, and which follows the first name.

The image *lists* the renditions that its upload or a name asked for. Those that only links use are unlisted: the API
doesn't show them. To *drop* a rendition is to unlist it, and to *free* it is to remove it with its picture.

remake.py has the changes that need a render.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from uuid import UUID

from common.domain.events.event import EventType
from common.domain.images.deletion import Deletion
from common.domain.images.image import DEFAULT_NAME, NO_PROCESSING, Image, Priority, Upload
from common.domain.images.page_names import count_pages, is_page, page_processings
from common.domain.images.rendition import AskedBy, Rendition, Result
from common.domain.jobs.job import Check, Job, JobState, new_job
from common.domain.visibility.bound_by_names import uncovered_by_names
from common.domain.visibility.hiding import EVERYTHING, Binding, path_bindings_of
from common.domain.visibility.uncovering import dropped_step, first_dropped_step
from common.errors import (
    InvalidParameter,
    NoSuchRendition,
    RemakePending,
    RenditionOfUpload,
    ResultNotReady,
    TooManyRenditions,
)


class ImageEdit:
    """An image's upload and all of its renditions, before and after a change.

    Attributes:
        upload: The upload after the change.
        before: Each rendition's job before the change, by its id. Most of them have ended.
        jobs: The jobs after the change.
        events: The events to publish, each with the id of its image or rendition.
        more_bytes: The room that the change needs in the owner's quota.
        deleted: The ids of dropped renditions whose files are deleted within seconds, instead of being `retired`.
        duplicates: The pictures to copy before the edit is stored, by their new keys. A key begins with its rendition's
            id, so a picture can't move to another rendition without a duplicate.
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
        self._queued_ids: list[UUID] = []
        self.events: list[tuple[EventType, UUID]] = []
        self.more_bytes = 0
        self.deleted: set[UUID] = set()
        self.duplicates: dict[str, Result] = {}

    def part(self, job_ids: Iterable[UUID], names: dict[str, str], followers: dict[str, str]) -> ImageEdit:
        """Returns an edit of the image as it is now, with only these jobs and names. See page_edits.py."""
        jobs = [self.jobs[job_id] for job_id in job_ids if job_id in self.jobs]
        upload = replace(self.upload, names=names, followers=followers)
        return ImageEdit(upload, jobs, self._priority, self._created_at, self.now)

    def absorb(self, part: ImageEdit) -> None:
        """Takes over all changes of a `part`, except those of its names and followers."""
        for job_id in part.before.keys() - part.jobs.keys():
            del self.jobs[job_id]
        self.jobs |= part.jobs
        if part.upload is not part.upload_before:
            self.upload = replace(part.upload, names=self.upload.names, followers=self.upload.followers)
        self._queued_ids += part._queued_ids
        self.events += part.events
        self.more_bytes += part.more_bytes
        self.deleted |= part.deleted
        self.duplicates |= part.duplicates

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
        """The job that was queued last, if any."""
        return next(reversed(self.all_queued), None)

    @property
    def all_queued(self) -> list[Job]:
        """The jobs that need a message."""
        jobs = [self.jobs.get(job_id) for job_id in dict.fromkeys(self._queued_ids)]
        return [job for job in jobs if job and job.state]

    @property
    def renditions(self) -> dict[UUID, Rendition]:
        """The renditions after the change, by their ids. A check isn't one."""
        return {job.id: job.rendition for job in self.jobs.values() if not isinstance(job.task, Check)}

    @property
    def rendition_count(self) -> int:
        """The number of renditions that count towards the image's limit, which pages don't."""
        return len(self.renditions) - len(page_processings(self.names))

    @property
    def has_content(self) -> bool:
        """Whether the upload asked for a rendition."""
        return self.image_id in self.renditions

    @property
    def first(self) -> Rendition:
        """The first rendition. It exists if the image `has_content`."""
        return self.jobs[self.image_id].rendition

    @property
    def names(self) -> dict[str, str]:
        """The processing of each name, in the order in which the names were given."""
        return processings_by_name(self.upload, (job.rendition for job in self.jobs.values()))

    @property
    def first_name(self) -> str | None:
        return next(iter(self.names), None)

    def is_content(self, name: str | None) -> bool:
        """Whether the image's content follows this name."""
        return self.has_content and name == self.first_name

    @property
    def image(self) -> Image:
        """The image as readers will see it after the change."""
        return self._image_of(self.upload, self.jobs.values())

    def _image_of(self, upload: Upload, jobs: Iterable[Job]) -> Image:
        listed = [job.rendition for job in jobs if job.rendition.asked_by is not AskedBy.LINK]
        return Image.of(upload, listed, self._priority, self._created_at)

    @property
    def outdates_path(self) -> bool:
        """Whether the pictures at the image's path must hide something else now, so that caches have to drop them."""
        if not (self.upload.key and self.has_changed):
            return False
        before = path_bindings_of(self._image_of(self.upload_before, self.before.values()))
        after = path_bindings_of(self.image)
        if not set(after).issubset(before):
            return True
        kept = [binding.processing for binding in after]
        return first_dropped_step(before, kept, (self.upload.width, self.upload.height)) is not None

    @property
    def result_keys(self) -> set[str]:
        return {each.result.key for each in self.renditions.values() if each.result}

    @property
    def retired(self) -> list[Result]:
        """The results that no rendition uses any more. Their files stay until their presigned URLs have expired."""
        keys_in_use = self.result_keys
        old_results = [job.rendition.result for job in self.before.values() if job.id not in self.deleted]
        return [result for result in old_results if result and result.key not in keys_in_use]

    @property
    def deletions(self) -> list[Deletion]:
        return [Deletion.of_job(self.before[job_id]) for job_id in sorted(self.deleted)]

    def with_processing(self, processing: str | None) -> Rendition | None:
        return next((each for each in self.renditions.values() if each.processing == processing), None)

    def named(self, name: str) -> Rendition | None:
        return self.with_processing(self.names.get(name))

    def names_of(self, rendition: Rendition) -> list[str]:
        return [name for name, processing in self.names.items() if processing == rendition.processing]

    def add(self, completed: Rendition, priority: Priority) -> None:
        """Adds a rendition that has its picture, as if one attempt had made it."""
        job = new_job(self.upload, replace(completed, attempts=1, version=1), priority, self.now)
        self.jobs[job.id] = replace(job, state=None, fence=1)
        self.change_upload(self.upload)  # raises the image's version

    def add_job(self, requested: Rendition, priority: Priority) -> None:
        """Adds a rendition that has yet to be made. Raises OriginalDeleted."""
        self.upload.check_has_original()
        self.jobs[requested.id] = new_job(self.upload, requested, priority, self.now)
        self._queued_ids.append(requested.id)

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
        self.change_upload(replace(self.upload, names=names))

    def set_follower(self, name: str, steps: str | None) -> None:
        """Remembers the name's steps with `fill:focus`. With None, the name doesn't follow the focus."""
        followers = dict(self.upload.followers)
        if steps:
            followers[name] = steps
        else:
            followers.pop(name, None)
        if followers != self.upload.followers:
            self.change_upload(replace(self.upload, followers=followers))

    def queue(self, rendition: Rendition) -> None:
        """Changes the rendition, and queues its job for a fresh series of attempts.

        The fence is raised, so that a worker that still runs the job can't store its result. A higher fence also tells
        a later deletion that several attempts may have left files. Raises OriginalDeleted.
        """
        self.upload.check_has_original()
        self.change(replace(rendition, attempts=0, remake_failure=None, delay=None))
        job = self.jobs[rendition.id]
        self.jobs[job.id] = replace(job, state=JobState.OFFERED, fence=job.fence + 1, outages=0, crashes=0)
        self._queued_ids.append(job.id)

    def drop(self, rendition: Rendition, *, may_free: bool = True) -> None:
        """Unlists a rendition other than the first. With `may_free` it is freed too, and else kept for links.

        The image's version is the sum of the upload's and the listed renditions' versions. So the rendition's version
        is added to the upload's, or the image's version would go back.
        """
        unlisted = self.change(replace(rendition, asked_by=AskedBy.LINK))
        self.upload = replace(self.upload, own_version=self.upload.own_version + unlisted.version, changed_at=self.now)
        if may_free:
            self.free(rendition)

    def free(self, rendition: Rendition) -> None:
        """Removes a rendition that the image doesn't list. Without the original, a finished picture stays."""
        if rendition.result and not self.upload.has_original:
            return
        job = self.jobs.pop(rendition.id)
        # A result is removed through `retired`. But a job that was claimed and has no result may have left a stray
        # file in a killed attempt, and only a deletion of the rendition's whole folder finds that.
        was_claimed = job.fence > 0
        if was_claimed and not rendition.result:
            self.deleted.add(rendition.id)


def processings_by_name(upload: Upload, renditions: Iterable[Rendition]) -> dict[str, str]:
    """Returns the processing of each name. If the upload gave no names, `default` means its first rendition."""
    if upload.names:
        return upload.names
    first = next((each for each in renditions if each.is_first and each.processing != NO_PROCESSING), None)
    return {DEFAULT_NAME: first.processing} if first else {}


def check_room(count: int, max_renditions: int) -> None:
    """Raises TooManyRenditions if an image with `count` renditions can't have another."""
    if count >= max_renditions:
        raise TooManyRenditions(
            f"An image may have {max_renditions} renditions, and this one has them already. "
            "Use one of them, delete one, or upload the picture again."
        )


def check_room_for_name(names: Mapping[str, str], name: str, processing: str, max_renditions: int) -> None:
    """Raises TooManyRenditions if an image with these names can't have one more. Pages don't count."""
    counts_already = name in names and not is_page(name, names[name])
    if not (counts_already or is_page(name, processing)):
        check_room(len(names) - count_pages(names), max_renditions)


def give_name(edit: ImageEdit, name: str, rendition: Rendition, max_renditions: int) -> None:
    """Points the name at the rendition at once, as a PUT without a remake does. The name's former picture stays.

    Raises TooManyRenditions and RemakePending.
    """
    check_room_for_name(edit.names, name, rendition.processing, max_renditions)
    steps_for_content = rendition.processing if edit.is_content(name) else None
    if steps_for_content:
        _check_cancels_no_covering(edit, name, steps_for_content)
    cancel_remake_of(edit, name, unless=steps_for_content)
    if rendition.asked_by is AskedBy.LINK:  # the image lists the rendition from now on
        edit.put(replace(edit.renditions[rendition.id], asked_by=AskedBy.NAME, version=rendition.version))
    if edit.names.get(name) != rendition.processing:
        _reserve_old_picture(edit, edit.renditions[rendition.id])
        changed_at = edit.upload.changed_at
        edit.set_name(name, rendition.processing)
        edit.upload = replace(edit.upload, changed_at=changed_at)


def _check_cancels_no_covering(edit: ImageEdit, name: str, steps: str) -> None:
    """Checks that the first name's new steps don't cancel a remake that covers the content.

    Raises RemakePending if that remake hides something that both the content and the new steps show.
    """
    size = edit.upload.width, edit.upload.height
    for rendition in edit.renditions.values():
        remake = rendition.remake
        if remake is None or remake.name != name or not rendition.awaits_new_steps:
            continue
        if dropped_step(Binding(remake.processing, EVERYTHING), [steps, edit.first.processing], size):
            raise RemakePending


def _reserve_old_picture(edit: ImageEdit, rendition: Rendition) -> None:
    """Reserves quota for a picture that is about to get a second name, if a remake was going to free it.

    The remake has reserved room on the assumption that the old picture goes. With a second name, that picture stays.
    """
    remake = rendition.remake
    result = rendition.result
    if remake is None or result is None:
        return
    if rendition.awaits_new_steps and edit.names_of(rendition) == [remake.name]:
        edit.more_bytes = result.size_bytes
        remake = replace(remake, reserved_bytes=remake.reserved_bytes + result.size_bytes)
        edit.change(replace(rendition, remake=remake))


def delete_name(edit: ImageEdit, name: str, freeable: str | None, *, force: bool = False) -> None:
    """Removes a name as `remove_name` does, and has a freed picture's file deleted within seconds."""
    remove_name(edit, name, freeable, force=force)
    edit.deleted = edit.before.keys() - edit.jobs.keys()


def remove_name(edit: ImageEdit, name: str, freeable: str | None, *, force: bool = False) -> None:
    """Removes any name but the first.

    The name's picture is freed only if no other name needs it, and if its processing is `freeable`: the caller has
    checked that this processing could be made again. Otherwise the picture is kept for links.
    Without `force`, this raises InvalidParameter if the image's path would then hide less.
    """
    rendition = edit.named(name)
    if rendition is None or edit.upload.is_trashed:
        raise NoSuchRendition
    if edit.is_content(name):
        raise RenditionOfUpload("This is the upload's first rendition, which `result` shows. It stays with the image.")
    if rendition.asked_by is AskedBy.UPLOAD:
        _check_completed(rendition)

    before = edit.image
    cancel_remake_of(edit, name)
    edit.set_name(name, None)
    if not force and (lost := uncovered_by_names(before, edit.image)):
        raise InvalidParameter(
            "force",
            f"this rendition hides something with {lost.canonical}, also in the image's placeholder and at its path. "
            "Deleting it shows that again, so keep it, or delete it with force=true",
            code="shows-hidden",
        )
    edit.set_follower(name, None)
    is_still_needed = rendition.is_first or edit.names_of(rendition)
    if not is_still_needed:
        may_free = rendition.result is None or rendition.processing == freeable
        edit.drop(edit.renditions[rendition.id], may_free=may_free)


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

    All renditions are searched, because the name may have moved since the remake was requested. A remake whose
    processing is `unless` goes on: callers pass the steps that the image's content is to get, which only that remake
    can give it.
    """
    for rendition in edit.renditions.values():
        remake = rendition.remake
        if remake and remake.name == name and remake.processing not in (rendition.processing, unless):
            edit.put(replace(rendition, remake=None, version=rendition.version + 1))

"""A *remake* renders a picture again, with the same steps or new ones. A *repair* is the remake of a lost picture.

An image has *names*, such as `thumb`. Each name points at a rendition, which has *steps* and the *picture* made with
them. Names with the same steps share one rendition. Here `thumb` is remade with resize:200:

    before                                       after
    large       -> rendition 1, resize:900       large -> rendition 1, resize:900
    thumb, icon -> rendition 2, resize:100       thumb -> rendition 2, resize:200, the new picture
                                                 icon  -> rendition 3, resize:100, a duplicate of the old picture

`large` was given first, so it is the *first name*. Rendition 1 has the image's own id, so it is the *first rendition*.
The API shows its picture as the image's *content*, so it must follow the first name's steps.

Had `thumb` been remade with resize:900, rendition 1 would be its *twin*: a rendition that has the new steps already. No
two renditions may have the same steps, so `thumb` would then share rendition 1.

A remake has three stages. The functions here only change an `ImageEdit`, which the caller stores.

1. `request_remake` or `request_repair` queues a job whose task is the remake. Readers still get the old picture.
2. A worker claims the job, and renders the remake's steps. The rendition keeps its own steps meanwhile.
3. `swap_result` changes the name's steps and picture at once. After a failure, `end_remake` leaves both as they are.
"""

from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from typing import NamedTuple, cast
from uuid import UUID

from common.domain.events.event import EventType
from common.domain.ids import uuid7
from common.domain.images.image_edit import ImageEdit, cancel_remake_of
from common.domain.images.rendition import AskedBy, Failure, ImageStatus, Priority, Remake, Rendition, Result
from common.domain.jobs.job import THROTTLED_FOR, Job
from common.domain.steps import Hidden
from common.domain.visibility.hiding import hidden_by, hiding_steps
from common.errors import ImageTrashed, PictureRefused, RateLimited, RemakePending, TooManyRenditions, Unavailable

# A result that no rendition uses any more is *retired*. Its file stays this long, so that presigned URLs still work.
KEEP_RETIRED_FOR = timedelta(hours=1)
# Clients' requests can start a rendition's repair at most this often.
REPAIR_EVERY = timedelta(minutes=10)


class _Remade(NamedTuple):
    """A name's finished remake."""

    name: str
    steps: str  # the steps that were rendered
    picture: Result  # the new picture
    rendition: Rendition  # still with its old steps and picture
    claimed: Rendition  # the same, as the worker read it before the render


def request_remake(
    edit: ImageEdit, name: str, requested: Job, max_renditions: int, *, keeps_steps: bool = False
) -> None:
    """Asks for the name's picture to be made again with the steps of `requested`.

    As with every request here, the outcome is in `edit.queued`: the job to publish, or None. It stays None if:

    - the name is unknown, or has no picture yet and has to move to another rendition, which the caller then adds.
    - `keeps_steps` is set, and the name waits for new steps already.

    Args:
        keeps_steps: The request gave no steps, so the name keeps its own.

    Raises:
        ImageTrashed: The image is in the trash.
        RateLimited: The rendition has had many attempts, and has changed within the last minute.
        RemakePending: The rendition is changing the steps of another name.
        TooManyRenditions: The old picture has to stay, and the image has no room for both.
    """
    if edit.upload.is_trashed:
        raise ImageTrashed
    if not keeps_steps:
        cancel_remake_of(edit, name)
    rendition = edit.named(name)
    if rendition is None:
        return
    wanted = requested.rendition
    if keeps_steps:
        if rendition.is_remaking(name) and rendition.awaits_new_steps:
            return
        wanted = replace(wanted, processing=rendition.processing)
    if edit.jobs[rendition.id].is_throttled(edit.now):
        wait_seconds = int(THROTTLED_FOR.total_seconds())
        raise RateLimited(limit=1, window_seconds=wait_seconds, reset_seconds=wait_seconds)
    if rendition.result is None:
        _restart_with_new_steps(edit, rendition, name, wanted)
        return

    _check_no_other_remake(edit, rendition, name)
    _check_room_for_old_picture(edit, rendition, wanted.processing, max_renditions)
    remake = Remake(processing=wanted.processing, name=name, priority=requested.priority)
    edit.queue(replace(rendition, remake=remake))


def _restart_with_new_steps(edit: ImageEdit, rendition: Rendition, name: str, requested: Rendition) -> None:
    """Gives new steps to a rendition that has no picture yet, unless it has other names, or a twin."""
    if edit.is_content(name):
        _check_no_other_remake(edit, edit.first, name)  # `request_content` will need the first rendition next
    has_other_names = len(edit.names_of(rendition)) > 1
    if has_other_names or edit.with_processing(requested.processing):
        return
    edit.set_name(name, requested.processing)
    restart(edit, replace(rendition, expected_bytes=requested.expected_bytes), requested.processing)


def restart(edit: ImageEdit, rendition: Rendition, steps: str) -> None:
    """Queues a rendition that has no picture with other steps."""
    edit.queue(replace(rendition, processing=steps, status=ImageStatus.QUEUED, failure=None, is_legacy=False))


def _check_room_for_old_picture(edit: ImageEdit, rendition: Rendition, new_steps: str, max_renditions: int) -> None:
    """Raises TooManyRenditions if the image can't hold both the new picture and an old one that has to stay."""
    if edit.with_processing(new_steps):
        return
    count = edit.rendition_count
    # Hidden faces can't be made again with certainty, so such a picture is kept for the links that show it.
    old_picture_stays = len(edit.names_of(rendition)) > 1 or _hides_faces(rendition)
    if old_picture_stays:
        count += 1
    if count > max_renditions:
        raise TooManyRenditions(
            f"An image may have {max_renditions} renditions, and the old picture has to stay. Delete one first."
        )


def request_content(edit: ImageEdit, name: str, priority: Priority) -> None:
    """Queues the first rendition's job with the steps of the first name, so that the image's content follows that name.

    Call it after `request_remake`. It is needed if the name has moved to another rendition without a remake.
    """
    rendition = edit.named(name)
    if rendition is None:
        return
    is_being_remade = rendition.remake is not None and rendition.remake.name == name
    if rendition.is_first or is_being_remade:
        return

    if edit.first.result:
        _check_no_other_remake(edit, edit.first, name)
        remake = Remake(processing=rendition.processing, name=name, priority=priority)
        edit.queue(replace(edit.first, remake=remake))
    elif rendition.result is None and not edit.names_of(edit.first):
        # Neither rendition has a picture, and no name needs the first one's steps, so the first one takes over.
        edit.drop(rendition)
        restart(edit, edit.first, rendition.processing)


def _check_no_other_remake(edit: ImageEdit, rendition: Rendition, name: str) -> None:
    """Raises RemakePending if the rendition is changing the steps of another name. It can hold only one remake."""
    if rendition.remake and rendition.remake.name != name and changes_steps(edit, rendition):
        raise RemakePending


def changes_steps(edit: ImageEdit, rendition: Rendition) -> bool:
    """Whether the rendition has a remake that gives new steps to its name, or to the image's content."""
    if rendition.remake is None:
        return False
    becomes_content = edit.is_content(rendition.remake.name) and not rendition.is_first
    return rendition.awaits_new_steps or becomes_content


def request_repair(edit: ImageEdit, lost: Rendition, *, is_request: bool, is_for_link: bool) -> None:
    """Queues a remake of a lost picture, unless the rendition has a new one by now.

    `is_request` says that a client waits for the picture. The remake then gets a high priority, even if it was queued
    before. Raises Unavailable if the last such repair was less than REPAIR_EVERY ago.
    """
    rendition = edit.renditions.get(lost.id)
    if rendition is None or rendition.result != lost.result:
        return
    pending = rendition.remake
    remake = pending or Remake(processing=rendition.processing, priority=Priority.LOW)
    if not is_request:
        if pending is None:
            edit.queue(replace(rendition, remake=remake))
        return

    job = edit.jobs[rendition.id]
    was_asked_recently = job.repair_asked_at is not None and edit.now - job.repair_asked_at < REPAIR_EVERY
    if pending and (was_asked_recently or pending.status is ImageStatus.PROCESSING):
        return
    if was_asked_recently:
        raise Unavailable(
            "object store", "a result is lost again", "The picture's file is lost. Try again in ten minutes."
        )
    urgent = replace(remake, priority=Priority.HIGH, is_for_link=is_for_link)
    edit.jobs[job.id] = replace(job, repair_asked_at=edit.now)
    edit.queue(replace(rendition, remake=urgent))


def end_remake(edit: ImageEdit, claimed: Job, failure: Failure | None = None) -> Rendition | None:
    """Ends the claimed job's remake, and returns the rendition, which still has its old picture.

    Returns None if the claim is out of date: the remake was cancelled or replaced, or another worker has it.
    """
    job = edit.jobs.get(claimed.id)
    if job is None or not isinstance(job.task, Remake):
        return None
    if job.fence != claimed.fence or job.task.processing != claimed.task.processing:
        return None
    return edit.change(replace(job.rendition, remake=None, remake_failure=failure))


def swap_result(
    edit: ImageEdit,
    claimed: Job,
    result: Result,
    new_ids: tuple[UUID, UUID],
    *,
    may_free: bool,
    lost: Result | None = None,
) -> None:
    """Ends a remake, and gives its name the new picture.

    Args:
        new_ids: The ids for the two renditions that this may have to add.
        may_free: Whether the old picture may be removed, because it could be made again.
        lost: The twin's picture, if its file is lost or damaged.

    Raises:
        RemakePending: Another job has to end first.
        PictureRefused: The twin has failed, and the image's status depends on it.
    """
    rendition = end_remake(edit, claimed)
    if rendition is None:
        return
    name = cast(Remake, claimed.task).name
    if name is None:  # a repair
        _take_picture(edit, rendition, result, instead_of=rendition)
        return

    remade = _Remade(name, claimed.task.processing, result, rendition, claimed.rendition)
    id_for_picture, id_for_old_content = new_ids
    if remade.steps == rendition.processing:
        _swap_with_same_steps(edit, remade, id_for_old_content)
    else:
        _swap_with_new_steps(edit, remade, id_for_picture, id_for_old_content, may_free=may_free, lost=lost)


def has_to_wait(edit: ImageEdit, claimed: Job) -> bool:
    """Whether `swap_result` would raise RemakePending now. It tries that with the old picture, and undoes the edit."""
    old_picture = cast(Result, claimed.rendition.result)
    try:
        with suppress(PictureRefused):
            swap_result(edit, claimed, old_picture, (uuid7(), uuid7()), may_free=False)
    except RemakePending:
        return True
    finally:
        edit.undo()
    return False


def _swap_with_same_steps(edit: ImageEdit, remade: _Remade, id_for_old_content: UUID) -> None:
    """Gives the rendition the new picture, for all of its names."""
    _take_picture(edit, remade.rendition, remade.picture, instead_of=remade.rendition)
    name_is_still_here = edit.names.get(remade.name) == remade.steps
    if name_is_still_here:
        _update_content(edit, remade, id_for_old_content)
        _update_placeholder(edit, remade)
        named = cast(Rendition, edit.named(remade.name))
        if named.id != remade.rendition.id:  # the first rendition has taken over
            edit.events.append((EventType.RENDITION_COMPLETED, named.id))


def _swap_with_new_steps(
    edit: ImageEdit,
    remade: _Remade,
    id_for_picture: UUID,
    id_for_old_content: UUID,
    *,
    may_free: bool,
    lost: Result | None,
) -> None:
    """Gives the new steps and picture to the remake's name alone."""
    if edit.names.get(remade.name) not in (remade.rendition.processing, remade.steps):
        return  # A later request has removed the name, or given it other steps.
    _move_name(edit, remade, id_for_picture, may_free=may_free, lost=lost)
    _update_content(edit, remade, id_for_old_content)
    _update_placeholder(edit, remade)
    named = cast(Rendition, edit.named(remade.name))
    edit.events.append((EventType.RENDITION_COMPLETED, named.id))


def _move_name(edit: ImageEdit, remade: _Remade, new_id: UUID, *, may_free: bool, lost: Result | None) -> None:
    """Points the name at its new steps, and decides which rendition has them: the old one, the twin, or a new one."""
    twin = edit.with_processing(remade.steps)
    if twin:
        _check_twin(edit, twin, remade.name)
        if twin.failure:  # it has no picture to share
            edit.drop(twin)
            twin = None
        elif twin.result == lost:
            twin = _repair_twin(edit, twin, remade.picture)
    follows_name = _follows_name(edit, remade.rendition, remade.name, twin)
    edit.set_name(remade.name, remade.steps)

    if follows_name:
        _change_in_place(edit, remade, twin)
        _keep_old_picture(edit, remade.rendition, new_id, may_free=may_free)
    elif twin:
        _join_twin(edit, remade.rendition, twin, may_free=may_free)
    else:
        _split_off(edit, remade, new_id)


def _check_twin(edit: ImageEdit, twin: Rendition, name: str) -> None:
    """Raises RemakePending if the twin has to end first, and PictureRefused if its failure is the image's status."""
    if not twin.status.is_final:
        raise RemakePending
    if edit.is_content(name) and _is_busy(twin, except_for=name):
        raise RemakePending
    if twin.failure and twin.asked_by is AskedBy.UPLOAD:
        raise PictureRefused(
            twin.failure.code,
            "Another rendition of the upload has failed with these steps. Retry the image first.",
        )


def _follows_name(edit: ImageEdit, rendition: Rendition, name: str, twin: Rendition | None) -> bool:
    """Whether the rendition itself gets the name's new steps, rather than another one."""
    if rendition.is_first:
        return edit.is_content(name)
    is_oldest_name = edit.names_of(rendition)[:1] == [name]
    return is_oldest_name and twin is None


def _repair_twin(edit: ImageEdit, twin: Rendition, picture: Result) -> Rendition:
    """Replaces the twin's lost picture with a duplicate of the new one."""
    duplicate = _duplicate_picture(edit, picture, _key_for_duplicate(twin, picture))
    return _take_picture(edit, twin, duplicate, instead_of=twin)


def _change_in_place(edit: ImageEdit, remade: _Remade, twin: Rendition | None) -> None:
    """Gives the rendition the new steps and their picture, and drops the twin. This is the usual case."""
    picture = remade.picture
    if twin:
        edit.drop(twin)
        # A person may have checked that the twin hides every face. A new render could miss one, so the twin's is kept.
        if twin.result and _hides_faces(twin):
            picture = _duplicate_picture(edit, twin.result, _key_for_duplicate(remade.rendition, remade.picture))
    changed = edit.change(replace(remade.rendition, processing=remade.steps, is_legacy=False))
    _take_picture(edit, changed, picture, instead_of=twin)


def _keep_old_picture(edit: ImageEdit, old: Rendition, new_id: UUID, *, may_free: bool) -> None:
    """Gives the old picture a rendition of its own, if other names still mean it, or links may need it."""
    if edit.names_of(old):
        _add_rendition(edit, old, new_id, AskedBy.NAME)
    elif not may_free:
        _add_rendition(edit, old, new_id, AskedBy.LINK)


def _split_off(edit: ImageEdit, remade: _Remade, new_id: UUID) -> None:
    """Gives the new picture a rendition of its own, and leaves the old one to its other names."""
    new = replace(remade.rendition, processing=remade.steps, result=remade.picture, is_legacy=False, remade_at=edit.now)
    _add_rendition(edit, new, new_id, AskedBy.NAME)


def _join_twin(edit: ImageEdit, rendition: Rendition, twin: Rendition, *, may_free: bool) -> None:
    """Lets the name use the twin's picture. Drops the old rendition, unless it is the first one or has another name."""
    old_one_stays = rendition.is_first or bool(edit.names_of(rendition))
    if twin.asked_by is AskedBy.LINK:
        twin = edit.change(replace(twin, asked_by=AskedBy.NAME if old_one_stays else rendition.asked_by))
    edit.change(replace(twin, remake_failure=None))
    if not old_one_stays:
        edit.drop(rendition, may_free=may_free)


def _update_content(edit: ImageEdit, remade: _Remade, new_id: UUID) -> None:
    """Makes the first rendition follow the first name, if a PUT has pointed that name at another rendition.

    The first rendition takes that rendition's steps and picture, and replaces it.
    """
    name = remade.name
    named = cast(Rendition, edit.named(name))
    if not edit.is_content(name) or named.is_first or edit.first.failure:
        return
    if _is_busy(edit.first, except_for=name) or _is_busy(named, except_for=name):
        raise RemakePending

    old_first = edit.first  # keeps the old steps and picture through the changes below
    picture = _duplicate_picture(edit, cast(Result, named.result), _key_for_duplicate(edit.first, remade.picture))
    edit.drop(named)
    edit.change(
        replace(edit.first, processing=named.processing, is_legacy=named.is_legacy, remake=None, remake_failure=None)
    )
    _take_picture(edit, edit.first, picture, instead_of=None)
    _keep_old_picture(edit, old_first, new_id, may_free=False)


def _update_placeholder(edit: ImageEdit, remade: _Remade) -> None:
    """Updates the placeholder of an image that was uploaded with `processing=none`.

    Such an image borrows the placeholder of a rendition. So the placeholder changes when that rendition or the first
    name is remade with new steps, or with steps that hide something, which may now hide more.
    """
    old = cast(Result, remade.claimed.result)
    new = remade.picture
    placeholder = edit.upload.kept_placeholder
    if placeholder is None or not new.color:
        return
    is_placeholder_source = remade.name == edit.first_name or placeholder == (old.color, old.thumbhash)
    looks_different = remade.steps != remade.claimed.processing or hiding_steps(remade.steps)
    if is_placeholder_source and looks_different:
        edit.change_upload(replace(edit.upload, kept_placeholder=(new.color, cast(str, new.thumbhash))))


def _is_busy(rendition: Rendition, *, except_for: str) -> bool:
    """Whether the rendition is unfinished, or has a remake that isn't for the name `except_for`."""
    return not rendition.status.is_final or (rendition.remake is not None and rendition.remake.name != except_for)


def _take_picture(edit: ImageEdit, rendition: Rendition, picture: Result, *, instead_of: Rendition | None) -> Rendition:
    """Gives the rendition the picture.

    `instead_of` has served the same steps until now. If its bytes differ, caches are invalidated.
    """
    cached = instead_of.result if instead_of else None
    if cached and cached.sha256 != picture.sha256:
        edit.events.append((EventType.IMAGE_INVALIDATED, edit.image_id))
    return edit.change(replace(rendition, result=picture, remade_at=edit.now))


def _add_rendition(edit: ImageEdit, template: Rendition, new_id: UUID, asked_by: AskedBy) -> None:
    """Adds a rendition with the steps of `template` and a duplicate of its picture."""
    picture = _duplicate_picture(edit, cast(Result, template.result), f"{new_id}/1")
    edit.add(replace(template, id=new_id, asked_by=asked_by, result=picture), edit.jobs[template.id].priority)


def _key_for_duplicate(rendition: Rendition, rendered: Result) -> str:
    """Returns an unused key under the rendition's id, for a duplicate by the attempt that made `rendered`.

    It has the digits of that attempt's `Job.result_key`, and a 0 so that the two keys differ even under the same id.
    """
    _, _, attempt_digits = rendered.key.partition("/")
    return f"{rendition.id}/{attempt_digits}0"


def _duplicate_picture(edit: ImageEdit, picture: Result, key: str) -> Result:
    """Has the picture copied to the key before the edit is stored, and returns the duplicate."""
    # A picture that is itself a planned duplicate doesn't exist yet, so its source is copied straight to the new key.
    edit.duplicates[key] = edit.duplicates.pop(picture.key, picture)
    return replace(picture, key=key)


def _hides_faces(rendition: Rendition) -> bool:
    return Hidden.FACES in hidden_by(hiding_steps(rendition.processing))

"""A *follower* is a name whose steps were asked for with `fill:focus`. Its picture is remade when the focus changes.

The name's rendition has the point in its steps, as in `resize:200x200:fill:0.3x0.7`. `Upload.followers` remembers the
steps as they were asked for.
"""

from collections.abc import Set
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple
from uuid import UUID

from common.domain.ids import uuid7
from common.domain.images.freeing import may_be_freed
from common.domain.images.hiding_content import has_to_follow
from common.domain.images.image import Image, Upload
from common.domain.images.image_edit import ImageEdit, cancel_remake_of
from common.domain.images.remake import changes_steps, request_content, restart
from common.domain.images.rendition import AskedBy, Priority, Remake, Rendition
from common.domain.processings.focus import at_focus
from common.domain.processings.processing import Processing, parse
from common.domain.steps import Hidden
from common.domain.visibility.hiding import hiding_steps, rendition_hides
from common.domain.visibility.viewers import Viewed
from common.errors import InvalidProcessing, RemakePending, TooManyRenditions
from common.formats import Format


class Room(NamedTuple):
    """How many renditions an image may have, and how many bytes its owner. None is no limit."""

    max_renditions: int | None = None
    max_stored_bytes: int | None = None


def steps_for(upload: Upload | Viewed, steps: Processing) -> Processing:
    """Returns the steps with the upload's point in place of `fill:focus`. Raises InvalidProcessing."""
    return at_focus(steps, upload.focus, Format(upload.content_type), (upload.width, upload.height))


def text_for(upload: Upload, steps: Processing) -> str:
    """Returns the canonical text of `steps_for`. Steps that don't fit the picture stay, and are refused later."""
    with suppress(InvalidProcessing):
        steps = steps_for(upload, steps)
    return steps.canonical


def as_follower(steps: Processing) -> str | None:
    """Returns what `Upload.followers` remembers of a name that is asked for with these steps."""
    return steps.canonical if steps.follows_focus else None


def focus_steps(upload: Upload, name: str, rendition: Rendition) -> str | None:
    """Returns the name's steps with `fill:focus`, or None if the name doesn't follow the focus.

    A name doesn't follow while its picture hides more than those steps would, as after their remake has failed. So a
    new focus never uncovers anything.
    """
    asked = upload.followers.get(name)
    if asked is None or not set(hiding_steps(rendition.next_steps(name))).issubset(hiding_steps(asked)):
        return None
    return asked


def asked_steps(upload: Upload, name: str, rendition: Rendition) -> str:
    """Returns the steps by which somebody would ask for this name's picture again."""
    return focus_steps(upload, name, rendition) or rendition.processing


def awaits_steps(image: Image, name: str, steps: Processing) -> bool:
    """Whether the name has what a request with these steps would give it, or will have that when its job ends."""
    rendition = image.named()[name]
    follows_alike = focus_steps(image, name, rendition) == as_follower(steps)
    return follows_alike and rendition.next_steps(name) == text_for(image, steps)


def must_follow(before: Image, after: Image) -> bool:
    """Whether a change calls for `follow_focus`."""
    return bool(after.followers) and before.focus != after.focus


def follow_focus(edit: ImageEdit, max_renditions: int | None = None, closed_marks: Set[UUID] = frozenset()) -> None:
    """Queues a job for each follower that isn't at the image's focus, and sets the quota that these need.

    A follower that draws one of the `closed_marks` keeps its picture, because those watermarks aren't public.

    Raises:
        TooManyRenditions: Old pictures that have to stay have filled the image.
        RemakePending: The content waits to be covered, and another name has the job that would have to do it.
    """
    # The first name goes first, because the content needs the first rendition's job more than other names do.
    for name in sorted(edit.upload.followers, key=lambda name: not edit.is_content(name)):
        catch_up_with_focus(edit, name, closed_marks)
    if max_renditions and edit.more_bytes:
        _check_room(edit, max_renditions)


def catch_up_with_focus(edit: ImageEdit, name: str, closed_marks: Set[UUID] = frozenset()) -> None:
    """Does what `follow_focus` does for one name, if that is a follower."""
    rendition = edit.named(name)
    asked = rendition and focus_steps(edit.upload, name, rendition)
    if not (rendition and asked):
        return
    try:
        steps = steps_for(edit.upload, parse(asked, keeps_unknown=True))
    except InvalidProcessing:  # a plugin has changed, so no worker could make these steps
        return
    if not closed_marks.isdisjoint(steps.marks):
        return

    is_content = name == _name_of_content(edit)
    _move(edit, name, rendition, steps.canonical, is_content=is_content)
    if is_content and not edit.first.failure:
        _take_content_along(edit, name)


def _take_content_along(edit: ImageEdit, name: str) -> None:
    """Has the content follow its name. It stays if another name has the first rendition's job, but never uncovered."""
    try:
        request_content(edit, name, Priority.NORMAL)
    except RemakePending:
        if has_to_follow(edit.image, name, edit.names[name]):
            raise


def marks_of_followers(upload: Upload) -> set[UUID]:
    """Returns the watermarks that a new focus would have drawn again."""
    marks: set[UUID] = set()
    for asked in upload.followers.values():
        with suppress(InvalidProcessing):
            marks.update(parse(asked, keeps_unknown=True).marks)
    return marks


def _check_room(edit: ImageEdit, max_renditions: int) -> None:
    """Keeps the old crops that have to stay from taking the room of other renditions and links."""
    unlisted = [each for each in edit.renditions.values() if each.asked_by is AskedBy.LINK]
    kept_for_good = sum(Hidden.FACES in rendition_hides(each) for each in unlisted)
    # Links may have filled the image, which must not stop its crops. So each follower may have one more.
    is_overfull = edit.rendition_count > max_renditions + len(edit.upload.followers)
    if is_overfull or 2 * kept_for_good >= max_renditions:
        raise TooManyRenditions(
            "This image keeps too many crops of earlier focuses for their links. "
            "PUT each rendition that has a `focus_processing` with its `processing`, so that it stops following."
        )


def _name_of_content(edit: ImageEdit) -> str | None:
    """Returns the first name, unless a plain PUT has moved it away and left the image's content as it was."""
    name = edit.first_name
    if name is None or not edit.has_content:
        return None
    is_being_remade = any(each.remake and each.remake.name == name for each in edit.renditions.values())
    return name if is_being_remade or name in edit.names_of(edit.first) else None


def _move(edit: ImageEdit, name: str, rendition: Rendition, steps: str, *, is_content: bool) -> None:
    """Gives the name these steps. Its old picture stays until the new one is made, wherever that is possible."""
    if rendition.next_steps(name) == steps:
        return
    cancel_remake_of(edit, name)
    rendition = edit.renditions[rendition.id]
    if rendition.processing == steps:
        return

    is_alone = edit.names_of(rendition) == [name] and edit.with_processing(steps) is None
    # Any remake of the first name would replace the content too.
    spares_content = edit.is_content(name) and not is_content
    if rendition.failure:
        # Only a retry may queue it, which then has the new point.
        if is_alone:
            edit.set_name(name, steps)
            edit.change(replace(rendition, processing=steps))
    elif rendition.result is None and is_alone:
        edit.set_name(name, steps)
        restart(edit, rendition, steps)
    elif rendition.result and not spares_content and not changes_steps(edit, rendition):
        _remake(edit, name, rendition, steps, rendition.result.size_bytes)
    else:
        _give_other_rendition(edit, name, rendition, steps)


def _remake(edit: ImageEdit, name: str, rendition: Rendition, steps: str, size_bytes: int) -> None:
    is_freed = edit.names_of(rendition) == [name] and may_be_freed(rendition.processing, steps, has_face_models=True)
    reserved_bytes = 0 if is_freed else size_bytes
    edit.more_bytes += reserved_bytes
    remake = Remake(processing=steps, name=name, priority=Priority.NORMAL, reserved_bytes=reserved_bytes)
    edit.queue(replace(rendition, remake=remake))


def _give_other_rendition(edit: ImageEdit, name: str, old: Rendition, steps: str) -> None:
    """Points the name at a rendition with these steps at once, because its own can't take them."""
    twin = edit.with_processing(steps)
    if twin is None:
        size_bytes = old.result.size_bytes if old.result else 0
        edit.more_bytes += size_bytes
        new = Rendition(
            id=uuid7(),
            image_id=old.image_id,
            owner=old.owner,
            filename=old.filename,
            asked_by=AskedBy.NAME,
            processing=steps,
            expected_bytes=size_bytes,
            updated_at=edit.now,
        )
        edit.add_job(new, Priority.NORMAL)
    elif twin.asked_by is AskedBy.LINK:
        edit.change(replace(twin, asked_by=AskedBy.NAME))
    edit.set_name(name, steps)

    decides_status = old.asked_by is AskedBy.UPLOAD and old.result is None
    if not (old.is_first or decides_status or edit.names_of(old)):
        edit.drop(old, may_free=old.result is None)

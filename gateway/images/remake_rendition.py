"""Ask for a remake of a rendition, or free one.

common/domain/images/remake.py decides what that does to the image's renditions.
"""

from collections.abc import Callable, Collection
from datetime import timedelta
from functools import partial
from uuid import UUID

from common.domain.images.focus_followers import focus_steps
from common.domain.images.image import Image, Priority, Upload
from common.domain.images.image_edit import ImageEdit, remove_name
from common.domain.images.page_edits import edit_each_page
from common.domain.images.remake import request_remake, request_repair
from common.domain.images.rendition import AskedBy, Rendition
from common.domain.jobs.job import Job
from common.domain.processings.processing import Processing, parse
from common.domain.steps import Watermark
from common.errors import Archived, FileLost, ImageNotFound, InvalidProcessing, NoSuchRendition, RemakePending
from common.ports import Ports
from common.usecases.announce import announce_images
from common.usecases.fetch_file import is_lost, matches_checksum
from common.usecases.free_results import can_be_made_again
from common.usecases.publish_job import FIRST_DISPATCH, publish
from common.usecases.resume_remakes import has_waiting_remake, resume_remakes
from gateway.images.add_rendition import (
    RenditionPolicy,
    add_named_rendition,
    check_with_marks,
    follower_steps,
    further_rendition,
    publish_content,
)
from gateway.images.check_watermarks import check_marks, keep_marks
from gateway.images.copy_files import is_stored, keep_original
from gateway.images.keep_page import on_own_page
from gateway.images.remake_reservation import reserve
from gateway.images.rendition_naming import remake_content, remake_name


async def remake_rendition(
    ports: Ports,
    upload: Upload,
    name: str,
    steps: Processing | None,
    priority: Priority,
    policy: RenditionPolicy,
    check: Callable[[Image], None] = lambda _: None,
) -> Rendition:
    """Has the named rendition made again, with these steps or its own.

    A name that has no picture just gets the steps.

    `check` sees the locked image, and may refuse by raising.
    Raises RateLimited, RemakePending, ResultNotReady, and what `add_named_rendition` does.
    """
    quota = await ports.quotas.quota_of(upload.owner, policy.max_stored_bytes)
    keeps_steps = steps is None
    if steps is None:
        steps = await _own_steps(ports, upload.id, name)
    else:
        steps = await on_own_page(ports, upload, name, steps)
    requested = further_rendition(upload, steps, policy, priority, AskedBy.NAME)
    if steps.marks:
        await check_with_marks(ports, upload, steps, policy)
        await keep_marks(ports, upload.owner, [steps])
    await keep_original(ports, upload)

    def check_image(image: Image) -> None:
        check(image)
        if keeps_steps and own_steps_in(image, name) != steps:  # they may hide more by now
            raise RemakePending

    def request(edit: ImageEdit) -> None:
        check(edit.image)
        job = requested
        if steps.follows_focus:  # the focus may have changed since the caller read it
            job = further_rendition(edit.upload, steps, policy, priority, AskedBy.NAME)
        queue_remake(edit, name, steps, job, policy, keeps_steps=keeps_steps)

    edit = await edit_image(ports, upload.id, request, quota)
    for job in edit.all_queued:
        await publish(ports, job, policy.stale_after)
    named = edit.named(name)
    if named and (edit.queued or named.remake):
        return named

    # The name has no picture yet.
    rendition = await add_named_rendition(ports, upload, name, steps, priority, policy, remake_name, check_image)
    if edit.is_content(name):
        await publish_content(ports, rendition, name, policy)
    if await is_lost(ports, rendition):
        return await remake_rendition(ports, upload, name, None, priority, policy)
    return rendition


def queue_remake(
    edit: ImageEdit, name: str, steps: Processing, job: Job, policy: RenditionPolicy, *, keeps_steps: bool
) -> None:
    """Queues the name's remake with the `job` of these steps. If the name has to move instead, nothing changes."""
    stays = keeps_steps and edit.upload.followers.get(name) != steps.canonical
    request_remake(edit, name, job, policy.max_renditions, keeps_steps=stays)
    reserve(edit, job.rendition.expected_bytes, policy)
    if edit.queued is None:
        edit.undo()  # if the name has to move, the transaction that moves it cancels its earlier remake
        return
    if not keeps_steps:
        edit.set_follower(name, follower_steps(edit.upload, steps, policy))
    remake_content(edit, name, job.priority)


async def _own_steps(ports: Ports, image_id: UUID, name: str) -> Processing:
    if (image := await ports.images.get(image_id)) is None:
        raise NoSuchRendition
    return own_steps_in(image, name)


def own_steps_in(image: Image, name: str) -> Processing:
    """Returns the steps that a name has or waits for, with `fill:focus` if it follows. Raises NoSuchRendition."""
    if (rendition := image.named().get(name)) is None:
        raise NoSuchRendition
    return parse(focus_steps(image, name, rendition) or rendition.next_steps(name))


async def repair_result(
    ports: Ports, rendition: Rendition, stale_after: timedelta, *, is_request: bool, is_for_link: bool = False
) -> None:
    """Has a lost result made again, whatever the quota.

    `is_request`: somebody waits for it. See `request_repair`.

    Raises ImageNotFound, Unavailable, and FileLost if the original is lost too or a watermark isn't public. A wrong
    store looks like a loss too, so no row changes.
    """
    if (upload := await ports.images.upload(rendition.image_id)) is None:
        raise ImageNotFound
    try:
        await keep_original(ports, upload)
        if not await is_stored(ports, upload):
            raise FileLost
    except Archived as error:
        raise FileLost(error.detail) from error
    await _check_marks_for_repair(ports, rendition)
    edit = await edit_image(
        ports, upload.id, partial(request_repair, lost=rendition, is_request=is_request, is_for_link=is_for_link)
    )
    if edit.queued:
        await publish(ports, edit.queued, stale_after)


async def _check_marks_for_repair(ports: Ports, lost: Rendition) -> None:
    """Raises FileLost if the repair would draw a watermark that isn't public. A link's visitor may read the error."""
    if Watermark.name not in lost.processing:
        return
    try:
        await check_marks(ports, lost.owner, [parse(lost.processing, keeps_unknown=True)])
    except InvalidProcessing as error:
        raise FileLost("The picture's file is lost, and can't be made again without its watermark.") from error


async def free_rendition(
    ports: Ports, upload: Upload, name: str, policy: RenditionPolicy, *, force: bool = False
) -> int:
    """Removes a name, and frees its picture if that can be made again.

    Returns the freed bytes. Raises what `remove_name` does.
    """
    old = await _named(ports, upload.id, name)
    may_free = old and await _is_freeable(ports, upload, old, policy)
    freeable = old.processing if old and may_free else None
    edit = await edit_image(ports, upload.id, partial(remove_name, name=name, freeable=freeable, force=force))
    return sum(result.size_bytes for result in edit.retired)


async def free_pages(
    ports: Ports, image_id: UUID, pages: Collection[str], policy: RenditionPolicy, *, force: bool = False
) -> dict[str, int]:
    """Does what `free_rendition` does for many pages, in one transaction. Returns the freed bytes of each."""
    image = await ports.images.get(image_id)
    if image is None:
        raise ImageNotFound
    named = image.named()
    has_models = bool(policy.has_face_models and policy.has_face_models())
    freeable = {}
    if await matches_checksum(ports, image):
        for page in pages:
            old = named.get(page)
            if old and await can_be_made_again(ports, image, old, None, policy, has_face_models=has_models):
                freeable[page] = old.processing

    def remove(part: ImageEdit, page: str) -> None:
        remove_name(part, page, freeable.get(page), force=force)

    edit = await edit_image(ports, image_id, partial(edit_each_page, pages=pages, decide=remove))
    retired = set(edit.retired)
    results = {page: named[page].result for page in freeable}
    return {page: result.size_bytes for page, result in results.items() if result and result in retired}


async def _is_freeable(ports: Ports, upload: Upload, old: Rendition, policy: RenditionPolicy) -> bool:
    """Whether a picture may be freed when its last name is removed.

    Raises what `matches_checksum` does.
    """
    has_models = bool(policy.has_face_models and policy.has_face_models())
    return (
        not old.is_first
        and await can_be_made_again(ports, upload, old, None, policy, has_face_models=has_models)
        and await matches_checksum(ports, upload)
    )


async def _named(ports: Ports, image_id: UUID, name: str) -> Rendition | None:
    """Reads the rows, because a cached image may have the steps from before the last remake."""
    image = await ports.images.get(image_id)
    return image.named().get(name) if image else None


async def edit_image(
    ports: Ports, image_id: UUID, decide: Callable[[ImageEdit], None], quota: int | None = None
) -> ImageEdit:
    """Stores what `decide` does to the image, and announces it. Raises ImageNotFound."""
    if (edit := await ports.remakes.edit(image_id, decide, FIRST_DISPATCH, quota)) is None:
        raise ImageNotFound
    if edit.has_changed:
        await announce_images(ports, [edit.image])
        if has_waiting_remake(edit.image):
            await resume_remakes(ports, image_id)
    return edit

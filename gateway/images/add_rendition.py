"""Make further pictures from an upload that is stored already, or was sent just now."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import lru_cache, partial
from typing import TYPE_CHECKING
from uuid import UUID

from common.domain.ids import uuid7
from common.domain.images.focus_followers import as_follower, steps_for
from common.domain.images.image import Image, Original, Priority, Upload
from common.domain.images.page_names import DEFAULT_MAX_PAGES
from common.domain.images.rendition import AskedBy, ImageStatus, Rendition
from common.domain.jobs.job import Job, JobState, new_job
from common.domain.processings.cost import MarkSizes, check_cost, result_bytes
from common.domain.processings.largest_animation import Animation, largest_animation, names_exact_size
from common.domain.processings.largest_still import largest_still
from common.domain.processings.processing import Processing, check_one_picture, parse
from common.domain.processings.shape import Shape
from common.domain.processings.size_limits import check_size
from common.domain.steps import Watermark
from common.domain.visibility.viewers import Viewed
from common.errors import ImageNotFound, ImageTrashed, InvalidProcessing, TooManyRenditions
from common.formats import Format, Limits, Size
from common.ports import Ports
from common.ports.renderer import INSTALL_MODELS
from common.usecases.announce import announce, announce_images, notify
from common.usecases.fetch_file import matches_checksum
from common.usecases.free_results import has_whole_marks
from common.usecases.publish_job import FIRST_DISPATCH, publish
from common.usecases.resume_remakes import has_waiting_remake, resume_remakes
from gateway.images.check_watermarks import check_marks, keep_marks, sizes_of
from gateway.images.copy_files import keep_original
from gateway.images.rendition_naming import Naming, NamingRule, move_name
from gateway.images.rendition_room import RoomRequest, make_room, pictures_to_free

if TYPE_CHECKING:
    from common.adapters.sql.images.pictures.renditions import GiveName


@dataclass(frozen=True, slots=True, kw_only=True)
class RenditionPolicy:
    """The operator's rules for renditions.

    `max_renditions`: how many renditions an image may have, besides its `max_pages` pages.

    `max_stored_bytes`: how much its owner may have stored, unless it has its own quota; None for no limit.
    `auto_jxl`: `format:auto` may choose JPEG XL. `keeps_credit`: variants keep their authors and copyright.
    `has_face_models`: says whether the worker has them. None if workers run elsewhere, where only they know.
    `missing_formats`: those whose extra the worker lacks. Empty if workers run elsewhere.
    `private_uploads`: a new upload is private unless it says otherwise.
    """

    limits: Limits
    render_seconds: float
    max_renditions: int
    max_stored_bytes: int | None
    stale_after: timedelta
    max_pages: int = DEFAULT_MAX_PAGES
    has_face_models: Callable[[], bool] | None = None
    missing_formats: frozenset[Format] = frozenset()
    auto_jxl: bool = False
    keeps_credit: bool = False
    private_uploads: bool = False


def check_models(steps: Processing, policy: RenditionPolicy) -> None:
    """Checks that the face models are there if they are needed.

    Raises InvalidProcessing if a rendition would have to wait for models that are known to be missing.
    """
    if policy.has_face_models and steps.needs_faces and not policy.has_face_models():
        name, instead = ("redact:faces", "name an area") if steps.hides_faces else ("fill:face", "use fill:auto")
        raise InvalidProcessing(
            f"{name} needs models that this server lacks. Run `{INSTALL_MODELS}` on it, or {instead}.",
            code="missing-face-models",
        )


def expected_bytes(
    steps: Processing,
    kind: Format,
    size: tuple[int, int],
    frames: int,
    policy: RenditionPolicy,
    marks: MarkSizes | None = None,
    *,
    pages: int | None = None,
) -> int:
    """Returns how large the result may become, for an upload of that format, size, and number of frames or pages.

    Raises InvalidProcessing if the processing isn't possible, is over a limit, or takes too long.
    """
    steps.check_page(kind, pages)
    return _checked_bytes(steps, kind, size, max(1, frames), policy, tuple(marks.items()) if marks else ())


# Most pictures have one of a few processings and sizes.
@lru_cache(maxsize=512)
def _checked_bytes(
    steps: Processing,
    kind: Format,
    size: Size,
    frames: int,
    policy: RenditionPolicy,
    marks: tuple[tuple[UUID, Size], ...],
) -> int:
    if (steps.page or 1) == 1:  # only a worker learns the size of a later page
        try:
            check_size(steps, kind, size, frames, policy.limits)
            check_cost(steps, kind, size, frames, policy.render_seconds, dict(marks))
        except InvalidProcessing as error:
            original = Animation(kind, size, frames, policy.limits, policy.render_seconds)
            error.detail += _advice_on_largest(steps, original)
            raise
    return min(result_bytes(steps, kind, size, frames), policy.limits.result_bytes)


def _advice_on_largest(steps: Processing, original: Animation) -> str:
    """Returns a sentence that names the largest result of a refused animation, or nothing if there is none."""
    largest = largest_animation(steps, original)
    if largest == steps:
        return ""
    width, height = largest.size_after(original.size)
    fewer_frames = f", with frame:every:{largest.frame_stride}" if largest.frame_stride != steps.frame_stride else ""
    return f" The largest that can be made is {width} × {height}{fewer_frames}."


def largest_within_limits(steps: Processing, shape: Shape, policy: RenditionPolicy) -> Processing:
    """Returns the steps, or if they exceed the limits, the steps for the largest result that doesn't."""
    kind, size, frames, size_bytes = shape
    if frames <= 1:
        return largest_still(steps, kind, size, policy.limits)
    return largest_animation(steps, Animation(kind, size, frames, policy.limits, policy.render_seconds, size_bytes))


def shrink_unless_exact(steps: Processing, upload: Original, policy: RenditionPolicy) -> Processing:
    """Does what `largest_within_limits` does, but leaves steps alone that name an exact size."""
    return steps if names_exact_size(steps) else largest_within_limits(steps, Shape.of(upload), policy)


def expected_bytes_of(
    upload: Original, steps: Processing, policy: RenditionPolicy, marks: MarkSizes | None = None
) -> int:
    """Does what `expected_bytes` does, for an image."""
    size = upload.width, upload.height
    return expected_bytes(steps, Format(upload.content_type), size, upload.frames, policy, marks, pages=upload.pages)


async def check_with_marks(ports: Ports, upload: Original, steps: Processing, policy: RenditionPolicy) -> None:
    """Checks that the processing can be done with its watermarks.

    Raises InvalidProcessing if the upload's owner lacks one of the marks, or if the processing takes too long with
    them.
    """
    steps = shrink_unless_exact(steps, upload, policy)
    expected_bytes_of(upload, steps, policy, sizes_of(await check_marks(ports, upload.owner, [steps])))


def further_rendition(
    upload: Upload | Viewed, steps: Processing, policy: RenditionPolicy, priority: Priority, asked_by: AskedBy
) -> Job:
    """Returns the new job of a further rendition.

    Raises InvalidProcessing.
    """
    check_one_picture(steps)
    check_models(steps, policy)
    steps = steps_for(upload, shrink_unless_exact(steps, upload, policy))
    now = datetime.now(UTC)
    rendition = Rendition(
        id=uuid7(),
        image_id=upload.id,
        owner=upload.owner,
        filename=upload.filename,
        asked_by=asked_by,
        processing=steps.canonical,
        updated_at=now,
        expected_bytes=expected_bytes_of(upload, steps, policy),
    )
    return new_job(upload, rendition, priority, now)


def follower_steps(upload: Upload, steps: Processing, policy: RenditionPolicy) -> str | None:
    """Returns the steps that a name remembers if they have `fill:focus`, as small as its rendition's."""
    return as_follower(shrink_unless_exact(steps, upload, policy)) if steps.follows_focus else None


async def add_named_rendition(
    ports: Ports,
    upload: Upload,
    name: str,
    steps: Processing,
    priority: Priority,
    policy: RenditionPolicy,
    rule: NamingRule = move_name,
    check: Callable[[Image], None] = lambda _: None,
) -> Rendition:
    """Does what `add_rendition` does, after making a source's copy durable.

    `rule` and `check` are explained in gateway/images/rendition_naming.py. This also raises what they do.
    """
    if upload.is_trashed:
        raise ImageTrashed
    requested = further_rendition(upload, steps, policy, priority, AskedBy.NAME)
    await keep_original(ports, upload)
    naming = Naming(
        name=name,
        priority=priority,
        max_renditions=policy.max_renditions,
        max_pages=policy.max_pages,
        focus_steps=follower_steps(upload, steps, policy),
        check=check,
    )
    return await add_rendition(ports, requested, name, policy, give=partial(rule, naming))


async def publish_content(ports: Ports, named: Rendition, name: str, policy: RenditionPolicy) -> Rendition | None:
    """Sends the message of the first rendition's job, if `add_named_rendition` has queued that for the name.

    Returns the first rendition while it is being remade to follow the name.
    """
    job = await ports.images.job(named.image_id)
    if job is None:
        return None
    first = job.rendition
    is_following = first.awaits_new_steps and first.is_remaking(name)
    if job.state is JobState.OFFERED and (is_following or named.is_first):
        await publish(ports, job, policy.stale_after)
    return first if is_following else None


async def add_rendition(
    ports: Ports,
    requested: Job,
    name: str | None,
    policy: RenditionPolicy,
    slot: AbstractAsyncContextManager[None] | None = None,
    *,
    give: GiveName | None = None,
) -> Rendition:
    """Makes a further rendition of a stored upload, and returns it.

    `name`: from now on, it means this rendition. `give` moves it, as for `RenditionStore.add_rendition`.

    Nothing is made twice: if the upload has a rendition with the same processing, this returns that one. If it has
    failed, and is asked for by name, it is tried again.
    On a full image, the oldest picture that only links use gives way.
    It holds the `slot` while it writes, but not while it waits for the broker.
    Raises ImageNotFound if the upload is gone or trashed, TooManyRenditions, QuotaExceeded, RemakePending, and
    Unavailable.
    Raises InvalidProcessing if one of its marks is missing or too large, unless the picture is made already.
    """
    processing = requested.rendition.processing
    before = None if name is None else await ports.renditions.rendition(requested.image_id, processing)
    async with slot or nullcontext():
        if Watermark.name in processing:
            if before is None or before.result is None:
                await check_with_marks(ports, requested.original, parse(processing), policy)
            await keep_marks(ports, requested.owner, [parse(processing)])
        job = await _store_job(ports, requested, name, policy, give)
    if job is None:
        raise ImageNotFound
    is_retried = (
        before is not None and before.status is ImageStatus.FAILED and job.rendition.status is ImageStatus.QUEUED
    )
    is_taken_over = name is not None and job.rendition.asked_by is AskedBy.LINK
    if is_taken_over:
        job = replace(job, rendition=replace(job.rendition, asked_by=AskedBy.NAME))
    # A link's picture may have shared the message of other links.
    if job.id == requested.id or is_retried or (is_taken_over and not job.rendition.attempts):
        await publish(ports, job, policy.stale_after)
    if name is not None:
        await _announce_name(ports, job)
    return job.rendition


async def _announce_name(ports: Ports, job: Job) -> None:
    image = await announce(ports, job, is_outdated=True)  # the job doesn't know the new name
    if not job.has_outcome:  # gateways remember what a path must hide, and the name may have changed that
        await notify(ports, job.image_id)
    if image and has_waiting_remake(image):
        await resume_remakes(ports, image.id)


async def _store_job(
    ports: Ports, requested: Job, name: str | None, policy: RenditionPolicy, give: GiveName | None
) -> Job | None:
    """Does what `RenditionStore.add_rendition` does, and makes room if the image is full."""
    quota = await ports.quotas.quota_of(requested.owner, policy.max_stored_bytes)
    request = None
    # A further round means that another request has taken the room, so the requests as a whole always get on.
    while True:
        with suppress(TooManyRenditions):
            return await ports.renditions.add_rendition(
                requested, name, FIRST_DISPATCH, policy.max_renditions, quota, give=give
            )
        request = request or await _room_request(ports, requested, name, policy)
        edit = await ports.remakes.edit(requested.image_id, partial(make_room, request=request), quota=quota)
        if edit and edit.has_changed:
            await announce_images(ports, [edit.image])


async def _room_request(ports: Ports, requested: Job, name: str | None, policy: RenditionPolicy) -> RoomRequest:
    """Raises TooManyRenditions if even whole files wouldn't help, so that such a visit doesn't read the original."""
    request = RoomRequest(
        rendition=requested.rendition,
        name=name,
        max_renditions=policy.max_renditions,
        current_limits=policy,
        has_face_models=bool(policy.has_face_models and policy.has_face_models()),
        has_intact_files=True,
    )
    await ports.remakes.edit(requested.image_id, partial(pictures_to_free, request=request))
    are_whole = await matches_checksum(ports, requested.original) and await has_whole_marks(ports, requested.rendition)
    return replace(request, has_intact_files=are_whole)

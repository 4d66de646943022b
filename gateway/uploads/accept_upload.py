"""Check a picture and store it.

Every way in which a picture arrives ends here.
"""

from collections.abc import AsyncIterable, Iterable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from uuid import UUID

from common.domain.ids import uuid7
from common.domain.images.all_pages import expand_pages
from common.domain.images.embedded import NOTHING_EMBEDDED
from common.domain.images.filenames import safe_name
from common.domain.images.image import DEFAULT_NAME, Image, Upload
from common.domain.images.key_state import holding
from common.domain.images.rendition import Measured
from common.domain.images.upload_options import UploadOptions
from common.domain.jobs.job import Lane
from common.domain.processings.cost import MarkSizes
from common.domain.processings.focus import at_focus
from common.domain.processings.largest_animation import Animation, largest_animation, names_exact_size
from common.domain.processings.processing import Processing, parse
from common.domain.steps import Resize
from common.domain.visibility.missed_areas import check_areas, check_page_areas, later_page_with_areas
from common.errors import InvalidProcessing, UnsupportedMedia, too_large
from common.formats import Format
from common.formats.check_upload import inspect, inspect_quickly, measured_format
from common.formats.header import Header
from common.formats.metadata_blocks import can_have_metadata
from common.formats.unsupported import allowing, missing_extra
from common.observability.telemetry import UPLOAD_BYTES, UPLOADS, log
from common.observability.tracing import traceparent
from common.ports import Ports
from common.ports.work_limits import ReceivedFile, Spool, WorkLimits
from gateway.images.add_rendition import RenditionPolicy, check_models, expected_bytes
from gateway.images.check_watermarks import check_marks, keep_marks, sizes_of
from gateway.uploads.keep_size import with_kept_size
from gateway.uploads.measure_file import measure_file
from gateway.uploads.store_upload import AcceptedUpload, store_upload
from gateway.uploads.upload_request import UploadRequest

# Checking this many processing steps takes about a millisecond, which the event loop can spare.
QUICK_PROCESSING_STEPS = 40


@dataclass(frozen=True, slots=True, kw_only=True)
class UploadPolicy:
    """The operator's limits on uploads.

    Attributes:
        max_form_bytes: The largest picture in a form that comes with a token.
        max_file_bytes: The largest picture that comes any other way.
    """

    renditions: RenditionPolicy
    max_file_bytes: int
    max_form_bytes: int


@dataclass(frozen=True, slots=True)
class _NeedsWorker:
    """The finding that a file has a format which only a worker may parse."""

    kind: Format


async def accept_upload(
    ports: Ports, limits: WorkLimits, policy: UploadPolicy, request: UploadRequest
) -> AcceptedUpload:
    """Checks a picture, stores it, and queues its renditions.

    Raises what `check_upload` and `store_upload` do.
    """
    image = await check_upload(ports, limits, policy.renditions, request)
    await keep_marks(ports, request.owner, request.options.renditions.values())
    accepted = await store_upload(ports, limits, policy.renditions, request, image)
    count_accepted(accepted.image)
    return accepted


async def check_upload(ports: Ports, limits: WorkLimits, rules: RenditionPolicy, request: UploadRequest) -> Image:
    """Checks the file and its renditions, and returns the image, which isn't stored yet.

    Raises:
        UnsupportedMedia: The file is damaged, or its format isn't allowed.
        TooLarge: The picture is beyond the limits.
        InvalidParameter: The picture is smaller than its ticket allows, or can't have the `original_size`.
        InvalidProcessing: A rendition is impossible or too costly.
        TooManyRenditions: `page:all` would make too many pages.
        Unavailable: A service that the checks need is down or busy.
    """
    renditions = request.options.renditions.values()
    watermark_sizes = sizes_of(await check_marks(ports, request.owner, renditions))
    image_id = uuid7()
    content = request.file.content

    def check_header(header: Header, measured: Measured | None = None) -> Image:
        return _checked_image(image_id, request, rules, watermark_sizes, header, measured)

    def has_one_size(header: Header) -> bool:
        return not (header.pixel_sizes or request.options.original_size)

    def check_unless_more_needed() -> Image | Header | _NeedsWorker:
        kind = measured_format(content)
        if kind:
            return _NeedsWorker(kind)
        header = inspect(content, rules.limits)
        return check_header(header) if has_one_size(header) else header

    # On the event loop: most uploads are so quick to check that they need no thread.
    step_count = sum(len(processing.steps) for processing in renditions)
    is_quick = step_count <= QUICK_PROCESSING_STEPS and not any(processing.all_pages for processing in renditions)
    if is_quick and isinstance(content, bytes):
        header = inspect_quickly(content, rules.limits)
        if header and has_one_size(header):
            return check_header(header)

    # In a thread: any other file that the gateway may parse itself.
    allowed = [kind for kind in request.options.allowed_formats if kind not in rules.missing_formats]
    with allowing(allowed):  # A refusal lists these formats.
        outcome = await limits.in_thread(request.payer, check_unless_more_needed)
    if isinstance(outcome, Image):
        return outcome
    if isinstance(outcome, Header):
        sized_header = await with_kept_size(ports, limits, request, outcome)
        return await limits.in_thread(request.payer, lambda: check_header(sized_header))

    # With a worker: it measures the file, and a thread checks the renditions against the result.
    measured = await _measure_on_worker(ports, limits, request, image_id, outcome.kind)
    size = measured.width, measured.height
    measured_header = Header(kind=outcome.kind, size=size, has_metadata=can_have_metadata(outcome.kind))
    measured_header = await with_kept_size(ports, limits, request, measured_header)
    image = await limits.in_thread(request.payer, lambda: check_header(measured_header, measured))
    await _check_areas_of_later_pages(ports, limits, request, outcome.kind)
    return image


async def _check_areas_of_later_pages(ports: Ports, limits: WorkLimits, request: UploadRequest, kind: Format) -> None:
    """Has a worker measure each page that a rendition names and hides an area on."""
    for name, processing in request.options.renditions.items():
        page = later_page_with_areas(processing)
        if page and name in request.options.sent_names:
            measured = await measure_file(ports, limits, request.file.content, request.payer, Lane(request.owner), page)
            check_page_areas(processing, kind, (measured.width, measured.height))


async def _measure_on_worker(
    ports: Ports, limits: WorkLimits, request: UploadRequest, image_id: UUID, kind: Format
) -> Measured:
    if request.measure:
        return await request.measure(image_id, kind)
    return await measure_file(ports, limits, request.file.content, request.payer, Lane(request.owner))


def count_accepted(image: Image) -> None:
    """Adds an accepted upload to the metrics and the log."""
    UPLOADS.labels(image.content_type).inc()
    UPLOAD_BYTES.inc(image.size_bytes)
    log.info("upload accepted", image_id=str(image.id), content_type=image.content_type, size_bytes=image.size_bytes)


def check_format_allowed(options: UploadOptions, kind: Format) -> None:
    """Checks that the upload's options allow this format.

    Raises UnsupportedMedia if a ticket lacks the format's opt-in.
    """
    if not kind.is_taken(options.opt_ins):
        raise UnsupportedMedia(
            f"This ticket takes no {kind.noun}. Send a PNG or JPEG, "
            f'or ask for a ticket that is issued with "{kind.traits.opt_in}": true.'
        )


def _checked_image(
    image_id: UUID,
    request: UploadRequest,
    rules: RenditionPolicy,
    watermark_sizes: MarkSizes,
    header: Header,
    measured: Measured | None,
) -> Image:
    """Checks that the renditions can be made of a picture with this header, and returns the new image."""
    file = request.file
    options = request.options
    renditions = options.renditions
    size = header.upright_size
    pages = measured.pages if measured else header.pages

    check_format_allowed(options, header.kind)
    if header.kind in rules.missing_formats:
        raise UnsupportedMedia(missing_extra(header.kind))
    options.check_large_enough(*size)
    for processing in renditions.values():
        check_models(processing, rules)

    renditions = expand_pages(renditions, pages, rules.max_pages)
    asked_names = {name: name if name in options.renditions else name.rpartition("-")[0] for name in renditions}

    animation = Animation(header.kind, size, header.frames, rules.limits, rules.render_seconds, file.size_bytes)
    renditions = {
        name: _possible_animation(processing, animation, is_default=options.is_default)
        for name, processing in renditions.items()
    }

    followers = {name: each.canonical for name, each in renditions.items() if each.follows_focus}
    renditions = {name: at_focus(each, options.labels.focus, header.kind, size) for name, each in renditions.items()}

    def checked_sizes(processings: Iterable[Processing]) -> dict[str, int]:
        # Two names for the same processing share a rendition.
        return {
            each.canonical: expected_bytes(each, header.kind, size, header.frames, rules, watermark_sizes, pages=pages)
            for each in processings
        }

    try:
        expected_sizes = checked_sizes(renditions.values())
    except InvalidProcessing:
        if not options.is_default:
            raise
        # The client didn't choose these steps, so a picture that they can't enlarge within the limits keeps its size.
        expected_sizes = checked_sizes(map(_without_enlarging, renditions.values()))
        followers = {name: _without_enlarging(parse(text)).canonical for name, text in followers.items()}
    for name, processing in renditions.items():
        if asked_names[name] in options.sent_names:
            _check_areas(processing, header)

    # An image whose only rendition is the default one stores no names: the default name is implied.
    has_only_default = list(renditions) == [DEFAULT_NAME]
    names = {} if has_only_default else {name: processing.canonical for name, processing in renditions.items()}

    upload = Upload(
        id=image_id,
        owner=request.owner,
        filename=safe_name(file.filename, header.kind),
        content_type=header.kind.value,
        size_bytes=file.size_bytes,
        sha256=file.sha256,
        width=size[0],
        height=size[1],
        frames=header.frames,
        pages=pages,
        duration=measured.duration if measured else None,
        request_id=request.request_id,
        traceparent=traceparent(),
        names=names,
        followers=followers,
        key_state=holding(options.key),
        copy=options.copy,
        embedded=None if header.has_metadata else NOTHING_EMBEDDED,
        **options.labels.stated_labels(),
    )
    return Image.new(upload, expected_sizes, options.priority, datetime.now(UTC))


def _check_areas(processing: Processing, header: Header) -> None:
    """Checks the areas on the first page, or on a later one if the header has its size."""
    check_areas(processing, header.kind, header.upright_size)
    page = later_page_with_areas(processing)
    if page and header.page_sizes and all(header.page_sizes[page - 1]):
        check_page_areas(processing, header.kind, header.page_sizes[page - 1])


def _possible_animation(processing: Processing, original: Animation, *, is_default: bool) -> Processing:
    """Makes an animation smaller if it is beyond the limits, unless the client has named its exact size."""
    if original.frames == 1 or (names_exact_size(processing) and not is_default):
        return processing
    if is_default and not original.allows(processing):
        processing = _without_enlarging(processing)
    return largest_animation(processing, original)


def _without_enlarging(processing: Processing) -> Processing:
    steps = tuple(replace(step, down=True) if isinstance(step, Resize) else step for step in processing.steps)
    return replace(processing, steps=steps)


async def receive_file(
    spool: Spool, chunks: AsyncIterable[bytes], filename: str | None, max_bytes: int
) -> ReceivedFile:
    """Streams a picture that comes without a form into the spool.

    Raises TooLarge, and Unavailable if the disk is full.
    """
    async for chunk in chunks:
        if spool.size_bytes + len(chunk) > max_bytes:
            raise too_large("image", max_bytes)
        spool.write(chunk)
        await spool.drain()
    return ReceivedFile(spool=spool, filename=filename, size_bytes=spool.size_bytes, sha256=await spool.finish())

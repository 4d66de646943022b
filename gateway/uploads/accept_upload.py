"""Check a picture and store it.

Every way in which a picture arrives ends here.
"""

from collections.abc import AsyncIterable, Awaitable, Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from uuid import UUID

from common.domain.cost import MarkSizes
from common.domain.filenames import safe_name
from common.domain.ids import uuid7
from common.domain.image import DEFAULT_NAME, Image, Upload
from common.domain.job import Account
from common.domain.principal import Actor
from common.domain.rendition import Measured
from common.domain.sentinels import replace_request
from common.domain.upload_options import UploadOptions
from common.errors import UnsupportedMedia, too_large
from common.formats import Format
from common.formats.check_upload import inspect, inspect_quickly, measured_format
from common.formats.header import Header
from common.formats.unsupported import allowing
from common.observability.telemetry import UPLOAD_BYTES, UPLOADS, log
from common.observability.tracing import traceparent
from common.ports import Ports
from common.ports.work_limits import ReceivedFile, Spool, WorkLimits
from gateway.images.add_rendition import RenditionPolicy, check_models, expected_bytes
from gateway.images.check_watermarks import check_marks, keep_marks, sizes_of
from gateway.uploads.measure_file import Measure, measure_file
from gateway.uploads.store_upload import store_upload

# Checking this many steps of all renditions takes about a millisecond. More are checked in a thread.
QUICK_PROCESSING_STEPS = 40


@dataclass(frozen=True, slots=True, kw_only=True)
class UploadPolicy:
    """The operator's limits on uploads.

    `max_file_bytes` limits every picture, except one in a form with a token, which `max_form_bytes` limits.
    """

    renditions: RenditionPolicy
    max_file_bytes: int
    max_form_bytes: int


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredFile:
    """A file that is in the raw bucket already.

    `content`: as much of it as the checks need, in memory or in a file.
    """

    key: str
    content: bytes | Path
    filename: str | None
    size_bytes: int
    sha256: str


@dataclass(slots=True, kw_only=True)
class UploadRequest:
    """A picture that is to become an image of `owner`.

    `store_upload` explains `idempotency_key` and `ticket_id`.

    `sender`: whose slots the work takes, if not the owner's.
    `measure`: for a format that is measured in the sandbox, if the owner doesn't pay for that, or it may lack its
    opt-in.
    """

    owner: str
    file: ReceivedFile | StoredFile
    options: UploadOptions
    request_id: str
    idempotency_key: str | None = None
    ticket_id: UUID | None = None
    sender: str | None = None
    measure: Measure | None = None


async def accept_upload(
    ports: Ports,
    limits: WorkLimits,
    policy: UploadPolicy,
    request: UploadRequest,
    *,
    actor: Actor | None,
    on_new: Callable[[], Awaitable[None]] | None = None,
) -> Image:
    """Checks the picture against the limits and the options, and stores it.

    `store_upload` explains `actor`.
    `on_new` is called if the image is stored, and isn't an earlier one that the upload repeats.

    Raises UnsupportedMedia, TooLarge, InvalidProcessing, and what `store_upload` does.
    """
    rules = policy.renditions
    owner = request.owner
    file = request.file
    options = request.options
    new = await check_upload(ports, limits, rules, request)
    await keep_marks(ports, owner, options.renditions.values())
    new_slot = partial(limits.transfers.slot, request.sender or owner)
    source = file.key if isinstance(file, StoredFile) else file.content
    store = partial(store_upload, actor=actor, is_default=options.is_default, working=limits.uploads.working)
    image = await store(
        ports,
        new,
        source,
        rules.stale_after,
        request.idempotency_key,
        rules.max_stored_bytes,
        new_slot,
        request.ticket_id,
    )
    if on_new and image.id == new.id:
        await on_new()
    count_accepted(image)
    return image


async def check_upload(ports: Ports, limits: WorkLimits, rules: RenditionPolicy, request: UploadRequest) -> Image:
    """Returns the new image, which isn't stored yet.

    Raises UnsupportedMedia, TooLarge, InvalidProcessing and Unavailable.
    """
    owner = request.owner
    options = request.options
    measure = request.measure
    sender = request.sender or owner
    marks = sizes_of(await check_marks(ports, owner, options.renditions.values()))
    image_id = uuid7()
    content = request.file.content
    check = partial(_checked_image, image_id, request, rules, marks)
    is_short = sum(len(each.steps) for each in options.renditions.values()) <= QUICK_PROCESSING_STEPS
    if is_short and isinstance(content, bytes) and (header := inspect_quickly(content, rules.limits)):
        return check(header)
    with allowing(options.allowed_formats):
        checked = await limits.in_thread(
            sender, lambda: measured_format(content) or check(inspect(content, rules.limits))
        )
    if isinstance(checked, Image):
        return checked
    found = await (
        measure(image_id, checked) if measure else measure_file(ports, limits, content, sender, Account(owner))
    )
    return await limits.in_thread(sender, partial(check, Header(kind=checked, size=(found.width, found.height)), found))


def count_accepted(image: Image) -> None:
    UPLOADS.labels(image.content_type).inc()
    UPLOAD_BYTES.inc(image.size_bytes)
    log.info("upload accepted", image_id=str(image.id), content_type=image.content_type, size_bytes=image.size_bytes)


def check_taken(options: UploadOptions, kind: Format) -> None:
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
    policy: RenditionPolicy,
    marks: MarkSizes,
    header: Header,
    measured: Measured | None = None,
) -> Image:
    file = request.file
    options = request.options
    check_taken(options, header.kind)
    size = header.upright_size
    names = options.renditions
    pages = measured.pages if measured else None
    for steps in names.values():
        check_models(steps, policy)
    # Two names for the same processing share a rendition.
    expected = {
        steps.canonical: expected_bytes(steps, header.kind, size, header.frames, policy, marks, pages=pages)
        for steps in names.values()
    }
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
        names={} if list(names) == [DEFAULT_NAME] else {name: steps.canonical for name, steps in names.items()},
        tags=options.tags,
        metadata=options.metadata,
        key=options.key,
        copy=options.copy,
        # The store finds out which image it replaces.
        replaces=replace_request(image_id) if options.replace else None,
    )
    return Image.new(upload, expected, options.priority, datetime.now(UTC))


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

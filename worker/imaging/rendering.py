"""Renders a picture: one file in, one file out.

Runs in a render process, under its limits (see worker/pool/render_process.py).

The output has exactly the size that the processing computes. Its only metadata are the authors and copyright, and the
colour profile, if those are asked for. It has the processing's format, unless `Optimizations` allow another.
An animation's frames pass through one by one, so memory depends on their size, and hardly on their number.
"""

import io
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import islice, repeat

from PIL import Image

from common.domain.images.embedded import Embedded
from common.domain.images.rendition import FailureCode, Rendered
from common.domain.processings import processing
from common.domain.processings.encoder_effort import Effort
from common.domain.processings.processing import Processing
from common.domain.processings.render_options import DEFAULT_OPTIONS, RenderOptions
from common.domain.processings.resolution import Resolution, result_resolution
from common.domain.processings.size_limits import check_size
from common.domain.sources.optimizations import Optimizations
from common.errors import PictureRefused, readable_size
from common.formats import Format, Limits, Size
from common.formats.check_upload import recognize
from common.formats.header import Header
from worker.imaging.content_crops import with_cuts
from worker.imaging.decoding import damage_is_refused
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import colour_below
from worker.imaging.encoding.fewer_frames import thin_out
from worker.imaging.found_faces import with_faces_found
from worker.imaging.gamut import resolve_gamut, with_colours_in_p3
from worker.imaging.lighter import Still, lightest, needs_png
from worker.imaging.metadata.credit import Credit
from worker.imaging.metadata.reading import Metadata
from worker.imaging.opening import parse_for, read_source
from worker.imaging.output import Output
from worker.imaging.placeholder import placeholder_of
from worker.imaging.resolution import resolve_dpi
from worker.imaging.shared_decode import decode_or_share
from worker.imaging.svg.cleaning import cleaned
from worker.imaging.text.drawing import with_texts_kept
from worker.imaging.watermark_files import with_marks
from worker.pool.files import Files
from worker.pool.known_heads import KnownHeads

_FOR_PLACEHOLDER = processing.parse("resize:100x100")


@dataclass(frozen=True, slots=True)
class _Source:
    """The file to render, which can be decoded more than once."""

    files: Files
    data: bytes
    limits: Limits
    is_quick: bool

    def decode(self, requested: Processing) -> tuple[Header, Iterator[Frame]]:
        header, frames = decode_or_share(self.files, self.data, requested, limits=self.limits, is_quick=self.is_quick)
        if requested.frame_stride > 1 and requested.output_frames(header.kind, header.frames) > 1:
            frames = thin_out(frames, header.frames, requested.frame_stride)
        return header, frames

    def decode_again(self, requested: Processing, frame_count: int) -> Iterator[Frame]:
        """Yields the frames from the start. Decodes nothing until the first is asked for."""
        yield from islice(self.decode(requested)[1], frame_count)


@dataclass(frozen=True, slots=True)
class _Plan:
    """What is decided about the result before a frame is processed.

    Attributes:
        for_decoder: The processing with which the source is decoded again.
        for_frames: The processing that each frame goes through. Its trims and automatic crops are fixed, and its
            colours are in the result's gamut.
        background: The colour under transparent parts, in sRGB, as it was requested.
    """

    kind: Format
    size: Size
    frame_count: int
    background: str | None
    resolution: Resolution | None
    for_decoder: Processing
    for_frames: Processing


def render(files: Files, processing_text: str, limits: Limits, options: RenderOptions = DEFAULT_OPTIONS) -> Rendered:
    """Renders the source as the canonical `processing_text` says, and writes the result to the target.

    Raises PictureRefused, or MemoryError if the process needs more memory than its limit.
    """
    as_written = parse_for(processing_text, options)
    requested = as_written
    is_quick = options.is_quick and requested.effort is not Effort.HIGH
    source = _read_source(files, requested.page, limits, is_quick=is_quick)

    with damage_is_refused():
        requested = resolve_gamut(requested, source.data, limits)
        requested = resolve_dpi(requested, source.data, limits)
        if is_quick:
            known_heads = files.last.heads if files.last else KnownHeads()
            requested = with_faces_found(requested, source.data, limits, known_heads)
        header, frames = source.decode(requested)
        requested = with_marks(requested.applied_to(header.kind), header.upright_size, files.marks, limits)

    needs_metadata = options.keeps_credit or options.reads_embedded
    metadata = Metadata.read(source.data, header.kind) if needs_metadata else Metadata([])
    if requested.output_format(header.kind).traits.is_cleaned:
        rendered = _write_cleaned_svg(source, frames, header.size)
    else:
        plan = _plan_result(source, header, requested, as_written)
        credit = metadata.credit() if options.keeps_credit else Credit()
        rendered = _write_pixels(source, header, frames, plan, options.optimizations, credit)
    if not options.reads_embedded:
        return rendered
    return replace(rendered, embedded=metadata.embedded(with_position=options.reads_position))


def read_embedded(files: Files, _processing_text: str, _limits: Limits, options: RenderOptions) -> Embedded:
    """A RenderFunction that only reads what the source says about itself."""
    data = files.read_source()
    kind = recognize(data)
    return Metadata.read(data, kind).embedded(with_position=options.reads_position) if kind else Embedded()


def _read_source(files: Files, page: int | None, limits: Limits, *, is_quick: bool) -> _Source:
    """Reads the source, and frees the pixels that this process may still keep of another file."""
    data = read_source(files, page)
    if files.last:
        files.last.forget_unless(data)
    return _Source(files, data, limits, is_quick)


def _plan_result(source: _Source, header: Header, requested: Processing, as_written: Processing) -> _Plan:
    """Decides the result's format, size and crops. Raises PictureRefused if it would be too large.

    `as_written` still has its `dpi`, which is a resize in `requested`.
    """
    kind = requested.output_format(header.kind)
    frame_count = requested.output_frames(header.kind, header.frames)
    if frame_count > 1:
        requested = with_texts_kept(requested)

    def frames_in_srgb() -> Iterator[Frame]:
        return source.decode_again(replace(requested, keeps_gamut=False), frame_count)

    with damage_is_refused():
        with_crops = with_cuts(requested, header.kind, header.upright_size, frames_in_srgb, frame_count, source.limits)
        # The size is checked only now, because later steps may enlarge what a trim leaves beyond the limits.
        size = check_size(with_crops, header.kind, header.upright_size, header.frames, source.limits)

    return _Plan(
        kind=kind,
        size=size,
        frame_count=frame_count,
        background=with_crops.background,
        resolution=result_resolution(as_written, with_crops, header.upright_size),
        for_decoder=requested,
        for_frames=with_colours_in_p3(with_crops) if with_crops.keeps_gamut else with_crops,
    )


def _write_pixels(
    source: _Source,
    header: Header,
    frames: Iterator[Frame],
    plan: _Plan,
    optimizations: Optimizations,
    credit: Credit,
) -> Rendered:
    """Processes and encodes the frames, and writes the file to the target."""
    processed = _process_frames(frames, plan, header)
    # Only this list holds the first frame, so that `_pop_then_continue` can free it while the others are encoded.
    first = [next(processed)]

    kind = plan.kind
    if Optimizations.PNG in optimizations and needs_png(first[0].image, plan.background):
        kind = Format.PNG
    background = colour_below(kind, plan.background)
    color, thumbhash = placeholder_of(first[0].image, background, is_p3=plan.for_frames.keeps_gamut)

    output = Output(
        plan.for_frames, plan.size, plan.frame_count, header.loops, source.is_quick, credit, plan.resolution
    )
    may_try_other_files = bool(optimizations) and plan.frame_count == 1 and plan.resolution is None
    still = Still(first[0].image, output, source.data, header) if may_try_other_files else None

    def process_again() -> Iterator[Frame]:
        return _process_frames(source.decode_again(plan.for_decoder, plan.frame_count), plan, header)

    content = output.write(kind, _pop_then_continue(first, processed), process_again)
    if still:
        content, kind = lightest(content, kind, still, optimizations)

    _check_length(content, source.limits)
    return _write(source.files, content, kind, plan.size, color, thumbhash)


def _process_frames(frames: Iterator[Frame], plan: _Plan, header: Header) -> Iterator[Frame]:
    # Unlike a loop in a generator, `map` keeps no frame in memory after it has passed it on.
    return map(_process_frame, _refusing_damage(frames), repeat(plan.for_frames), repeat(header.upright_size))


def _process_frame(frame: Frame, requested: Processing, size: Size) -> Frame:
    image = frame.after(requested, size)
    if requested.keeps_gamut and image.mode in ("L", "LA"):  # A gray file can't have the Display P3 profile.
        image = image.convert(image.mode.replace("L", "RGB"))
    return Frame(image=image, duration_ms=frame.duration_ms)


def _pop_then_continue(first: list[Frame], rest: Iterator[Frame]) -> Iterator[Frame]:
    """Yields all frames, and takes the first out of its list, so that it doesn't stay in memory."""
    yield first.pop()
    yield from rest


def _write_cleaned_svg(source: _Source, frames: Iterator[Frame], size: Size) -> Rendered:
    """Writes an SVG without its unsafe parts to the target. It is drawn only for its placeholder."""
    with damage_is_refused():
        content = cleaned(source.data, source.limits)
    _check_length(content, source.limits)

    try:
        image = next(_refusing_damage(frames)).after(_FOR_PLACEHOLDER, size)
    except PictureRefused:  # A browser may draw what the service can't, so only the placeholder is left empty.
        image = Image.new("RGBA", _FOR_PLACEHOLDER.steps[0].size_after(size))
    color, thumbhash = placeholder_of(image)
    return _write(source.files, content, Format.SVG, size, color, thumbhash)


def _write(files: Files, content: bytes, kind: Format, size: Size, color: str, thumbhash: str) -> Rendered:
    """Writes the content to the target, and describes it.

    The hash stays empty, because the worker hashes the bytes that it reads back (see `take_result`).
    """
    files.target.write(content)
    return Rendered(
        content_type=kind.value,
        size_bytes=len(content),
        sha256="",
        width=size[0],
        height=size[1],
        color=color,
        thumbhash=thumbhash,
    )


def _check_length(content: bytes, limits: Limits) -> None:
    if len(content) > limits.result_bytes:
        raise PictureRefused(
            FailureCode.LIMIT_EXCEEDED,
            f"The result would have more than {readable_size(limits.result_bytes)}. "
            "Ask for a smaller picture, or for a format "
            "that compresses it better, such as webp.",
        )


def _refusing_damage(frames: Iterator[Frame]) -> Iterator[Frame]:
    """Yields the frames, and turns a decoder's errors into PictureRefused.

    Errors of the code that uses the frames stay as they are, because they aren't the file's fault.
    """
    while True:
        with damage_is_refused():
            frame = next(frames, None)
        if frame is None:
            return
        yield frame
        del frame  # Frees its pixels before the next frame is decoded.


def rehearse() -> None:
    """Renders a blank JPEG in the fork server, so that its render processes don't each pay for the first time.

    The first renders fill caches, link library functions and make Python specialize its code. In a forked process, each
    of these writes also copies a page. Nothing here may start a thread, which would make forking unsafe.
    """
    source = io.BytesIO()
    blank = Image.new("RGB", (128, 16))  # large enough to take a photo's way through the code
    blank.save(source, "JPEG", xmp=b"<xmpmeta/>")
    # Python specializes a function within its first few calls. More renders would only delay the start.
    for text in ("resize:104|grayscale", "resize:104", "resize:104|format:webp") * 3:
        render(Files(source, io.BytesIO()), text, Limits(), RenderOptions(reads_embedded=True))

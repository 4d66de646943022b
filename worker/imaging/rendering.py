"""Renders a picture: one file in, one file out.

Runs in a render process, under its limits (see worker/pool/render_process.py).

The output has exactly the size that the processing computes, and no metadata but a credit and a gamut. It has the
processing's format, unless a leeway allows another. An animation's frames pass through one by one, so memory depends on
their size, and hardly on their number.
"""

import io
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any

from PIL import Image

from common.domain import processing
from common.domain.encoder_effort import Effort
from common.domain.leeway import Leeway
from common.domain.rendition import FailureCode, Rendered
from common.domain.size_limits import check_size
from common.errors import PictureRefused, readable_size
from common.formats import Format, Limits, Size
from common.formats.header import Header
from worker.imaging.content_crops import with_cuts
from worker.imaging.credit.fields import Credit
from worker.imaging.credit.reading import read_credit
from worker.imaging.decoding import damage_is_refused
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import colour_below
from worker.imaging.gamut import resolve_gamut, with_colours_in_p3
from worker.imaging.lighter import Still, lightest, needs_png
from worker.imaging.output import Output
from worker.imaging.placeholder import placeholder_of
from worker.imaging.shared_decode import decode_or_share
from worker.imaging.svg.cleaning import cleaned
from worker.imaging.text.drawing import with_texts_kept
from worker.imaging.watermark_files import with_marks
from worker.pool.files import Files, open_files

_FOR_PLACEHOLDER = processing.parse("resize:100x100")


def render_file(
    source: Path, target: Path, processing_text: str, limits: Limits, marks: Sequence[Path] = (), **how: Any
) -> Rendered:
    """Does what `render` does, in this process and without its protection.

    For benchmarks, and for debugging a decoder.
    """
    with open_files(source, target, marks) as files:
        return render(files, processing_text, limits, **how)


def render_with_credit(files: Files, processing_text: str, limits: Limits, **how: Any) -> Rendered:
    """Does what `render` does, and keeps the picture's authors and copyright."""
    return render(files, processing_text, limits, keeps_credit=True, **how)


def render(
    files: Files,
    processing_text: str,
    limits: Limits,
    *,
    keeps_credit: bool = False,
    is_quick: bool = False,
    leeway: Leeway = Leeway.NONE,
) -> Rendered:
    """Renders the source as the canonical `processing_text` says, and writes the result to the target.

    `is_quick` and `leeway`:
    as for `Renderer.render`.

    Raises PictureRefused, or MemoryError if the process needs more memory than its limit.
    """
    requested = processing.parse(processing_text)
    is_quick &= requested.effort is not Effort.HIGH
    data = files.read_source()
    if files.last:
        files.last.forget_unless(data)
    opened = partial(decode_or_share, files, data, limits=limits, is_quick=is_quick)
    with damage_is_refused():
        requested = resolve_gamut(requested, data, limits)
        header, frames = opened(requested)
        requested = with_marks(requested.applied_to(header.kind), header.upright_size, files.marks, limits)
    kind = requested.output_format(header.kind)
    if kind.traits.is_cleaned:
        return _write_cleaned(files, data, frames, header.size, limits)
    count = requested.output_frames(header.kind, header.frames)
    if count > 1:
        requested = with_texts_kept(requested)
    with damage_is_refused():  # what is left after a trim may become too large
        again = partial(_decoded_again, partial(opened, requested), count)
        in_srgb = partial(_decoded_again, partial(opened, replace(requested, keeps_gamut=False)), count)
        requested = with_cuts(requested, header.upright_size, in_srgb, count, limits)
        width, height = check_size(requested, header.kind, header.upright_size, header.frames, limits)
    background = requested.background
    is_p3 = requested.keeps_gamut
    if is_p3:
        requested = with_colours_in_p3(requested)
    process = partial(_processed, requested, header.upright_size)
    processed = map(process, _decoded(frames))
    first = [next(processed)]
    if Leeway.PNG in leeway and needs_png(first[0].image, background):
        kind = Format.PNG
    placeholder = placeholder_of(first[0].image, colour_below(kind, background), is_p3=is_p3)
    credit = read_credit(data, header.kind) if keeps_credit else Credit()
    output = Output(requested, (width, height), count, header.loops, is_quick, credit)
    still = Still(first[0].image, output, data, header) if leeway and count == 1 else None
    content = output.write(kind, _followed_by(first, processed), lambda: map(process, _decoded(again())))
    if still:
        content, kind = lightest(content, kind, still, leeway)
    _check_length(content, limits)
    return _write(files, content, kind, (width, height), *placeholder)


def _processed(requested: processing.Processing, size: Size, frame: Frame) -> Frame:
    image = frame.after(requested, size)
    if requested.keeps_gamut and image.mode in ("L", "LA"):  # a gray file can't have the profile
        image = image.convert(image.mode.replace("L", "RGB"))
    return Frame(image=image, duration_ms=frame.duration_ms)


def _followed_by(first: list[Frame], rest: Iterator[Frame]) -> Iterator[Frame]:
    """Takes the first frame out of its list, so that it doesn't stay in memory."""
    yield first.pop()
    yield from rest


def _write_cleaned(files: Files, data: bytes, frames: Iterator[Frame], size: Size, limits: Limits) -> Rendered:
    with damage_is_refused():
        content = cleaned(data, limits)
    _check_length(content, limits)
    try:
        image = next(_decoded(frames)).after(_FOR_PLACEHOLDER, size)
    except PictureRefused:  # a browser may draw what the service can't, so only the placeholder is left empty
        image = Image.new("RGBA", _FOR_PLACEHOLDER.steps[0].size_after(size))
    return _write(files, content, Format.SVG, size, *placeholder_of(image))


def _write(files: Files, content: bytes, kind: Format, size: Size, color: str, thumbhash: str) -> Rendered:
    """Leaves the hash empty, because the worker hashes its own copy (see `take_result`)."""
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


def _decoded_again(opened: Callable[[], tuple[Header, Iterator[Frame]]], count: int) -> Iterator[Frame]:
    """Decodes only when the first frame is asked for."""
    yield from islice(opened()[1], count)


def _decoded(frames: Iterator[Frame]) -> Iterator[Frame]:
    """Yields the frames.

    Only what decoding raises is the file's fault.
    """
    while True:
        with damage_is_refused():
            frame = next(frames, None)
        if frame is None:
            return
        yield frame
        del frame  # before there is another one


def rehearse() -> None:
    """Renders a blank JPEG in the fork server, so that its render processes don't each pay for the first time.

    The first renders fill caches, link library functions and make Python specialize its code. In a forked process, each
    of these writes also copies a page. Nothing here may start a thread, which would make forking unsafe.
    """
    source = io.BytesIO()
    Image.new("RGB", (128, 16)).save(source, "JPEG")  # large enough to take a photo's way through the code
    # Python 3.11 specializes a function at its eighth call. More renders would only delay the start.
    for text in ("resize:104|grayscale", "resize:104", "resize:104|format:webp") * 3:
        render(Files(source, io.BytesIO()), text, Limits())

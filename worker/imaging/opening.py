"""Opens a picture of any format.

An SVG or a PDF is only measured: it is drawn later, when the steps are known.
"""

import mmap
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from importlib import import_module
from io import BytesIO
from typing import Any, cast

from PIL import Image

from common.domain.images.rendition import FailureCode, Measured
from common.domain.jobs import abilities
from common.domain.processings.processing import Processing, parse
from common.domain.processings.render_options import RenderOptions
from common.domain.processings.size_limits import check_size
from common.domain.steps.output import MAX_SECOND
from common.errors import PictureRefused
from common.formats import Format, Limits
from common.formats.check_upload import measured_format, read_header, recognize
from common.formats.header import FileBytes, Header
from common.formats.tiff_pages import count_pages
from common.formats.unsupported import missing_extra
from worker.imaging.decoding import checked_header, damage_is_refused, frames_of
from worker.imaging.decoding.picture import Frame, VectorFrame
from worker.imaging.pdf.pages import draw_page, measure_page
from worker.imaging.svg.drawing import Drawing
from worker.imaging.vector_steps import draw_vector
from worker.pool.files import Files, size_of

_LEAST_MAPPED_BYTES = 1 << 20


def parse_for(processing_text: str, options: RenderOptions) -> Processing:
    """Returns the processing, with what its decoder must know of the options."""
    processing = parse(processing_text)
    return replace(processing, original_size=options.original_size) if options.original_size else processing


def read_source(files: Files, page: int | None) -> bytes:
    """Returns the source's bytes. For a page of a long TIFF they are only mapped, so that no other page is copied."""
    if files.last and files.last.document:
        return files.read_source()  # it was read once for all pages
    size_bytes = size_of(files.source)
    if page is None or size_bytes < _LEAST_MAPPED_BYTES or isinstance(files.source, BytesIO):
        return files.read_source()
    mapped = mmap.mmap(files.source.fileno(), size_bytes, access=mmap.ACCESS_READ)
    if recognize(mapped) is not Format.TIFF:
        return files.read_source()
    return cast(bytes, mapped)  # A TIFF's reader and decoder only take slices and views.


def open_picture(
    data: bytes, processing: Processing, limits: Limits, *, is_quick: bool = False
) -> tuple[Header, Iterator[Frame]]:
    """Returns the header and the frames, like `decode`, but also takes the formats that are drawn or measured."""
    if (kind := measured_format(data)) is Format.PDF:
        return _open_page(data, processing, limits)
    if kind:
        second = None if processing.second is None else float(processing.second)
        resize = None if processing.needs_exact_pixels else processing.leading_resize
        size, image = _decoder_of(kind).picture(data, limits, second, resize)
        check_size(processing, kind, size, 1, limits)
        return Header(kind=kind, size=size), iter([Frame(image=image)])
    header = checked_header(data, processing, limits)
    return header, _drawn(data, header, limits) if header.kind.is_drawn else frames_of(
        data, header, processing, is_quick=is_quick
    )


def header_of(data: bytes, processing: Processing, limits: Limits) -> Header:
    """Does what `checked_header` does, also for a video or a raw file."""
    if (kind := measured_format(data)) is None or kind.is_drawn:
        return checked_header(data, processing, limits)
    size, _ = _decoder_of(kind).measure(data, limits)
    check_size(processing, kind, size, 1, limits)
    return Header(kind=kind, size=size)


def measure(files: Files, processing_text: str, limits: Limits, options: RenderOptions) -> Measured:
    """A RenderFunction that measures a file, or the processing's page of a document.

    It writes nothing.
    """
    page = parse(processing_text).page or 1
    data = read_source(files, page)
    kind = recognize(data)
    if kind is Format.TIFF:
        with damage_is_refused():
            width, height = read_header(data, limits, page, options.original_size).upright_size
            pages = count_pages(FileBytes(kind, data, limits))
        return Measured(width=width, height=height, pages=pages)
    if kind is None or kind is Format.PDF or not kind.traits.is_measured:
        return measure_page(data, page)
    with damage_is_refused():
        (width, height), seconds = _decoder_of(kind).measure(data, limits)
    duration = round(min(max(seconds or 0.0, 0.0), MAX_SECOND), 3) if kind.is_video else None
    return Measured(width=width, height=height, pages=None, duration=duration)


def _decoder_of(kind: Format) -> Any:
    """Returns the module that reads a format.

    Raises PictureRefused if its extra is missing.
    """
    try:
        decoder = import_module(kind.traits.decoder)
        decoder.load()
        import_module(kind.traits.optional_package or kind.traits.decoder)
    except ImportError, OSError:
        raise PictureRefused(
            FailureCode.MISSING_EXTRA, missing_extra(kind), lacking=abilities.of_extra(kind.extra)
        ) from None
    return decoder


def _open_page(data: bytes, processing: Processing, limits: Limits) -> tuple[Header, Iterator[Frame]]:
    """Opens a PDF.

    The header has the size of the processing's page.
    """
    number = processing.page or 1
    page = measure_page(data, number)
    size = page.width, page.height
    check_size(processing, Format.PDF, size, 1, limits)
    frame = VectorFrame(
        image=Image.new("RGBA", (1, 1)),
        draw=partial(draw_vector, partial(draw_page, data, number, size), size, limits.pixels),
    )
    return Header(kind=Format.PDF, size=size), iter([frame])


def _drawn(data: bytes, header: Header, limits: Limits) -> Iterator[Frame]:
    yield VectorFrame(image=Image.new("RGBA", (1, 1)), draw=Drawing(data, header.size, limits).carried_out)

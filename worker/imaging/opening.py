"""Opens a picture of any format. An SVG or a PDF is only measured: it is drawn later, when the steps are known."""

from collections.abc import Iterator
from functools import partial

from PIL import Image

from common.domain.processing import Processing
from common.domain.size_limits import check_size
from common.formats import Format, Limits, sniff
from common.formats.header import Header
from worker.imaging.decoding import checked_header, frames_of
from worker.imaging.decoding.picture import Frame, VectorFrame
from worker.imaging.pdf.pages import draw_page, measure_page
from worker.imaging.svg.drawing import Drawing
from worker.imaging.vector_steps import draw_vector


def open_picture(data: bytes, processing: Processing, limits: Limits, *, is_quick: bool = False) -> tuple[Header, Iterator[Frame]]:
    """Returns the header and the frames, like `decode`, but also takes an SVG or a PDF."""
    if sniff(data) is Format.PDF:
        return _open_page(data, processing, limits)
    header = checked_header(data, processing, limits)
    return header, _drawn(data, header, limits) if header.kind.is_drawn else frames_of(data, header, processing, is_quick=is_quick)


def _open_page(data: bytes, processing: Processing, limits: Limits) -> tuple[Header, Iterator[Frame]]:
    """Opens a PDF. The header has the size of the processing's page."""
    number = processing.page or 1
    page = measure_page(data, number)
    size = page.width, page.height
    check_size(processing, Format.PDF, size, 1, limits)
    frame = VectorFrame(image=Image.new("RGBA", (1, 1)), draw=partial(draw_vector, partial(draw_page, data, number, size), size))
    return Header(kind=Format.PDF, size=size), iter([frame])


def _drawn(data: bytes, header: Header, limits: Limits) -> Iterator[Frame]:
    yield VectorFrame(image=Image.new("RGBA", (1, 1)), draw=Drawing(data, header.size, limits).carried_out)

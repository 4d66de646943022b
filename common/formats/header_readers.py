"""Reads the header of a file of any format: what kind of picture it is, how large it is, and where its pixels are.

To add a format, write a module with a reader, and add it to READERS.
"""

from collections.abc import Callable

from common.formats import SNIFFED_BYTES, Format, Limits, sniff
from common.formats.bmp import read_bmp
from common.formats.gif import read_gif
from common.formats.header import Content, FileBytes, Header
from common.formats.heif import read_heif
from common.formats.ico import read_ico
from common.formats.jpeg import read_jpeg
from common.formats.jxl import read_jxl
from common.formats.png import read_png
from common.formats.svg import read_svg
from common.formats.tiff import read_tiff
from common.formats.unsupported import NAMED_BY, refusal_of
from common.formats.webp import read_webp


def _refuse_pdf(data: FileBytes) -> Header:
    """Refuses the file, because only a render process parses a PDF.

    A caller that accepts PDFs detects them first, and sends a MeasureRequest."""
    raise refusal_of(data.content[:NAMED_BY])


READERS: dict[Format, Callable[[FileBytes], Header]] = {
    Format.JPEG: read_jpeg,
    Format.PNG: read_png,
    Format.WEBP: read_webp,
    Format.GIF: read_gif,
    Format.TIFF: read_tiff,
    Format.BMP: read_bmp,
    Format.HEIC: read_heif,
    Format.AVIF: read_heif,
    Format.SVG: read_svg,
    Format.ICO: read_ico,
    Format.JXL: read_jxl,
    Format.PDF: _refuse_pdf,
}


def read_header(content: Content, limits: Limits) -> Header:
    """Recognizes the format, and returns its header, such as a PngHeader.

    Raises UnsupportedMedia if the file is damaged, cut off or of a kind that isn't decoded, and TooLarge if the picture is over a
    limit. Whatever the file claims, this takes little time and memory. It finds most files that are cut off; the decoders find the
    rest."""
    head = content[:NAMED_BY]
    kind = sniff(head) or sniff(content[:SNIFFED_BYTES])
    if kind is None:
        raise refusal_of(head)
    return READERS[kind](FileBytes(kind, content, limits))

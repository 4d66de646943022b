"""Removes thumbnails, previews, videos and metadata from the edited file that the user gives to `hide`.

An editor may leave those as they were, so they may still show the hidden area. `without_metadata` removes them, but it
copies the compressed pixel data unchanged. So the checks here refuse a file whose pixel data has parts that no frame
shows, because those parts could hold the unedited picture.
"""

from dataclasses import replace

from cli.messages import RequestFailed
from cli.pictures.hide.adobe_rgb import with_adobe_rgb_exif
from common.formats import Format, Limits, jpeg, png, webp
from common.formats.check_upload import read_header, recognize
from common.formats.exif import is_adobe_rgb
from common.formats.header import FileBytes
from worker.imaging.svg.picture_metadata import without_metadata

CLEANABLE_FORMATS = (Format.JPEG, Format.PNG, Format.WEBP, Format.GIF)

_JPEG_END_MARKER = 0xD9
_JPEG_RESTART_MARKERS = range(0xD0, 0xD8)
# A scan is a run of a JPEG's compressed pixels. These segments may follow the first scan, and each begins with its
# length: scans, tables, the number of lines, application data and comments.
_JPEG_SEGMENT_MARKERS = (jpeg.SCAN, jpeg.RESTART_INTERVAL, 0xC4, 0xDB, 0xDC, *range(0xE0, 0xF0), 0xFE)
# A PNG chunk has its length and its name before its data, and a checksum after it.
_PNG_CHUNK_HEAD_BYTES = 8
_PNG_CHECKSUM_BYTES = 4
_FIRST_WEBP_CHUNK_OFFSET = 12
_WEBP_PIXEL_CHUNKS = (b"VP8 ", b"VP8L", b"ANMF")


def without_extra_pictures(content: bytes, limits: Limits) -> bytes:
    """Returns the picture with its frames, orientation and colour profile, and nothing else.

    Raises RequestFailed if another picture could remain, and what `read_header` raises.
    """
    kind = recognize(content)
    if kind not in CLEANABLE_FORMATS:
        raise _refusal(f"its format is {kind.name if kind else 'unknown'}")
    header = read_header(content, limits)
    match header:
        case jpeg.JpegHeader():
            _check_jpeg(content, header)
            if is_adobe_rgb(header.exif):
                # With orientation 1, the cleaned file gets no EXIF, so the new EXIF can hold both facts.
                without_exif = without_metadata(content, replace(header, orientation=1))
                return with_adobe_rgb_exif(without_exif, header.orientation)
        case png.PngHeader():
            _check_png(content, header)
        case webp.WebpHeader():
            _check_webp(FileBytes(header.kind, content, limits), header)
    return without_metadata(content, header)


def _refusal(reason: str) -> RequestFailed:
    return RequestFailed(
        f"--file may hold a preview or another picture that hide can't remove, because {reason}. "
        "Export it as a new JPEG, PNG or WebP, and give that."
    )


def _check_jpeg(content: bytes, header: jpeg.JpegHeader) -> None:
    """Refuses a JPEG without an end marker after its scans. An appended picture would be kept as pixel data."""
    offset = header.scans_at
    while found := jpeg.find_marker(content, offset):
        marker, offset = found
        if marker == _JPEG_END_MARKER:
            return
        if marker in _JPEG_SEGMENT_MARKERS:
            offset += int.from_bytes(content[offset : offset + 2])
        elif marker not in _JPEG_RESTART_MARKERS:
            break
    raise _refusal("the end of its pixels is missing")


def _check_png(content: bytes, header: png.PngHeader) -> None:
    """Refuses a file with a chunk of pixels that no frame shows."""
    frame_data_ends = {end for frame in header.stored_frames for _, end in frame.pixels}
    offset = len(png.SIGNATURE)
    while True:
        head = content[offset : offset + _PNG_CHUNK_HEAD_BYTES]
        length, name = int.from_bytes(head[:4]), head[4:]
        if name in (b"IEND", b""):
            return
        data_end = offset + _PNG_CHUNK_HEAD_BYTES + length
        if name in (b"IDAT", b"fdAT") and data_end not in frame_data_ends:
            raise _refusal("it has pixels that belong to no frame")
        offset = data_end + _PNG_CHECKSUM_BYTES


def _check_webp(data: FileBytes, header: webp.WebpHeader) -> None:
    """Refuses a file that has more chunks of pixels than frames."""
    chunks = webp.chunks_between(data, _FIRST_WEBP_CHUNK_OFFSET, header.end)
    if sum(name in _WEBP_PIXEL_CHUNKS for name, _, _ in chunks) != header.frames:
        raise _refusal("it has pixels that belong to no frame")

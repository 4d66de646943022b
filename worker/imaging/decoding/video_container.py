"""Opens an MP4, MOV, WebM or Matroska file from memory, and refuses one that is cut off.

Sources: ISO/IEC 14496-12, 4.2 (boxes); RFC 8794, sections 4 and 6 (sizes of elements); RFC 9559, 5.1 (segment).
"""

import io
from typing import TYPE_CHECKING, Any

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused

if TYPE_CHECKING:
    from av.container import InputContainer

_EBML = b"\x1a\x45\xdf\xa3"
_SEGMENT = b"\x18\x53\x80\x67"
# Old QuickTime files have no `ftyp`.
_FIRST_BOXES = (b"ftyp", b"moov", b"mdat", b"wide", b"free", b"skip", b"pnot")
_NEEDED_BOXES = (b"moov", b"moof", b"mdat")
_MAX_BOXES = 100_000
# No protocol and no decoder has this name. So FFmpeg opens nothing else, and decodes nothing while it looks at the
# tracks.
_OPTIONS = {"protocol_whitelist": "none", "codec_whitelist": "none"}


def damaged() -> PictureRefused:
    return PictureRefused(
        FailureCode.CORRUPT_IMAGE, "The video is damaged or cut off. Send the whole file, or export it again."
    )


def open_container(data: bytes) -> InputContainer:
    """Names the format to FFmpeg, which would otherwise also accept playlists.

    Raises PictureRefused or FFmpegError.
    """
    import av

    if data.startswith(_EBML):
        name = "matroska"
        is_cut_off = _is_matroska_cut_off(data)
    elif data[4:8] in _FIRST_BOXES:
        name = "mov"
        is_cut_off = _is_mp4_cut_off(data)
    else:
        raise PictureRefused(
            FailureCode.CORRUPT_IMAGE, "The file isn't a video. Send an MP4, MOV, WebM or Matroska file."
        )
    if is_cut_off:
        raise damaged()
    # Before version 19, PyAV refuses metadata that aren't UTF-8 unless it is told otherwise. Later versions lack the
    # argument.
    lenient: dict[str, Any] = {"metadata_errors": "ignore"} if int(av.__version__.partition(".")[0]) < 19 else {}
    container: InputContainer = av.open(io.BytesIO(data), "r", format=name, container_options=dict(_OPTIONS), **lenient)
    return container


def _is_mp4_cut_off(data: bytes) -> bool:
    """Only the index and the frames count, because some phones append other data."""
    at = 0
    for _ in range(_MAX_BOXES):
        length = int.from_bytes(data[at : at + 4])
        name = data[at + 4 : at + 8]
        if length == 1:
            length = int.from_bytes(data[at + 8 : at + 16])
        at += length
        if length < 8 or at >= len(data):
            return at > len(data) and name in _NEEDED_BOXES
    return False


def _is_matroska_cut_off(data: bytes) -> bool:
    """A browser's recording doesn't state its length, so it ends with its last whole frame."""
    at = _element_end(data, len(_EBML))
    if at is None or data[at : at + len(_SEGMENT)] != _SEGMENT:
        return False
    return (_element_end(data, at + len(_SEGMENT)) or 0) > len(data)


def _element_end(data: bytes, size_at: int) -> int | None:
    """Returns None if the element's size is unknown."""
    width = 9 - int.from_bytes(data[size_at : size_at + 1]).bit_length()
    unknown = (1 << 7 * width) - 1
    size = int.from_bytes(data[size_at : size_at + width]) & unknown
    return None if size == unknown else size_at + width + size

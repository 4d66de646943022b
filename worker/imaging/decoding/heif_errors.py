"""Says why libavif or libheif refuses a file that is whole. Sending such a file again wouldn't help, so it isn't called damaged."""

from collections.abc import Iterator
from contextlib import contextmanager

from common.errors import UnsupportedMedia
from common.formats.heif import HeifHeader
from worker.imaging.decoding.damage import Damaged

# By words in the libraries' errors.
_CAUSES = {
    "Not implemented": "it uses a feature that the decoder lacks, such as tiles that several pictures share",
    "Unsupported depth": "its bit depth is not supported",
    "No codec available": "its coding is not supported",
    "Missing or empty image item": "its picture depends on a property that the decoder doesn't know",
    "Invalid image grid": "the decoder doesn't accept the layout of its tiles",
    "Invalid tone mapped image": "the decoder doesn't accept its HDR gain map",
    "Invalid Exif payload": "the decoder doesn't accept its EXIF data",
    "Unknown NCLX": "the decoder doesn't know its colour space",
    "Invalid ftyp": "it has AV1 inside, but doesn't call itself AVIF",
    "BMFF parsing failed": "its header has a part that the decoder doesn't accept",
    "Security limit exceeded": "a part of it is larger than the decoder allows",
}
_NO_CONVERSION = ("Reformat failed", "Conversion from YUV failed", "Unsupported color conversion", "Unknown NCLX matrix")
# Source: ITU-T H.273, table 4.
_MATRICES = {
    0: "RGB with subsampling",
    8: "YCgCo",
    10: "BT.2020 with constant luminance",
    11: "SMPTE ST 2085",
    13: "YCbCr with constant luminance",
    14: "ICtCp",
    15: "IPT-C2",
    16: "YCgCo-Re",
    17: "YCgCo-Ro",
}
_LONGEST_AVIF_SIDE = 32_768
# libde265 knows the profiles up to the range extensions. Source: ITU-T H.265, annex A.
_LAST_PROFILE, _PROFILE_AT, _PROFILE = 4, 1, 0x1F


@contextmanager
def causes_are_named(data: bytes, header: HeifHeader) -> Iterator[None]:
    """Turns Damaged into UnsupportedMedia if a library raised it, and for another reason than broken pixels."""
    try:
        yield
    except Damaged as error:
        if error.__cause__ and (cause := _cause(data, header, str(error))):
            detail = f"The {header.kind.name} file can't be decoded: {cause}. Save it as JPEG, PNG or WebP and send that."
            raise UnsupportedMedia(detail) from error
        raise


def _cause(data: bytes, header: HeifHeader, said: str) -> str | None:
    if any(words in said for words in _NO_CONVERSION):
        coding = "an unusual matrix" if header.matrix is None else _MATRICES.get(header.matrix, f"matrix {header.matrix} of H.273")
        return f"the coding of its colours ({coding}) is not supported"
    if header.odd_alpha:
        return f"its transparency {header.odd_alpha}"
    if not header.layers and max(header.coded_size) > _LONGEST_AVIF_SIDE:
        return f"a side has more than {_LONGEST_AVIF_SIDE} pixels"
    for layer in header.layers:
        if (profile := data[layer.tiles[0].settings[0] + _PROFILE_AT] & _PROFILE) > _LAST_PROFILE:
            return f"profile {profile} of HEVC is not supported"
    if said.startswith("Unsupported feature"):
        return f"it uses a feature that the decoder lacks ({said.rpartition(': ')[2].strip()[:100]})"
    return next((cause for words, cause in _CAUSES.items() if words in said), None)

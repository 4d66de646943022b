"""Encodes a JPEG XL in Display P3.

imagecodecs always says sRGB, so this calls the libjxl that it has loaded.

Source: libjxl's `jxl/encode.h`.
"""

from ctypes import byref, c_float, c_int64, c_size_t, c_void_p, create_string_buffer, pointer, string_at
from typing import Any

from worker.imaging.decoding.jxl import UINT8, Info, Layout, libjxl, standard_colours

_EFFORT = 0  # the number of that setting
_FAILED = 1
_HAS_MORE = 2
_PIECE_BYTES = 1 << 16


def encode_in_p3(pixels: Any, quality: int | None, effort: int) -> bytes:
    """Encodes the pixels as JPEG XL in Display P3.

    `pixels`: an array of RGB or RGBA.

    `quality`: None loses nothing. Raises MemoryError, the only cause for libjxl to fail.
    """
    library = libjxl()
    info = Info()
    (height, width, channels) = pixels.shape
    library.JxlEncoderCreate.restype = library.JxlEncoderFrameSettingsCreate.restype = c_void_p
    library.JxlEncoderDistanceFromQuality.restype = c_float

    def call(name: str, *arguments: object) -> int:
        if (status := getattr(library, f"JxlEncoder{name}")(*arguments)) in (_FAILED, None):
            raise MemoryError
        return int(status)

    library.JxlEncoderInitBasicInfo(byref(info))
    info.size[:], info.uses_original_profile = (width, height), quality is None
    info.extra_channels, info.alpha_bits = (1, 8) if channels == len("RGBA") else (0, 0)
    encoder = c_void_p(call("Create", None))
    pieces = []
    status = _HAS_MORE
    try:
        call("SetBasicInfo", encoder, byref(info))
        call("SetColorEncoding", encoder, byref(standard_colours(is_p3=True)))
        frame = c_void_p(call("FrameSettingsCreate", encoder, None))
        call("FrameSettingsSetOption", frame, _EFFORT, c_int64(effort))
        if quality is None:
            call("SetFrameLossless", frame, 1)
        else:
            call("SetFrameDistance", frame, c_float(library.JxlEncoderDistanceFromQuality(c_float(quality))))
        call(
            "AddImageFrame",
            frame,
            byref(Layout(channels, UINT8)),
            c_void_p(pixels.ctypes.data),
            c_size_t(pixels.nbytes),
        )
        library.JxlEncoderCloseInput(encoder)
        piece = create_string_buffer(_PIECE_BYTES)
        while status == _HAS_MORE:
            free = c_size_t(_PIECE_BYTES)
            status = call("ProcessOutput", encoder, byref(pointer(piece)), byref(free))
            pieces.append(string_at(piece, _PIECE_BYTES - free.value))
    finally:
        library.JxlEncoderDestroy(encoder)
    return b"".join(pieces)

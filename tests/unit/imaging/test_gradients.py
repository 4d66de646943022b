"""Deep pictures in HDR or linear light show no bands."""

import io
import struct
import zlib
from ctypes import addressof, byref, c_size_t, c_void_p, create_string_buffer
from unittest.mock import patch

import numpy as np
import pillow_heif
import pytest
from imagecodecs import avif_encode, tiff_encode

from tests.support.files.heif_files import coded, colours, heif, shown, turned
from tests.support.files.pictures import chunk, raw_png
from tests.support.imaging.rendering import image
from worker.imaging.decoding.icc_profiles import HLG, PQ, numbered
from worker.imaging.decoding.jxl import UINT16, Info, Layout, libjxl, standard_colours

LINEAR = 8
SKY = np.linspace((40, 100, 170), (110, 145, 180), 128)[None].repeat(64, axis=0)
NIGHT = np.linspace((0, 0, 0), (40, 48, 64), 128)[None].repeat(64, axis=0)


def signal(levels, curve):
    """Returns sRGB's levels in 16 bits of BT.2020.

    Sources: ITU-R BT.2087 and BT.2100.
    """
    light = np.where(levels <= 10.31, levels / 255 / 12.92, ((levels / 255 + 0.055) / 1.055) ** 2.4)
    light = light @ np.transpose([(0.6274, 0.3293, 0.0433), (0.0691, 0.9195, 0.0114), (0.0164, 0.0880, 0.8956)])
    if curve == PQ:
        power = (light * 0.0203) ** 0.1593018
        light = ((0.8359375 + 18.8515625 * power) / (1 + 18.6875 * power)) ** 78.84375
    elif curve == HLG:
        scene = light * 0.203 / (light * 0.203 @ (0.2627, 0.6780, 0.0593))[..., None] ** (1 / 6)
        light = np.where(scene <= 1 / 12, np.sqrt(3 * scene), 0.178833 * np.log(abs(12 * scene - 0.284669)) + 0.559911)
    return (65535 * light).round().astype(np.uint16)


def as_png(samples, curve, chunks=None):
    rows = b"".join(b"\0" + row.astype(">u2").tobytes() for row in samples)
    return raw_png(
        128, 64, 16, (0, 4, 2, 6)[samples.shape[2] - 1], rows, chunks or chunk(b"cICP", bytes((9, curve, 0, 1)))
    )


def as_tiff(samples, curve):
    kind = {
        "photometric": "rgb" if samples.shape[2] > 2 else "minisblack",
        "extrasample": None if samples.shape[2] % 2 else 2,
    }
    return bytes(
        tiff_encode(samples.squeeze(), compression="lzw", predictor=True, iccprofile=numbered(9, curve), **kind)
    )


def as_avif(samples, curve):
    return bytes(
        avif_encode(
            samples >> 4, 99, speed=10, bitspersample=12, pixelformat="yuv444", primaries=9, transfer=curve, matrix=6
        )
    )


def as_heic(samples, curve):
    file = io.BytesIO()
    picture = pillow_heif.from_bytes("RGB;16", (128, 64), samples.tobytes())
    with patch("pillow_heif.options.SAVE_HDR_TO_12_BIT", True):
        picture.save(file, quality=-1, chroma=444, enc_params={"preset": "ultrafast"})
    return heif(coded(file.getvalue()), colours(9, curve))


def as_jxl(samples, curve):
    """imagecodecs can't name a curve."""
    library = libjxl()
    info = Info()
    named = standard_colours()
    file = create_string_buffer(1 << 17)
    library.JxlEncoderCreate.restype = library.JxlEncoderFrameSettingsCreate.restype = c_void_p
    encoder = c_void_p(library.JxlEncoderCreate(None))
    left = c_size_t(len(file))
    library.JxlEncoderInitBasicInfo(byref(info))
    info.size = (128, 64)
    info.depth_and_light[0] = 16
    info.uses_original_profile = 1
    named.primaries = 9
    named.transfer = curve
    library.JxlEncoderSetBasicInfo(encoder, byref(info))
    library.JxlEncoderSetColorEncoding(encoder, byref(named))
    settings = c_void_p(library.JxlEncoderFrameSettingsCreate(encoder, None))
    library.JxlEncoderSetFrameLossless(settings, 1)
    library.JxlEncoderAddImageFrame(settings, byref(Layout(3, UINT16)), samples.tobytes(), c_size_t(samples.nbytes))
    library.JxlEncoderCloseInput(encoder)
    library.JxlEncoderProcessOutput(encoder, byref(c_void_p(addressof(file))), byref(left))
    library.JxlEncoderDestroy(encoder)
    return file.raw[: -left.value]


def error(tmp_path, file, meant):
    result = image(tmp_path, file, "format:png").convert(("L", "LA", "RGB", "RGBA")[meant.shape[2] - 1])
    return abs(np.atleast_3d(result) - meant).max()


@pytest.mark.parametrize(
    ("curve", "meant", "by"), [(PQ, SKY, 2), (HLG, SKY, 1.5), (LINEAR, NIGHT, 3)], ids=["pq", "hlg", "linear"]
)
@pytest.mark.parametrize("write", [as_png, as_tiff, as_avif, as_heic, as_jxl])
def test_gradients_are_even(tmp_path, write, curve, meant, by):
    assert error(tmp_path, write(signal(meant, curve), curve), meant) <= by


@pytest.mark.parametrize("channels", [[0], [0, 3], [0, 1, 2, 3]], ids=["L", "LA", "RGBA"])
@pytest.mark.parametrize("write", [as_png, as_tiff, as_avif])
def test_gray_and_transparency(tmp_path, write, channels):
    gray = NIGHT[..., [2, 2, 2]]
    alpha = np.full((64, 128), 99, np.uint16)
    samples = np.dstack((signal(gray, LINEAR), alpha * 257)).take(channels, axis=2)

    assert error(tmp_path, write(samples, LINEAR), np.dstack((gray, alpha))[..., channels]) <= 2


def test_a_linear_gray_profile(tmp_path):
    profile = numbered(1, LINEAR).replace(b"RGB ", b"GRAY", 1).replace(b"rTRC", b"kTRC", 1)
    file = as_png(
        signal(NIGHT[..., [2, 2, 2]], LINEAR)[..., :1], None, chunk(b"iCCP", b"gray\0\0" + zlib.compress(profile))
    )

    assert error(tmp_path, file, NIGHT[..., 2:]) <= 1


def test_a_png_with_a_gamma_of_one_and_a_transparent_colour(tmp_path):
    samples = (65535 * ((NIGHT + 8) / 255) ** 2.2).round().astype(">u2")
    file = as_png(samples, None, chunk(b"gAMA", struct.pack(">I", 100_000)) + chunk(b"tRNS", samples[0, 0].tobytes()))

    found = np.asarray(image(tmp_path, file, "format:png").convert("RGBA"))

    assert found[0, :, 3].tolist() == [0] + [255] * 127
    assert abs(found[..., :3] - (NIGHT + 8))[:, 1:].max() <= 1


def test_an_avif_is_cut_out_and_turned(tmp_path):
    file = heif(coded(as_avif(signal(SKY, PQ), PQ)), colours(9, PQ), shown(100, 40), turned(1))

    assert error(tmp_path, file, np.rot90(SKY[12:52, 14:114])) <= 2


@pytest.mark.parametrize(
    ("write", "module"),
    [(as_png, "png"), (as_tiff, "tiff_channels"), (as_avif, "heif"), (as_heic, "heif"), (as_jxl, "jxl")],
)
def test_eight_bits_are_used_when_memory_is_short(tmp_path, write, module):
    with patch(f"worker.imaging.decoding.{module}.from_deep", side_effect=MemoryError):
        assert 2 < error(tmp_path, write(signal(SKY, PQ), PQ), SKY) < 20

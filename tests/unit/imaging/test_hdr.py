"""Bright colours of still pictures in PQ or HLG keep their hue and saturation."""

import io

import numpy as np
import pillow_heif
import pytest
from PIL import Image

from common.formats import Format
from tests.support.files.hdr_signals import SUNLIT, hdr_signal
from tests.support.files.heif_files import coded, colours, heif
from tests.support.files.pictures import chunk, png
from tests.support.imaging.rendering import corners, image, is_near
from worker.imaging.decoding.colour import p3_to_srgb
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode


def as_png(signal, curve):
    file = png(signal)
    return file[:33] + chunk(b"cICP", bytes((9, curve, 0, 1))) + file[33:]


def as_avif(signal, curve):
    return heif(coded(encode(iter([Frame(image=signal)]), Format.AVIF, EncoderOptions(quality=100))), colours(9, curve))


def as_heic(signal, curve):
    file = io.BytesIO()
    pillow_heif.from_pillow(signal).save(file, quality=95, enc_params={"preset": "ultrafast"})
    return heif(coded(file.getvalue()), colours(9, curve))


@pytest.mark.parametrize(("curve", "white"), [(16, 700), (16, 4000), (18, 700)])
@pytest.mark.parametrize("write", [as_avif, as_heic, as_png])
def test_bright_colours_keep_hue_and_saturation(tmp_path, write, curve, white):
    result = image(tmp_path, write(hdr_signal(curve, white), curve), "format:png")

    found = np.array(corners(result.convert("HSV")))
    meant = np.asarray(SUNLIT.convert("HSV"), int).reshape(4, 3)
    assert found[:3, 0] == pytest.approx(meant[:3, 0], abs=3)
    assert found[:, 1] == pytest.approx(meant[:, 1], abs=16)
    assert found[:, 2].min() >= 235


def test_transparency_is_kept(tmp_path):
    signal = hdr_signal(16, 700)
    opaque = image(tmp_path, as_png(signal, 16), "format:png")
    signal.putalpha(99)

    assert corners(image(tmp_path, as_png(signal, 16), "format:png")) == [(*colour, 99) for colour in corners(opaque)]


def test_colours_look_the_same_in_display_p3(tmp_path):
    file = as_png(hdr_signal(16, 100).resize((600, 900), Image.Resampling.NEAREST), 16)

    narrow, wide = (image(tmp_path, file, steps).convert("RGB") for steps in ("format:png", "gamut:p3|format:png"))

    assert is_near(corners(p3_to_srgb(wide)), corners(narrow), by=3)

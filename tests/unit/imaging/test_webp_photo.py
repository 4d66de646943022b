"""A lossy WebP that libwebp decodes directly looks as it does through Pillow, and is refused for the same damage."""

import io
import random
import struct

import numpy as np
import pytest
from PIL import Image

from common.domain.processings.processing import parse
from common.errors import PictureRefused
from tests.support.files.pictures import photo, swapped_profile
from tests.support.imaging.rendering import LIMITS, refusal
from worker.imaging.decoding import damage_is_refused, decode


def webp(picture, **options):
    buffer = io.BytesIO()
    picture.save(buffer, "WEBP", **options)
    return buffer.getvalue()


def decoded(content, steps="flip"):
    with damage_is_refused():
        return next(decode(content, parse(steps), LIMITS)[1]).image


@pytest.mark.parametrize("size", [(1, 1), (2, 7), (161, 93)])
def test_it_has_pillows_colours_and_their_gray(size):
    content = webp(photo(161, 93).resize(size))
    pillows = Image.open(io.BytesIO(content))
    gray = decoded(content, "grayscale")

    assert decoded(content).tobytes() == pillows.tobytes()
    assert gray.mode == "L"
    assert abs(np.asarray(gray, int) - np.asarray(pillows.convert("L"))).max() <= 1


@pytest.mark.parametrize("level", [0, 255])
def test_black_and_white_stay(level):
    assert decoded(webp(Image.new("L", (16, 16), level), quality=100), "grayscale").getextrema() == (level, level)


def test_a_profile_counts_for_a_gray_result_too():
    content = webp(Image.new("RGB", (16, 16), "red"), icc_profile=swapped_profile())

    assert decoded(content, "grayscale").getpixel((8, 8))[0] < 20


@pytest.mark.parametrize("steps", ["flip", "grayscale"])
@pytest.mark.parametrize("rows", [31, 33])
def test_a_picture_of_another_size_than_its_canvas_is_refused(tmp_path, steps, rows):
    content = bytearray(webp(photo(48, 32), xmp=b"<x/>"))
    content[27] = rows - 1

    assert "damaged" in refusal(tmp_path, bytes(content), steps).detail


def test_damage_has_the_same_outcome_as_through_pillow(monkeypatch):
    def outcome(content):
        try:
            return decoded(content).tobytes()
        except PictureRefused:
            return None

    dice = random.Random(1)
    coded = webp(photo(48, 32))[20:]
    files = []
    for _ in range(200):
        part = bytearray(coded[: dice.choice([len(coded), dice.randrange(12, len(coded), 2)])])
        part[dice.randrange(10, len(part))] ^= 1 << dice.randrange(8)
        files.append(struct.pack("<4sI8sI", b"RIFF", 12 + len(part), b"WEBPVP8 ", len(part)) + part)
    direct = list(map(outcome, files))

    monkeypatch.setattr("worker.imaging.decoding.webp.load_libwebp", lambda: None)

    assert direct == list(map(outcome, files))
    assert 0 < direct.count(None) < len(files)

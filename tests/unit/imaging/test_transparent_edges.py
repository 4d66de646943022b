"""Lossy formats mix the colours of neighbours.

What lies under transparent pixels must not show beside them.
"""

import io

import numpy as np
import pytest
from PIL import Image, ImageChops, ImageDraw, ImageSequence

from common.domain.processings.encoder_effort import Effort
from common.formats import Format
from tests.support.files.pictures import photo
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode

RED = (220, 30, 30)
BLUE = (30, 60, 220)
LOSSY = [(Format.WEBP, 1), (Format.WEBP, 2), (Format.AVIF, 1), (Format.AVIF, 2)]


def _written(kind, pictures, effort=Effort.NORMAL):
    frames = (Frame(image=picture, duration_ms=50) for picture in pictures)
    return encode(
        frames,
        kind,
        EncoderOptions(quality=85 if kind is Format.WEBP else 70, frame_count=len(pictures), effort=effort),
    )


def _errors(content, pictures):
    """For each frame, each pixel's largest error in any channel."""
    made = (np.asarray(frame.convert("RGBA"), int) for frame in ImageSequence.Iterator(Image.open(io.BytesIO(content))))
    return [
        abs(one - np.asarray(picture.convert("RGBA"))).max(axis=2) for one, picture in zip(made, pictures, strict=True)
    ]


@pytest.mark.parametrize("effort", Effort)
def test_the_ground_stays_plain_where_balls_have_passed_in_a_webp(effort):
    given = [Image.new("RGB", (160, 120), RED) for _ in range(6)]
    near = [Image.new("1", (160, 120)) for _ in range(6)]
    for number, (picture, mask) in enumerate(zip(given, near, strict=True)):
        for x, y in ((20 + 21 * number, 20), (140 - 21 * number, 95)):
            ball = Image.new("1", picture.size)
            ImageDraw.Draw(ball).circle((x, y), 14, fill=1)
            picture.paste(photo(160, 120), mask=ball)
            ImageDraw.Draw(mask).circle((x, y), 24, fill=1)

    for errors, mask in zip(_errors(_written(Format.WEBP, given, effort), given), near, strict=True):
        assert (errors[~np.asarray(mask)] > 12).sum() <= 50


@pytest.mark.parametrize(("kind", "count"), LOSSY)
@pytest.mark.parametrize("left", [64, 67])
def test_shapes_on_a_transparent_ground_get_no_rim(kind, count, left):
    picture = Image.new("RGBA", (127, 95))
    ImageDraw.Draw(picture).circle((24, 40), 20, fill=RED)
    picture.paste((*BLUE, 255), (left, 16, 112, 64))
    picture.paste(photo(24, 24), (left + 8, 72))  # too many colours for a lossless frame
    given = [picture, ImageChops.offset(picture, 3, 0)][:count]

    for errors, frame in zip(_errors(_written(kind, given), given), given, strict=True):
        assert errors[:64][np.asarray(frame)[:64, :, 3] > 0].max() <= 16


@pytest.mark.parametrize(("kind", "count"), LOSSY)
@pytest.mark.parametrize("mode", ["LA", "RGBA"])
@pytest.mark.parametrize("shown", [(0, 0, 0, 0), (3, 5, 20, 16)])
def test_hidden_colours_make_no_difference_to_the_file(kind, count, mode, shown):
    one = photo(41, 33, 1).convert(mode)
    other = photo(41, 33, 2).convert(mode)
    for picture in (one, other):
        picture.putalpha(0)
        picture.paste(photo(41, 33, 3).convert(mode).crop(shown), shown)

    assert _written(kind, [one] * count) == _written(kind, [other] * count)

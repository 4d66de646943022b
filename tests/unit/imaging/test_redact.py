"""What is left of an area after `redact`."""

import random

import numpy as np
import pytest
from PIL import Image

from common.domain.processings.processing import parse
from worker.imaging.steps.drawing import carried_out

AREA = np.s_[10:70, 20:140]


def noise(mode):
    return Image.frombytes(mode, (160, 80), random.Random(1).randbytes(160 * 80 * len(mode)))


def after(image, steps):
    return np.asarray(carried_out(parse(steps), image, image.size)).astype(int)


@pytest.mark.parametrize("style", ["blur", "pixelate"])
@pytest.mark.parametrize("mode", ["RGB", "L", "RGBA", "LA"])
def test_only_the_means_of_six_blocks_are_left(mode, style):
    image = noise(mode)
    # Each block of 20 pixels is mirrored, which changes all but its mean.
    other = np.array(image)
    other[AREA] = np.concatenate([other[10:70, left : left + 20][:, ::-1] for left in range(20, 140, 20)], 1)

    result = after(image, f"redact:120x60+20+10:{style}")

    assert np.abs(result - after(Image.fromarray(other), f"redact:120x60+20+10:{style}")).max() <= 2
    assert result[AREA].std() < 10
    result[AREA] = np.asarray(image)[AREA]
    assert (result == np.asarray(noise(mode))).all()


@pytest.mark.parametrize("mode", ["RGB", "L", "LA"])
def test_a_colour_covers_the_part_within_the_picture_at_that_step(mode):
    result = after(noise(mode), "rotate:90|redact:999x999+70+150:ff0000|redact:5x5+80+0:00ff00")

    is_red = (result == [255, 0, 0, 255][: result.shape[2]]).all(2)
    assert (is_red[150:, 70:].all(), is_red.sum()) == (True, 100)

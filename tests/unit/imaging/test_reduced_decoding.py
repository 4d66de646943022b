"""For a small result, a video or a raw file is decoded at a reduced size, and looks as it would from the whole."""

from functools import partial

import numpy as np
import pytest

from common.domain.processings.processing import parse
from common.formats import Limits
from tests.support.files.pictures import photo
from tests.support.files.raw_files import dng
from tests.support.files.video_files import video
from worker.imaging.opening import open_picture

pytest.importorskip("av", reason="video is an extra")
pytest.importorskip("rawpy", reason="raw is an extra")

SCENE = photo(642, 430)
FILES = {
    "video": partial(video, size=SCENE.size, frames=[SCENE]),
    "turned video": partial(video, size=SCENE.size, frames=[SCENE], rotation=90),
    "sensor": partial(dng, SCENE.size, scene=SCENE),
    "turned sensor": partial(dng, SCENE.size, scene=SCENE, orientation=6),
    "camera_preview": partial(dng, SCENE.size, camera_preview=SCENE),
    "turned camera_preview": partial(dng, SCENE.size, camera_preview=SCENE, orientation=6),
}


def opened(data, steps):
    header, frames = open_picture(data, parse(steps), Limits())
    return header, next(frames)


@pytest.mark.parametrize("steps", ["resize:50", "resize:40x60:fill:left"])
@pytest.mark.parametrize("name", FILES)
def test_a_small_result_needs_a_quarter_of_the_pixels(name, steps):
    data = FILES[name]()
    whole_header, whole = opened(data, "format:png")

    header, frame = opened(data, steps)

    assert header.size == whole_header.size
    assert frame.image.width * frame.image.height <= SCENE.width * SCENE.height / 4
    result, expected = (np.asarray(each.after(parse(steps), header.size), float) for each in (frame, whole))
    assert result.shape == expected.shape
    assert np.abs(result - expected).mean() < 3


@pytest.mark.parametrize("steps", ["resize:50|effort:high", "crop:100x100+0+0|resize:10", "resize:40x40:fill:auto"])
@pytest.mark.parametrize("name", ["video", "sensor", "camera_preview"])
def test_steps_that_need_all_pixels_get_them(name, steps):
    assert opened(FILES[name](), steps)[1].image.size == SCENE.size

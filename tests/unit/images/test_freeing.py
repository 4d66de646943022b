"""Which pictures may be freed."""

from dataclasses import replace

import pytest

from common.domain.images.freeing import is_within_limits, may_be_freed
from tests.support.rows import builders
from tests.support.rows.image_stores import RESULT
from tests.support.worlds.world import LIMITS, RENDITIONS


@pytest.mark.parametrize(
    ("steps", "without_models", "with_models"),
    [
        ('text:"a"', True, True),
        ('text:"猫"', False, False),
        ('text:"a":font="Other"', False, False),
        ("resize:9x9:fill:face", False, True),
        ("gone_plugin", False, False),
        ("redact:faces", False, False),
    ],
)
def test_fonts_and_faces_keep_a_picture(steps, without_models, with_models):
    assert [may_be_freed(steps, None, has_face_models=has) for has in (False, True)] == [without_models, with_models]


@pytest.mark.parametrize(
    ("steps", "lowered", "seconds"),
    [
        ("resize:9", {"pixels": 9_999}, 30),
        ("resize:9", {"frames": 1}, 30),
        ("resize:9", {"total_pixels": 19_999}, 30),
        ("resize:9", {"result_bytes": 99}, 30),
        ("resize:200x200:fill", {"pixels": 10_000}, 30),
        ("resize:9", {}, 1e-9),
    ],
)
def test_each_lowered_limit_keeps_a_picture(steps, lowered, seconds):
    image = builders.image(content_type="image/gif", width=100, height=100, frames=2)
    picture = replace(image.first, processing=steps, result=replace(RESULT, size_bytes=100))

    assert is_within_limits(image, picture, RENDITIONS)
    assert not is_within_limits(
        image, picture, replace(RENDITIONS, limits=replace(LIMITS, **lowered), render_seconds=seconds)
    )

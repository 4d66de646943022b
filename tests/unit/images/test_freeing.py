"""Which pictures may be freed."""

import pytest

from common.domain.freeing import is_repeatable
from common.domain.processing import parse


@pytest.mark.parametrize(
    ("steps", "without_models", "with_models"),
    [
        ('text:"a"', True, True),
        ('text:"猫"', False, False),
        ('text:"a":font="Other"', False, False),
        ("resize:9x9:fill:face", False, True),
        ("redact:faces", False, False),
    ],
)
def test_fonts_and_faces_keep_a_picture(steps, without_models, with_models):
    assert [is_repeatable(parse(steps), has_face_models=has) for has in (False, True)] == [without_models, with_models]

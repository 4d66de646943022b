"""A step after `trim` is refused at the upload only if it fits nothing that may be left."""

import pytest
from PIL import Image

from common.domain.images.rendition import FailureCode
from common.domain.processings.cost import check_cost, result_bytes
from common.domain.processings.processing import parse
from common.domain.processings.size_limits import check_size
from common.errors import InvalidProcessing
from common.formats import Format, Limits
from tests.support.files.pictures import png
from tests.support.imaging.rendering import RED, WHITE, image, refusal

SIZE = 1000, 1000


def _wide_margins():
    picture = Image.new("RGB", SIZE, WHITE)
    picture.paste(RED, (300, 450, 700, 550))
    return png(picture)


@pytest.mark.parametrize(
    ("steps", "size"),
    [
        ("trim|pad:500x500", (500, 500)),
        ("trim|margin:10:20|corners:9", (440, 120)),
        ("trim|margin:50|pad:500x200:top", (500, 200)),
        ("trim|rotate:90|pad:100x400", (100, 400)),
        ("trim|resize:200|pad:200x50", (200, 50)),
        ("trim|resize:800:down|pad:500x500|resize:50", (50, 50)),
        ("trim|crop:900x900+0+0|pad:500x500", (500, 500)),
        ("trim|resize:x50|crop:150x50+0+0", (150, 50)),
    ],
)
def test_steps_that_fit_the_trimmed_picture_are_rendered(tmp_path, steps, size):
    check_cost(parse(steps), Format.PNG, SIZE, 1, 30)

    assert result_bytes(parse(steps), Format.PNG, SIZE, 1) >= 4 * size[0] * size[1]
    assert image(tmp_path, _wide_margins(), steps).size == size


@pytest.mark.parametrize("steps", ["pad:500x500|trim", "trim|resize:600|pad:500x500", "trim|pad:600x600|pad:500x500"])
def test_what_can_never_fit_is_refused_at_once(steps):
    with pytest.raises(InvalidProcessing, match="pad:500x500: the picture is larger"):
        check_size(parse(steps), Format.PNG, SIZE, 1, Limits())


def test_what_turns_out_not_to_fit_fails_and_says_why(tmp_path):
    refused = refusal(tmp_path, _wide_margins(), "trim|pad:300x300")

    assert refused.failure_code is FailureCode.LIMIT_EXCEEDED
    assert "it has 400 × 100 pixels" in refused.detail

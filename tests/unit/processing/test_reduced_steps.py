"""Steps for a picture that was decoded at a reduced size. tests/unit/imaging/test_large_originals.py draws them."""

import pytest

from common.domain.processings.processing import parse
from common.domain.processings.reduced_steps import on_reduced
from common.domain.steps import Hidden

ORIGINAL = (800, 600)
REDUCED = (200, 150)


@pytest.mark.parametrize("corner", ["+800+0", "+0+600"])
def test_an_area_outside_the_picture_stays_an_area_outside_it(corner):
    processing = parse(f"redact:10x10{corner}|resize:100")

    redact = on_reduced(processing, ORIGINAL, REDUCED, box=REDUCED).processing.steps[0]

    assert redact.hides is Hidden.AREA
    assert redact.area.x >= REDUCED[0] or redact.area.y >= REDUCED[1]

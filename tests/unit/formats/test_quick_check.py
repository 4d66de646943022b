"""The check on the event loop gives the full check's result, or leaves the file to a thread."""

import pytest

from common.formats import Limits
from common.formats.check_upload import QUICK_JPEG_BYTES, QUICK_STEPS, inspect, inspect_quickly
from common.formats.png import chunk_of
from tests.support.api.gateway import PICTURE
from tests.support.files.hostile_files import apng, gif
from tests.support.files.pictures import photo_png

PNG = photo_png(40, 30)
USUAL = {
    "jpeg": PICTURE + bytes(1 << 20),
    "png": PNG,
    "apng": apng((8, 8), [(0, 0, 8, 8)] * 3),
    "gif": gif((8, 8), [(0, 0, 8, 8)] * 3),
}
LABORIOUS = {
    "padded jpeg": PICTURE[:2] + b"\xff" * QUICK_JPEG_BYTES + PICTURE[2:],
    "many segments": PICTURE[:2] + b"\xff\xfe\0\2" * 1000 + PICTURE[2:],
    "many chunks": PNG[:33] + chunk_of(b"IDAT") * QUICK_STEPS + PNG[33:],
}


@pytest.mark.parametrize("name", USUAL)
def test_usual_files_are_checked_quickly(name, inspected):
    assert inspect_quickly(USUAL[name], Limits()) == inspected(USUAL[name])


@pytest.mark.parametrize("name", LABORIOUS)
def test_laborious_files_are_left_to_the_full_check(name, inspected):
    assert inspect_quickly(LABORIOUS[name], Limits()) is None
    assert inspect(LABORIOUS[name], Limits()) == inspected(LABORIOUS[name])

"""A render process searches a JPEG for faces once, in the whole upright picture."""

import io
from unittest.mock import Mock

import pytest
from PIL import Image, ImageOps

from common.domain.processings.render_options import RenderOptions
from common.formats import Limits
from tests.support.files.pictures import exif_block, photo, saved
from worker.imaging import faces
from worker.imaging.decoding import jpeg_covers
from worker.imaging.rendering import render
from worker.pool import known_heads
from worker.pool.files import Files
from worker.pool.last_picture import LastPicture

PHOTO = saved(photo(400, 320), "JPEG", exif=b"Exif\0\0" + exif_block(6))
OTHER = saved(photo(400, 320, seed=2), "JPEG")
# The heads of the faces that `search` finds. The second reaches beyond the picture.
HEADS = "redact:150x180+125+110:{0}|redact:40x46+0+0:{0}"


@pytest.fixture
def search(monkeypatch):
    monkeypatch.setattr(jpeg_covers, "_LEAST_PIXELS", 0)
    found = [faces.Face(200, 200, 100), faces.Face(10, 10, 40)]
    monkeypatch.setattr(faces, "possible_faces", spy := Mock(return_value=found))
    return spy


def by_path(content, steps, last=None):
    target = io.BytesIO()
    render(Files(io.BytesIO(content), target, last=last), steps, Limits(), RenderOptions(is_quick=True))
    return target.getvalue()


@pytest.mark.parametrize("style", ["blur", "ff0000"])
def test_every_size_hides_the_heads_of_one_search(search, style):
    last = LastPicture()

    for rest in ("resize:40", "resize:200", "crop:300x300+9+9|resize:30", "resize:40"):
        result = by_path(PHOTO, f"redact:faces:{style}|{rest}", last)
        last.forget()
        assert result == by_path(PHOTO, f"{HEADS.format(style)}|{rest}")

    search.assert_called_once()
    assert search.call_args.args[0].tobytes() == ImageOps.exif_transpose(Image.open(io.BytesIO(PHOTO))).tobytes()


def test_a_file_without_faces_says_nothing_about_another(search):
    last = LastPicture()
    search.side_effect = [[], search.return_value]

    assert by_path(OTHER, "redact:faces|resize:40", last) == by_path(OTHER, "resize:40")
    assert by_path(PHOTO, "redact:faces|resize:40", last) == by_path(PHOTO, f"{HEADS.format('blur')}|resize:40")


def test_the_oldest_file_is_forgotten(search, monkeypatch):
    monkeypatch.setattr(known_heads, "_MAX_FILES", 1)
    last = LastPicture()

    for content in (PHOTO, OTHER, OTHER, PHOTO):
        by_path(content, "redact:faces|resize:40", last)

    assert search.call_count == 3

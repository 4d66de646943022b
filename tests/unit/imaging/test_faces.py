"""`fill:face` and `fill:faces`.

A fake detector takes red squares for faces.
"""

import io
from types import SimpleNamespace

import numpy as np
import pytest
from PIL import Image, ImageSequence

from common.domain.processings.cost import render_seconds
from common.domain.processings.processing import parse
from common.domain.processings.render_options import DEFAULT_OPTIONS
from common.errors import InvalidProcessing
from common.formats import Format, Limits
from gateway.dialects import Original
from gateway.dialects.canonical import canonical
from gateway.dialects.unsigned_sizes import bounded
from tests.support.files.pictures import exif_block, jpeg, photo, png, with_exif
from tests.support.imaging.rendering import image, is_near, render
from worker.imaging import faces
from worker.imaging.shared_decode import share
from worker.pool.files import open_files, shared_beside

AVATAR = "resize:100x100:fill:face"
MIDDLE = 25, 25, 75, 75


def _red_box(picture):
    red, green, _ = picture.convert("RGB").split()
    return Image.fromarray((np.asarray(red) > 170) & (np.asarray(green) < 110)).getbbox()


def _red_columns(picture):
    """Returns where each red square begins and ends, from the left."""
    red, green, _ = np.asarray(picture.convert("RGB"))[picture.height // 2].T
    return np.flatnonzero(np.diff((red > 170) & (green < 110), prepend=False, append=False)).reshape(-1, 2).tolist()


@pytest.fixture(autouse=True)
def searched(monkeypatch):
    """The sizes of the pictures that the detector got."""
    sizes = []

    def detect(picture):
        sizes.append(picture.size)
        box = _red_box(picture)
        return box and faces.Face((box[0] + box[2]) / 2, (box[1] + box[3]) / 2, box[2] - box[0])

    def detect_all(picture):
        return [
            faces.Face((left + right) / 2, picture.height / 2, right - left) for left, right in _red_columns(picture)
        ]

    monkeypatch.setattr(faces, "_detector", SimpleNamespace(largest=detect, group=detect_all))
    return sizes


def _face(x=400, y=120, side=40, size=(600, 400)):
    picture = Image.new("RGB", size, "white")
    picture.paste("red", (x - side // 2, y - side // 2, x + side // 2, y + side // 2))
    return picture


@pytest.mark.parametrize(
    ("given", "expected"),
    [("FACE", "face"), ("face:2.0", "face"), ("face: 1.50 :down", "face:1.5:down"), ("Faces:down", "faces:down")],
)
def test_the_zoom_has_one_form(given, expected):
    processing = parse(f"resize:9x9:fill:{given}")

    assert processing.canonical == f"resize:9x9:fill:{expected}"
    assert processing.needs_faces
    assert not processing.without_faces().needs_faces
    assert processing.without_faces() == parse("resize:9x9:fill:auto" + ":down" * given.endswith("down"))


@pytest.mark.parametrize(
    "text",
    ["fill:face:0.9", "fill:face:11", "fill:face:2:3", "fill:face:", "fill:auto:2", "fill:faces:2", "fit:face", "face"],
)
def test_other_zooms_are_refused(text):
    with pytest.raises(InvalidProcessing):
        parse(f"resize:9x9:{text}")


@pytest.mark.parametrize(
    ("picture", "steps", "expected"),
    [
        (_face(), AVATAR, MIDDLE),
        (_face().convert("RGBA"), f"{AVATAR}:1.25", (10, 10, 90, 90)),
        (_face(), "resize:200x100:fill:face:5", (90, 40, 110, 60)),
        (_face(), "resize:600x400:fill:face", (200, 100, 400, 300)),
        (_face(), f"{AVATAR}:down", (30, 30, 70, 70)),
        (_face(side=100), f"{AVATAR}:down", MIDDLE),
        (_face(20, 20), AVATAR, (0, 0, 50, 50)),
        (_face(300, 200, 200), f"{AVATAR}:10", MIDDLE),
        (_face(), f"rotate:90|crop:300x300+100+250|resize:200|{AVATAR}", MIDDLE),
        (_face(), f"{AVATAR}|trim|pad:100x100|background:ffffff", MIDDLE),
    ],
)
@pytest.mark.parametrize("stored", [png, lambda picture: jpeg(picture.convert("RGB"))], ids=["png", "jpeg"])
def test_it_centres_the_face_and_zooms_as_far_as_the_picture_allows(tmp_path, stored, picture, steps, expected):
    assert is_near(_red_box(image(tmp_path, stored(picture), f"{steps}|format:png")), expected, 3)


@pytest.mark.parametrize(
    ("columns", "expected"),
    [
        ([(300, 360), (400, 420), (460, 480)], [(10, 70), (110, 130), (170, 190)]),
        ([(20, 100), (400, 420), (460, 480)], [(60, 80), (120, 140)]),
        ([(20, 40), (400, 480)], [(60, 140)]),
        ([(20, 40), (570, 600)], [(170, 200)]),
        ([(300, 560)], [(0, 200)]),
    ],
    ids=["all", "the most", "the larger", "at the edge", "too large"],
)
@pytest.mark.parametrize("stored", [png, jpeg])
def test_a_group_keeps_as_many_whole_faces_as_fit(tmp_path, stored, columns, expected):
    picture = Image.new("RGB", (600, 200), "white")
    for left, right in columns:
        picture.paste("red", (left, 80, right, 120))

    found = _red_columns(image(tmp_path, stored(picture), "resize:200x200:fill:faces|format:png"))

    assert is_near(found, expected, 2)


@pytest.mark.parametrize(("size", "expected"), [("100x100", "resize:120x120:fill:faces"), ("120x80", "resize:120")])
def test_a_url_looks_for_a_group_only_if_something_is_cut_off(size, expected):
    original = Original(Format.JPEG, (600, 400))

    assert canonical(bounded(parse(f"resize:{size}:fill:faces"), original, (90, 120)), original).canonical == expected


@pytest.mark.parametrize("orientation", [2, 6, 7])
def test_a_jpeg_is_searched_upright(tmp_path, searched, orientation):
    content = with_exif(jpeg(_face(1400, 400, 200, (2001, 1301))), exif_block(orientation))

    assert is_near(_red_box(image(tmp_path, content, AVATAR)), MIDDLE, 2)
    assert searched == [(1001, 651) if orientation == 2 else (651, 1001)]


@pytest.mark.parametrize("is_quick", [False, True])
def test_a_small_face_in_a_large_jpeg_keeps_its_detail(tmp_path, is_quick):
    picture = _face(1000, 400, 50, (2000, 1400))
    for x in range(950, 1050, 2):
        picture.paste("black", (x, 352, x + 1, 368))

    result = Image.open(io.BytesIO(render(tmp_path, jpeg(picture), f"{AVATAR}:down|format:png", is_quick=is_quick)[1]))

    assert np.asarray(result.convert("L"))[6:14, 10:90].std() > 60


def test_every_render_of_a_jpeg_searches_the_same_pixels(tmp_path, searched):
    content = jpeg(_face(1000, 600, 300, (2000, 1400)))
    alone = render(tmp_path, content, AVATAR)[1]
    render(tmp_path, content, "resize:20x20:fill:face", is_quick=True)
    render(tmp_path, content, "resize:900x900:fill:face|grayscale")
    with open_files(tmp_path / "source", shared_beside(tmp_path / "source")) as files:
        share(files, "resize:500x350:stretch", Limits(), DEFAULT_OPTIONS)

    assert render(tmp_path, content, AVATAR)[1] == alone
    assert searched == [(1000, 700)] * 4


@pytest.mark.parametrize("steps", [AVATAR, "resize:100x100:fill:faces"])
@pytest.mark.parametrize("stored", [png, jpeg])
def test_without_a_face_it_is_auto(tmp_path, stored, steps):
    picture = Image.new("RGB", (1400, 700), "white")
    picture.paste(photo(300, 300).convert("L"), (1050, 200))

    assert (
        render(tmp_path, stored(picture), steps)[1] == render(tmp_path, stored(picture), "resize:100x100:fill:auto")[1]
    )


def test_all_frames_share_the_crop_of_the_first_that_shows_something(tmp_path, searched):
    content = io.BytesIO()
    _face(-100).save(content, "GIF", save_all=True, append_images=[_face(), _face(408)], duration=50)

    blank, first, moved = map(_red_box, ImageSequence.Iterator(image(tmp_path, content.getvalue(), AVATAR)))

    assert (blank, len(searched)) == (None, 1)
    assert is_near((first, moved), (MIDDLE, (35, 25, 85, 75)), 1)


def test_an_svg_is_drawn_at_the_size_of_the_crop(tmp_path):
    svg = (
        b'<svg xmlns="http://www.w3.org/2000/svg" width="64" height="32">'
        b'<rect x="40" y="8" width="4" height="4" fill="red"/></svg>'
    )

    assert image(tmp_path, svg, f"{AVATAR}:down").getchannel("A").getbbox() == MIDDLE


@pytest.mark.parametrize("steps", ["resize:600x400:fill:face", "resize:300x200:fill:face:3:down"])
def test_a_url_keeps_its_zoom_if_the_shape_stays(steps):
    assert canonical(parse(steps), Original(Format.JPEG, (600, 400))).canonical == steps


@pytest.mark.parametrize(("side", "widths", "expected"), [(100, (), 100), (900, (), 400), (100, (128,), 128)])
def test_an_unsigned_url_never_enlarges_a_face(side, widths, expected):
    result = bounded(parse(f"resize:{side}x{side}:fill:face:3"), Original(Format.JPEG, (600, 400)), widths)

    assert result.canonical == f"resize:{expected}x{expected}:fill:face:3:down"


def test_the_estimate_counts_one_search_for_all_frames():
    with_face, without = (
        render_seconds(parse(each), Format.GIF, (99, 99), 50) for each in (AVATAR, "resize:100x100:fill:auto")
    )

    assert with_face - without == pytest.approx(0.04, abs=0.001)

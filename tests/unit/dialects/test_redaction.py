"""The step `redact` in each dialect, and a source whose `defaults` hide faces."""

from dataclasses import replace
from decimal import Decimal
from uuid import uuid4

import pytest

from common.config.settings import load
from common.domain.delivery.link import signature_of
from common.domain.images.image import Upload
from common.domain.processings.cost import check_cost, render_seconds
from common.domain.processings.processing import parse
from common.errors import ImageNotFound, InvalidParameter, InvalidProcessing, SignatureNeeded
from common.formats import Format
from gateway.dialects import Original
from gateway.url_settings import build_url_parser

PHOTO = Original(Format.JPEG, (1000, 500))
FOCUSED = replace(PHOTO, focus=(Decimal(0), Decimal("0.5")))
WEB = "http://127.0.0.1:9"
CLOUD = {"cloudinary_url": "cloudinary://key:a-secret-that-is-long-enough@demo"}


def request(url, *, is_signed=False, beside=None, **fields):
    sources = {"p": {"origin": f"{WEB}/p/"}, "c": CLOUD}
    sources = {name: {"public": True, "owner": "o"} | each | fields for name, each in sources.items()} | (beside or {})
    parser = build_url_parser(load(sources=sources, presets={"thumb": "resize:100"}))
    url += f"&s={signature_of(parser.link_keys[0], url)}" if is_signed else ""
    return parser.parse(*url.partition("?")[::2])


def steps(url, original=PHOTO, marks=(), **fields):
    return "|".join(step.canonical for step in request(url, **fields).processing(original, marks).steps)


def test_the_step_has_one_form_and_faces_come_first():
    written = "crop:9x9+0+0 | Redact : 4 × 3+2+1 : #FF0000 | redact:face:pixelate | redact:faces | redact:1x1+0+0:blur"

    assert parse(written).canonical == "redact:faces:pixelate|crop:9x9+0+0|redact:4x3+2+1:ff0000|redact:1x1+0+0"
    for wrong in ("redact", "redact:cars", "redact:faces:20", "redact:4x3", "redact:0x3+0+0", "redact:faces:blur:5"):
        with pytest.raises(InvalidProcessing):
            parse(wrong)


def test_the_search_counts_for_every_frame():
    faces = parse("resize:100|redact:faces")

    assert 2 < render_seconds(faces, Format.JPEG, (4000, 3000), 1) < 4
    check_cost(faces, Format.GIF, (480, 270), 20, 30)
    with pytest.raises(InvalidProcessing, match=r"redact:faces: .*fewer frames"):
        check_cost(faces, Format.GIF, (480, 270), 300, 30)


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("/s/p/a.jpg?rect=0,0,500,500&w=100&face-blur=50", "redact:faces|crop:500x500+0+0|resize:100"),
        ("/s/p/a.jpg?face-pixel=1&preset=thumb", "redact:faces:pixelate|resize:100"),
        (f"/imgproxy/insecure/w:100/bd:5:face/plain/{WEB}/p/a.jpg", "redact:faces|resize:100"),
        (
            f"/imgproxy/insecure/rot:90/ba:5:0.1:0.2:0.25:0.5:0:0:1:0.0011/plain/{WEB}/p/a.jpg",
            "redact:250x250+100+100|redact:1000x1+0+0|rotate:90",
        ),
        ("/cloudinary/demo/image/upload/w_100/e_pixelate_faces:9/a", "redact:faces:pixelate|resize:100"),
        (
            "/cloudinary/demo/image/upload/w_100/c_fill,e_blur_region,x_10,y_5,w_20,h_0.5/a",
            "resize:100|redact:20x25+10+5",
        ),
        ("/cloudinary/demo/image/upload/e_pixelate_region,g_south,h_100/a", "redact:1000x100+0+400:pixelate"),
        # The bounds halve the picture, and the area with it.
        ("/cloudinary/demo/image/upload/w_2000/e_blur_region,x_201,y_100,w_400,h_200/a", "redact:201x100+100+50"),
    ],
)
def test_each_dialect_means_it_but_only_with_permission(url, expected):
    assert steps(url, unsigned=["redact", "rotate"]) == expected
    with pytest.raises(SignatureNeeded, match="redact"):
        steps(url, unsigned=["rotate"])


@pytest.mark.parametrize(
    "url",
    [
        "/s/p/a.jpg?face-blur=much",
        f"/imgproxy/insecure/bd:5:face:car/plain/{WEB}/p/a.jpg",
        f"/imgproxy/insecure/ba:5:0.1:0.1:0.5/plain/{WEB}/p/a.jpg",
        "/cloudinary/demo/image/upload/e_blur_region,g_ocr_text/a",
        "/cloudinary/demo/image/upload/e_trim/e_blur_region,w_10/a",
    ],
)
def test_what_cannot_be_hidden_is_refused(url):
    with pytest.raises(InvalidParameter):
        steps(url, unsigned=["all"])


@pytest.mark.parametrize("original", [PHOTO, Original(Format.SVG, (100, 50)), replace(PHOTO, orientation=6)])
def test_a_sources_default_holds_in_every_dialect(original):
    urls = [
        *(
            f"/s/p/a.jpg?{query}"
            for query in ("", "face-pixel=0", "face-pixel=", "face-pixel64=MA", "preset=thumb", "w=9&amp;h=9")
        ),
        f"/imgproxy/insecure/c:10:10/bd:0/plain/{WEB}/p/a.jpg",
        f"/thumbor/unsafe/0x0:10x10/{WEB}/p/a.jpg",
        "/cloudinary/demo/image/upload/t_thumb/a",
        f"/cloudinary/demo/image/fetch/w_10/{WEB}/p/a.jpg",
    ]
    signed = [
        f"/s/p/a.jpg?{query}" for query in ("face-pixel=", "face-pixel=false", "face-blur=0", "steps=crop:9x9+0+0")
    ]

    for url in (*urls, *signed):
        assert steps(url, original, is_signed=url in signed, defaults="face-pixel=100").startswith(
            "redact:faces:pixelate"
        ), url
    assert "redact" not in steps("/s/p/a.jpg?face-pixel=0", original, is_signed=True, defaults="face-pixel=100")


def test_a_watermark_from_such_a_source_has_its_faces_hidden():
    people = {"people": {"origin": f"{WEB}/people/", "owner": "o", "defaults": "face-blur=1"}}
    mark = Upload(
        id=uuid4(),
        owner="o",
        filename="",
        content_type=Format.JPEG,
        size_bytes=1,
        sha256="",
        width=9,
        height=9,
        request_id="",
    )

    def marked(query, **fields):
        return steps(f"/s/p/a.jpg?{query}", marks=(mark,) * ("mark=" in query), is_signed=True, beside=people, **fields)

    assert parse(marked(f"mark={WEB}/people/b.jpg")).steps[-1].hides_faces
    assert marked(f"mark={WEB}/people/b.jpg&face-blur=0", defaults="face-blur=1").endswith(":redact")
    assert marked(f"steps=watermark:{mark.id}", defaults="face-blur=1").endswith(":redact")
    assert "redact" not in marked("mark=logo.png")


def test_an_outer_source_does_not_show_them():
    with pytest.raises(ImageNotFound):
        request("/s/p/in/a.jpg", beside={"in": {"origin": f"{WEB}/p/in/", "public": True, "defaults": "face-blur=1"}})


@pytest.mark.parametrize(
    "url",
    [
        "/s/p/a.jpg?w=100&h=100&fit=crop&steps=redact:20x20%2B5%2B5",
        f"/imgproxy/insecure/rs:fill:100:100/-/ba:5:0.05:0.05:0.2:0.2/plain/{WEB}/p/a.jpg",
        "/cloudinary/demo/image/upload/c_fill,w_100,h_100/e_blur_region,x_5,y_5,w_20,h_20/a",
    ],
)
def test_the_focus_does_not_move_a_crop_in_which_an_area_is_hidden(url):
    assert steps(url, FOCUSED, is_signed="steps=" in url, unsigned=["redact"]) == "resize:100x100:fill|redact:20x20+5+5"


def test_a_crop_keeps_the_focus_if_the_area_counts_in_the_original():
    hidden_first = "/cloudinary/demo/image/upload/e_blur_region,x_5,y_5,w_20,h_20/c_fill,w_100,h_100/a"
    expected = "redact:20x20+5+5|resize:100x100:fill:left"

    assert steps("/s/p/a.jpg?w=100&h=100&fit=crop", FOCUSED, defaults="steps=redact:20x20%2B5%2B5") == expected
    assert steps(hidden_first, FOCUSED, unsigned=["redact"]) == expected

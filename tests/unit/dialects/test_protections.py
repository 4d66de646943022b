"""The steps that a source's protections lead to.

tests/unit/sources/test_protections_hold.py looks at the pixels.
"""

from dataclasses import replace

import pytest

from common.config.settings import load
from common.errors import ImageNotFound, InvalidLink, InvalidProcessing, WrongConfiguration
from common.formats import Format
from gateway.dialects.file_at_url import file_at
from gateway.url_settings import build_url_parser
from tests.support.by_path.unsigned_urls import KEYS, signed
from tests.support.by_path.watermark_urls import LOGO, PHOTO
from tests.support.settings import empty_folder  # noqa: F401 - a fixture

WEB = "http://localhost/p/"
AREA = "redact:100x100+100+100:000000"
PRESETS = {
    "padded": "pad:1200x1600",
    "round": "corners:400",
    "poster": "second:0|resize:100",
    "cover": "page:1|resize:100",
}
ADDRESSES = f"/imgproxy/_/plain/{WEB}a.jpg", f"/thumbor/unsafe/{WEB}a.jpg", f"/cloudinary/demo/image/fetch/{WEB}a.jpg"


def parser(defaults="", beside=None, **settings):
    sources = (beside or {}) | {"p": {"origin": WEB, "defaults": defaults, "unsigned": ["all"]}}
    sources["c"] = {"cloudinary_url": f"cloudinary://1:{'s' * 20}@demo"}
    sources = {name: {"public": True, "owner": "o"} | each for name, each in sources.items()}
    return build_url_parser(
        load(sources=sources, presets=PRESETS, imgproxy_presets=["cover=pg:0/w:100", "small=w:100"], **settings)
    )


def steps(defaults, url, original=PHOTO, *, is_signed=False):
    urls = parser(defaults, **KEYS)
    url = url if url.startswith("/") else f"/s/p/a.jpg?{url}"
    url = signed(urls, url) if is_signed else url
    request = urls.parse(*url.partition("?")[::2])
    made = request.processing(original, (LOGO,) * len(request.mark_paths))
    return "|".join(step.canonical for step in made.steps).replace(f"watermark:{LOGO.id}", "mark")


@pytest.mark.parametrize("url", ["", "steps=", *ADDRESSES])
@pytest.mark.parametrize("kind", [Format.JPEG, Format.SVG])
def test_every_dialect_gets_the_protections_in_steps(url, kind):
    assert (
        steps(f"steps=redact:faces|{AREA}|watermark:{LOGO.id}", url, replace(PHOTO, kind=kind))
        == f"redact:faces|{AREA}|mark"
    )


@pytest.mark.parametrize(
    ("defaults", "query", "expected"),
    [
        ("", "w=600&flip=h", f"{AREA}|resize:600|mirror"),
        ("", "blur=50", f"{AREA}|blur:10"),
        ("", "rect=0,0,500,500", f"crop:500x500+0+0|{AREA}"),
        ("w=600&", "q=50", f"resize:600|{AREA}"),
        ("w=600&flip=h&", "w=&flip=", "redact:200x200+800+200:000000"),
        ("w=400&h=400&fit=crop&", "w=&h=", "redact:200x200+400+200:000000"),
        ("trim=auto&", "q=50", f"trim:10|{AREA}"),
    ],
)
@pytest.mark.parametrize("is_signed", [False, True])
def test_hidden_area_is_that_of_the_url_without_parameters(defaults, query, expected, is_signed):
    assert steps(f"{defaults}steps={AREA}", query, is_signed=is_signed) == expected


@pytest.mark.parametrize(
    ("defaults", "query"),
    [
        (f"trim=auto&steps={AREA}", "w=600"),
        ("mark=m.png", "preset=padded&trim=auto"),
        ("txt=a", "preset=padded&trim=auto"),
        ("mark=m.png", "preset=round&rect=0,0,100,100"),
    ],
)
def test_url_is_refused_if_only_the_worker_could_place_a_protection(defaults, query):
    with pytest.raises(InvalidLink, match="crop"):
        steps(defaults, query)


@pytest.mark.parametrize(
    ("place", "query", "expected"),
    [
        ("&mark-x=1000&mark-y=700", "", "mark:at:start+1000:start+700:100p:100p:1:down"),
        ("&mark-x=1000&mark-y=700", "w=1000", "resize:1000|mark:at:end+0:end+0:200:100:1:down"),
        ("", "w=200", "resize:200|mark:at:end+5:end+5:100p:100p:1:down"),
        ("", "trim=auto", "trim:10|mark:at:end+0.417p:end+0.625p:100p:100p:1:down"),
        ("", "rect=0,400,1200,5", "crop:1200x5+0+400|mark:at:end+5:start+0:10:5:1:down"),
        (
            "",
            "preset=padded&rect=0,0,1200,1500",
            "pad:1200x1600|crop:1200x1500+0+0|mark:at:end+5:end+300:200:100:1:down",
        ),
        (
            "",
            "preset=padded&fit=crop&w=1200&h=400",
            "pad:1200x1600|resize:1200x400:fill|mark:at:end+5:end+5:100p:100p:1:down",
        ),
    ],
)
def test_watermark_moves_only_if_it_would_miss_the_picture(place, query, expected):
    assert steps(f"mark=m.png{place}", query) == expected


@pytest.mark.parametrize("kind", [Format.JPEG, Format.SVG])
@pytest.mark.parametrize(
    ("url", "expected"),
    [
        *((url, f"redact:faces|{AREA}") for url in ADDRESSES[:2]),
        ("steps=flip&face-blur=0", f"redact:faces|{AREA}|flip"),
        ("w=600", f"redact:faces|{AREA}|resize:600|mark"),
        ("w=600&steps=redact:9x9+1+1", "resize:600|redact:9x9+1+1"),
        ("fm=blurhash&steps=redact:9x9+1+1", f"redact:faces|{AREA}|redact:9x9+1+1"),
        ("fm=blurhash&steps=", ""),
    ],
)
def test_signed_url_keeps_what_is_hidden_unless_its_steps_replace_that(url, expected, kind):
    assert (
        steps(f"steps=redact:faces|{AREA}|watermark:{LOGO.id}", url, replace(PHOTO, kind=kind), is_signed=True)
        == expected
    )


def test_signed_url_without_parameters_may_enlarge_before_an_area_that_cannot_be_traced():
    assert (
        steps(f"w=900&h=900&fit=crop&crop=entropy&steps={AREA}", "q=50", is_signed=True)
        == f"resize:900x900:fill:auto|{AREA}"
    )


def test_private_source_has_its_area_where_the_signed_url_has_it():
    urls = parser(
        beside={"own": {"origin": "http://localhost/own/", "public": False, "defaults": f"steps=grayscale|{AREA}"}}
    )
    request = urls.parse(*signed(urls, "/s/own/a.svg?w=300").split("?"))

    assert request.processing(replace(PHOTO, kind=Format.SVG, size=(6000, 6000))).steps[0].canonical == AREA


def test_signed_url_is_refused_if_the_area_cannot_be_traced():
    with pytest.raises(InvalidProcessing, match="empty steps="):
        steps(f"trim=auto&steps={AREA}", "w=600", is_signed=True)


@pytest.mark.parametrize(("defaults", "meant"), [(f"steps={AREA}", "p"), ("face-blur=1", "p"), ("mark=m.png", "open")])
def test_signed_address_means_the_source_that_hides_something(defaults, meant):
    urls = parser(defaults, {"open": {"origin": WEB, "public": False}}, **KEYS)

    for url in (signed(urls, each) for each in ADDRESSES[:2]):
        assert urls.parse(url, "").source.name == file_at(urls, url, "").source.name == meant


@pytest.mark.parametrize(
    ("defaults", "url", "expected"),
    [
        ("px=8", "px=0", "pixelate:8"),
        ("blur=50", "rect=0,0,9,9", "blur:10|crop:9x9+0+0"),
        ("blur=50", "w=600", "blur:10|resize:600|blur:10"),
        ("w=600&blur=50", "q=50", "resize:600|blur:10"),
        ("w=600&blur=50", "w=", "blur:20"),
        ("w=600&px=8", ADDRESSES[1], "pixelate:16"),
        ("w=60&blur=50", "w=", "resize:60|blur:10|resize:1200"),
        (f"px=8&steps={AREA}", "w=600&px=", f"{AREA}|pixelate:8|resize:600"),
    ],
)
def test_blur_and_pixelation_keep_their_strength_relative_to_the_original(defaults, url, expected):
    assert steps(defaults, url) == expected


@pytest.mark.parametrize(
    ("url", "expected"),
    [("blur=0", ""), ("blur=5", "blur:1"), ("rect=0,0,9,9", "blur:10|crop:9x9+0+0"), (ADDRESSES[0], "blur:10")],
)
def test_signed_url_keeps_a_blur_unless_it_has_its_own(url, expected):
    assert steps("blur=50", url, is_signed=True) == expected


def test_picture_that_is_too_small_for_the_text_is_refused():
    assert "text" in steps("txt=a", "w=10")
    with pytest.raises(InvalidLink, match="too small"):
        steps("txt=a", "rect=0,0,1,500")


def test_gradient_may_not_blank_the_picture_under_a_watermark():
    assert "overlay" in steps("mark=m.png", f"/imgproxy/_/gr:0.8/plain/{WEB}a.jpg")
    with pytest.raises(InvalidLink, match="gradient"):
        steps("mark=m.png", f"/imgproxy/_/gr:1/plain/{WEB}a.jpg")


def test_description_gets_the_blur_but_no_text():
    assert steps("blur=50&txt=a", "fm=blurhash&blur=&txt=") == "blur:10"


def test_default_preset_of_imgproxy_protects_each_source_and_hides_none():
    sources = {"all": {"origin": "http://localhost/", "public": True}, "p": {"origin": WEB, "public": True}}
    urls = build_url_parser(load(sources=sources, imgproxy_presets=["default=pix:8"]))

    assert all(source.is_protected for source in urls.sources.values())
    assert urls.parse("/s/all/p/a.jpg", "").processing(PHOTO).steps[0].canonical == "pixelate:8"


def test_start_is_refused_if_the_default_presets_watermark_cannot_be_drawn():
    with pytest.raises(WrongConfiguration, match="IMGPROXY_WATERMARK_PATH"):
        _ = build_url_parser(load(sources={"p": {"origin": WEB, "public": True}}, imgproxy_presets=["default=wm:1"]))


def test_signed_url_may_remove_protections():
    assert steps(f"mark=m.png&steps={AREA}", "mark=&steps=", is_signed=True) == ""


@pytest.mark.parametrize(
    ("url", "allowed", "refused"),
    [
        ("/s/p/a.mp4?preset=poster&{}", "fm=png&q=50&page=2", "video-thumbnail=3"),
        ("/s/p/a.pdf?preset=cover&{}", "page=1", "page=2"),
        (f"/imgproxy/_/{{}}/plain/{WEB}a.pdf", "pr:small/pg:1", "pr:cover/pg:1"),
        (f"/imgproxy/_/{{}}/plain/{WEB}a.mp4", "pr:cover", "pr:small/vts:3"),
        (f"/imgproxy/info/_/{{}}/plain/{WEB}a.pdf", "pr:small/pg:1", "pr:cover/pg:1"),
        (f"/imgproxy/info/_/{{}}/plain/{WEB}a.mp4", "pr:cover", "pr:small/vts:3"),
        ("/cloudinary/demo/image/upload/{}/a", "t_poster/pg_2", "t_cover/pg_2"),
    ],
)
def test_presets_only_keeps_the_second_and_the_page(url, allowed, refused):
    strict = parser(presets_only=True)
    strict.parse(*url.format(allowed).partition("?")[::2])
    parser().parse(*url.format(refused).partition("?")[::2])
    with pytest.raises(InvalidLink, match="only presets"):
        strict.parse(*url.format(refused).partition("?")[::2])


def test_unsigned_address_means_the_protected_source():
    beside = {"files": {"origin": WEB, "files": ["pdf"], "public": False}, "all": {"origin": "http://localhost/"}}
    urls = parser(f"steps={AREA}", beside, **KEYS)

    for url in ADDRESSES:
        assert urls.parse(url, "").source.name == file_at(urls, url, "").source.name == "p"
    for url in "/s/files/a.jpg?w=9", f"/imgproxy/_/raw:1/plain/{WEB}a.pdf":
        assert urls.parse(*signed(urls, url).partition("?")[::2]).source.name == "files"
    with pytest.raises(ImageNotFound):
        urls.parse("/s/all/p/a.jpg", "")


def test_faces_stay_hidden_in_another_sources_watermark():
    beside = {"o": {"origin": "http://localhost/o/", "defaults": f"mark={WEB}logo.png"}}

    [mark] = parser("steps=redact:faces", beside).parse("/s/o/a.jpg", "").processing(PHOTO, (LOGO,)).steps

    assert mark.hides_faces


def test_only_a_signed_zero_turns_off_the_sources_face_parameter():
    assert steps("face-blur=1", "w=600", is_signed=True).startswith("redact:faces")
    assert steps("face-blur=1", "w=600&face-blur=0", is_signed=True) == "resize:600"

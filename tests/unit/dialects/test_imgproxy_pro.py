"""The options of imgproxy's paid edition.

The examples and the encrypted address are those of its documentation.
"""

import hmac
from base64 import urlsafe_b64encode
from uuid import UUID

import pytest

from common.config.settings import load
from common.domain.images.image import Upload
from common.errors import InvalidLink, InvalidParameter, InvalidProcessing, SignatureNeeded
from common.formats import Format
from gateway.dialects import Original, imgproxy
from gateway.dialects.file_at_url import file_at
from gateway.dialects.ignored_names import ignored_names
from gateway.url_settings import build_url_parser
from tests.support.by_path.sources import DAMAGED, NEW, made, shop, shown

WEB = "http://127.0.0.1:9"
PHOTO = Original(Format.JPEG, (2000, 1000))
LOGO = Original(Format.PNG, (200, 100))
KEYS = {"imgproxy_key": "6b6579", "imgproxy_salt": "73616c74"}
ENCRYPTION = {"imgproxy_source_url_encryption_key": "1eb5b0e971ad7f45324c1bb15c947cb207c43152fa5c6c7f35c4f36e0c18e0f1"}
ENCRYPTED = "p5VjorNdhs7mRRw8gA9TWoRlGci3l1kuzqN43UQlRaRIQ0qtBKW3qFABIsx-ZRz_cVc8iVTYbhsNsxNBL1BHaQ"
# The address that it stands for. It is only an alias of a source in memory.
ALIAS = "http://example.com/images/"


def coded(text):
    return urlsafe_b64encode(text.encode()).decode().rstrip("=")


def signed(path):
    signature = urlsafe_b64encode(hmac.digest(b"key", f"salt{path}".encode(), "sha256")).decode().rstrip("=")
    return f"/imgproxy/{signature}{path}"


def request(options, *, is_signed=True, unsigned=(), presets=(), other=None):
    sources = {
        "p": {"origin": f"{WEB}/p/", "public": True, "unsigned": unsigned},
        "o": {"origin": f"{WEB}/o/", **(other or {})},
    }
    parser = build_url_parser(
        load(sources=sources, imgproxy_presets=[*presets], imgproxy_watermark_url=f"{WEB}/p/logo.png", **KEYS)
    )
    path = f"/{options}/plain/{WEB}/p/a.jpg"
    return parser.parse(signed(path) if is_signed else f"/imgproxy/unsafe{path}", "")


def steps(options, original=PHOTO, **how):
    parsed = request(options, **how)
    facts = {"owner": "o", "filename": "", "content_type": Format.PNG, "size_bytes": 1, "sha256": "", "request_id": ""}
    marks = tuple(Upload(id=UUID(int=at), width=9, height=9, **facts) for at in range(len(parsed.mark_paths)))
    return (
        parsed.processing(original, marks)
        .canonical.replace("00000000-0000-0000-0000-00000000000", "")
        .removesuffix("|quality:80")
    )


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("w:500/col:0.5:f00:1/gr:0.8::up:0.2", "resize:500|overlay:ff000080:keep-alpha|overlay:000000cc:up:0.2:1"),
        ("gr:1:fff:-45", "overlay:ffffffff:315"),
        ("rs:fill:300:300/g:obj:face", "resize:300x300:fill:faces"),
        ("rs:fill:300:300/g:obj:all", "resize:300x300:fill:faces"),
        ("crop:100:200:nowe:300:400/crop_ar:1:1", "crop:200x200+300+400"),
        ("c:100:200:nowe/car:1", "crop:100x100+0+0"),
        ("c:1900:100/car:1:1", "crop:1000x1000+500+0"),
        ("autoquality:size:10240:10:70", "quality:70|max-bytes:10240"),
        ("rs:fit:500:500/-/trim:10", "resize:500|trim:10"),
        ("width:500/crop:1000/-/trim:10/-/w:50", "crop:1000x1000+500+0|resize:500|trim:10|resize:50:down"),
        ("f:png/w:500/-/c:0.5:0.5:nowe/-/rot:90", "resize:500|crop:250x125+0+0|rotate:90|format:png"),
        (
            f"rs:fit:500:500/wm:0.5:nowe/wmu:{coded(f'{WEB}/p/1.png')}/wms:40:0/-/bl:2/wm:0.7:soea",
            "resize:500|watermark:0:at:start+0:start+0:40:0:0.5|blur:2|watermark:1:at:end+0:end+0:0:0:0.7",
        ),
        (
            f"wm:0.5:soea:10:10/wmt:{coded('A & B')}",
            f"text:~{coded('A & B')}:size=16:color=00000080:at=bottom-right:pad=10",
        ),
    ],
)
def test_options_become_steps(options, expected):
    assert steps(options) == expected


def test_a_presets_pipelines_merge_with_the_urls():
    preset = "test=width:300/height:300/-/width:200/height:200/-/width:100/height:200"

    assert steps("width:400/-/preset:test/width:500/-/width:600", presets=[preset]) == steps(
        "width:400/-/width:500/height:300/-/width:600/height:200/-/width:100/height:200"
    )
    with pytest.raises(InvalidProcessing, match="20 steps"):
        steps("/-/".join(["bl:1"] * 21))


@pytest.mark.parametrize(("given", "whole"), [("s3://b/m.png", "s3://b/m.png"), ("m.png", f"{WEB}/m.png")])
def test_only_a_relative_watermark_or_fallback_gets_the_base(given, whole):
    options = imgproxy.parse(
        f"/wm:1/wmu:{coded(given)}/fiu:{coded(given)}/plain/a.jpg", imgproxy.Config(base_url=f"{WEB}/")
    )

    assert options.marks[0].address == options.fallback == whole


@pytest.mark.parametrize("is_signed", [True, False])
def test_each_pipeline_has_its_own_background(is_signed):
    found = steps("bg:f00/pd:10/-/bg:00f/pd:10", is_signed=is_signed)

    assert found == "pad:2020x1020|overlay:ff0000ff:under|pad:2040x1040|background:0000ff"


@pytest.mark.parametrize(
    ("place", "end"), [("ce:100:-0.25", "0.7x0.25:pad=0"), ("so:-50:5", "0.4x1:pad=5"), ("ce:9999:25", "1x0.6:pad=0")]
)
def test_offsets_move_a_centred_text(place, end):
    assert steps(f"w:500/wm:1:{place}/wmt:{coded('Hi')}").endswith(f":at={end}:align=center")


@pytest.mark.parametrize(
    ("kind", "expected"), [(Format.PDF, "3 None"), (Format.MP4, "None 2.3"), (Format.PNG, "None None")]
)
def test_info_describes_the_named_page_or_frame(kind, expected):
    parser = build_url_parser(load(sources={"p": {"origin": WEB, "public": True, "defaults": "face-blur=50"}}))
    parsed = parser.parse(f"/imgproxy/info/_/pg:2/vts:2.34/plain/{WEB}/a", "")
    found = parsed.processing(Original(kind, (90, 90)))

    assert (f"{found.page} {found.second and float(found.second)}", found.hides_faces, parsed.options.page) == (
        expected,
        True,
        3,
    )


def test_output_options():
    moving = Original(Format.GIF, (100, 100), frames=5)

    assert ["frame:1" in steps(f"maf:9/da:{flag}", moving) for flag in "01"] == [False, True]
    assert [steps(f"bg:f00/{more}", LOGO) for more in ("bga:0.5", "bga:0.5/f:bmp")] == [
        "overlay:ff000080:under",
        "background:ff0000|format:bmp",
    ]
    assert request("f:best").options.auto_formats == {Format.AVIF, Format.WEBP}


@pytest.mark.parametrize(
    "options",
    [
        f"wm:1/wmt:{coded('<b>Hi</b>')}",
        f"wm:1:re/wmt:{coded('Hi')}",
        "g:obj:cat",
        "t:5/-/c:9:9",
        "st:a/-/st:0",
        "col:2",
    ],
)
def test_what_cannot_be_done_is_refused(options):
    with pytest.raises(InvalidParameter):
        steps(options)


def test_fallback_outside_the_sources_is_ignored():
    outside = request(f"w:9/fiu:{coded('http://127.0.0.1:1/a.jpg')}")

    assert ignored_names(outside.options) == ["fallback_image_url"]
    assert outside.processing(PHOTO).canonical == "resize:9|quality:80"


def test_private_fallback_needs_a_signature():
    options = f"w:9/fiu:{coded(f'{WEB}/o/a.jpg')}"

    assert request(options).fallback.source.name == "o"
    with pytest.raises(InvalidLink, match="signature"):
        request(options, is_signed=False)


@pytest.mark.parametrize(
    ("options", "presets"),
    [
        (f"wm:1/wmu:{coded(f'{WEB}/p/1.png')}", []),
        ("wms:1:1", ["default=wm:1"]),
        (f"wmt:{coded('.')}", ["default=wm:1"]),
        ("/-/".join(["bg:f00", "bg:00f"] * 3), []),
        ("bd:0", ["default=bd:5"]),
        ("pd:100/-/c:50:50:nowe", ["default=wm:1"]),
        ("w:90/-/w:80/-/w:70/-/w:60", []),
    ],
)
def test_an_unsigned_url_cannot_get_around_a_preset_or_the_bounds(options, presets):
    with pytest.raises(SignatureNeeded):
        steps(options, is_signed=False, unsigned=["all"], presets=presets)


def test_unsigned_urls_need_the_step_and_keep_the_watermark_last():
    text = f"wm:1/wmt:{coded('Hi')}"

    assert steps("col:1", is_signed=False).startswith("overlay")
    assert steps(text, is_signed=False, unsigned=["text"]).startswith("text")
    with pytest.raises(SignatureNeeded):
        steps(text, is_signed=False)
    for options in ("w:500/-/c:50:50", "pr:marked:cut"):
        found = steps(options, is_signed=False, presets=["default=wm:1", "marked=wm:0.5", "cut=-/c:50:50"])
        assert found.rpartition("|")[2].startswith("watermark")


def test_a_fallback_gets_the_rules_of_its_own_source():
    options = f"w:9/fiu:{coded(f'{WEB}/o/a.jpg')}"
    fallback = request(options, is_signed=False, other={"public": True, "defaults": "face-blur=1&mark=m.png"}).fallback

    assert (fallback.processing(PHOTO).hides_faces, [each.path for each in fallback.mark_paths]) == (True, ["m.png"])


async def test_a_missing_picture_gets_its_fallback():
    async with shop() as world:
        world.origin.files["other.jpg"] = NEW
        url = f"/imgproxy/unsafe/w:9/fiu:{coded(f'{WEB}/media/other.jpg')}/plain/{WEB}/media/none.jpg"

        assert await shown(world, url) == made(NEW, "resize:9|quality:80")


async def test_an_encrypted_address_needs_a_signature_and_is_never_shown():
    path = f"/rs:fit:30:30/att:1/enc/{ENCRYPTED[:20]}/{ENCRYPTED[20:]}.png"
    async with shop(KEYS | ENCRYPTION, aliases=[ALIAS]) as world:
        responses = []
        for content in (NEW, DAMAGED):
            world.origin.files["curiosity.jpg"] = content
            responses.append(await world.http.get(signed(f"/cb:{len(content)}/q:{len(responses) + 1}{path}")))
        responses += [await world.http.get(url) for url in (f"/imgproxy/unsafe{path}", signed(path[:-8]))]

        assert [each.status_code for each in (responses[0], *responses[2:])] == [200, 403, 422]
        assert "curiosity" not in str([(each.text, each.headers) for each in responses])
        parser = world.app.state.gateway.url_parser
        assert file_at(parser, signed(path), "http://gateway").path == "curiosity.jpg"
        for forged in (
            f"/imgproxy/unsafe{path}",
            signed(path).replace("30:30", "31:31"),
            f"/imgproxy/info/_/enc/{ENCRYPTED}",
        ):
            with pytest.raises(InvalidLink):
                file_at(parser, forged, "http://gateway")

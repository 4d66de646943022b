import base64
import hmac
import json
import random
from datetime import UTC, datetime
from decimal import Decimal
from io import BytesIO
from pathlib import Path

import pytest
from PIL import Image

from common.domain.processings import processing
from common.domain.processings.size_limits import check_step_sizes
from common.errors import InvalidParameter, InvalidProcessing, UnsupportedOptions
from common.formats import Format, Limits
from gateway.dialects import Original
from gateway.dialects.canonical import canonical
from gateway.dialects.imgproxy import Config, is_valid_signature, option_names, parse
from tests.support.imaging.rendering import corners, image, is_near

DATA = Path(__file__).parents[2] / "data/dialects"
WIDE = Original(Format.PNG, (300, 200))
PLAIN = Config()
KEYED = Config(keys=((b"old", b"pepper"), (b"key", b"salt")))
SIGNATURE = "yNZ_4mMWV9m-ZTsZehnTUuRQCfFL93D5m_ZURuhVRRA"
VECTOR = "/rs:fit:100/aHR0cDovLzEyNy4wLjAuMTo0MTIwMC93aWRlLmpwZw"
PRESETS = Config(
    presets=("default=q:70", "thumb=rs:fill:50:50/bl:2", "# a comment", "", " loop = pr:thumb:loop/f:jpg", "mark=wm:1")
)


def wanted(options, config=PLAIN):
    return parse(f"/{options}/plain/a.png" if options else "/plain/a.png", config)


def steps(options, original=WIDE, config=PLAIN):
    asked = wanted(options, config)
    return canonical(asked.processing(original), original, picks_format=bool(asked.auto_formats)).canonical


@pytest.mark.slow
@pytest.mark.parametrize("name", ["imgproxy.jsonl", "imgproxy-combined.jsonl"])
def test_recorded_results_of_imgproxy(tmp_path, name):
    rows = [json.loads(line) for line in (DATA / name).read_text().splitlines()]
    wrong = []
    for row in rows:
        with Image.open(DATA / row["file"]) as picture:
            text = steps(row["options"], Original(Format[picture.format], picture.size))
        result = image(tmp_path, (DATA / row["file"]).read_bytes(), text)
        colours = corners(result.convert("RGB"))
        is_alike = is_near(result.size, row["size"], 1) and is_near(colours, row["colours"], 12)
        if result.format.lower() != row["format"] or not is_alike:
            wrong.append((row, text, result.format, result.size, colours))

    assert rows
    assert wrong == []


def test_any_of_the_keys_signs():
    assert is_valid_signature(KEYED, SIGNATURE, VECTOR)
    assert not is_valid_signature(KEYED, SIGNATURE, VECTOR.replace("100", "101"))
    assert not is_valid_signature(Config(keys=KEYED.keys[:1]), SIGNATURE, VECTOR)
    assert not is_valid_signature(PLAIN, SIGNATURE, VECTOR)
    assert "pepper" not in repr(KEYED)


@pytest.mark.parametrize("given", ["", "insecure", "é\ud800", SIGNATURE[:8], SIGNATURE + "A"])
def test_other_text_is_no_signature(given):
    assert not is_valid_signature(KEYED, given, VECTOR)


def test_short_signatures():
    short = Config(keys=KEYED.keys, signature_size=6)
    assert is_valid_signature(short, SIGNATURE[:8], VECTOR)
    assert not is_valid_signature(short, SIGNATURE, VECTOR)


def test_a_path_that_a_proxy_has_changed_keeps_its_signature_and_meaning():
    signed = "/w:100/plain/https://example.com/a.png"
    sent = "/w%3A100/plain/https:/example.com/a.png"
    signature = base64.urlsafe_b64encode(hmac.digest(b"key", b"salt" + signed.encode(), "sha256")).decode().rstrip("=")

    assert is_valid_signature(KEYED, signature, sent)
    assert parse(sent, PLAIN).address == "https://example.com/a.png"
    assert parse(sent, PLAIN).processing(WIDE) == parse(signed, PLAIN).processing(WIDE)


@pytest.mark.parametrize(
    ("path", "base_url", "address", "kind"),
    [
        (VECTOR, "", "http://127.0.0.1:41200/wide.jpg", None),
        (
            "/f:png/aHR0cDovLzEy/Ny4wLjAuMTo0MTIw/MC93aWRlLmpwZw==.webp",
            "",
            "http://127.0.0.1:41200/wide.jpg",
            Format.WEBP,
        ),
        ("/plain/http://a:81/b.png@jpg", "", "http://a:81/b.png", Format.JPEG),
        ("/plain/http%3A%2F%2Fa%2Fb%402x.png%3Fv=1@", "", "http://a/b@2x.png?v=1", None),
        ("/plain/http://a/K%C3%B6ln%201+2%2520.png", "", "http://a/K%C3%B6ln%201+2%20.png", None),
        ("/plain/s3://a/100%25%23.png", "", "s3://a/100%25%23.png", None),
        ("/plain/local:/a.png", "", "local:///a.png", None),
        ("/plain/a.png", "https://b/c/", "https://b/c/a.png", None),
        ("/plain/https://b/c/a.png", "https://b/c/", "https://b/c/a.png", None),
        ("/plain/https://other/a.png", "https://b/c/", "https://b/c/https://other/a.png", None),
    ],
)
def test_address_and_extension(path, base_url, address, kind):
    asked = parse(path, Config(base_url=base_url))
    assert (asked.address, asked.processing(WIDE).format) == (address, kind)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("rs:fill:100:100", "resize:100x100:fill"),
        ("w:90/h:90/rs:::60", "resize:90"),
        ("s:600:600:true:true:no", "resize:600|pad:600x600:top"),
        ("w:600/el:yes", ""),
        ("rot:-90", "rotate:270"),
        ("rot:360/bl:0/sh:0/pix:1/pd:0/mb:0/wm:0/raw:false/cb:1/ar:1", ""),
        ("pd:1:2/pix:5/sh:1/bl:2.5/w:30", "resize:30|blur:2.5|sharpen:1.1|pixelate:5|margin:1:2"),
        ("bl:500/pix:5000", "blur:100|pixelate:1000"),
        ("bg:F80", "background:ff8800"),
        ("bg:255:128:0", "background:ff8000"),
        ("bg:f80/bg:", ""),
        ("rs:fill:50:50/g:sm", "resize:50x50:fill:auto"),
        ("c:100:50:sm", "resize:100x200:fill:auto|resize:100x50:fill:auto"),
        ("f:jpg/mb:5000", "format:jpeg|quality:80|max-bytes:5000"),
        ("f:webp", "format:webp|quality:79"),
        ("f:avif/fq:jxl:1:avif:50", "format:avif|quality:50"),
        ("f:avif/q:40/fq:avif:50", "format:avif|quality:40"),
        ("t:12/rot:90/rs:fill:50:40/g:we/dpr:2", "trim:12|rotate:90|resize:100x80:fill:left:down"),
        ("t:10/rs:fit:50:50:1:1:so/pd:3", "trim:10|resize:50x50|pad:50x50:bottom|margin:3"),
        ("t:10/h:50", "trim:10|resize:x50:down"),
        ("t:10/t:", ""),
    ],
)
def test_steps(options, expected):
    assert steps(options) == canonical(processing.parse(expected or "format:png"), WIDE).canonical


def test_the_image_focus_counts_unless_the_url_has_a_gravity():
    focused = Original(Format.PNG, (300, 200), focus=(Decimal("0.4"), Decimal("0.5")))

    assert steps("rs:fill:50:50/rot:90", focused) == "resize:50x50:fill:0.4x0.5|rotate:90"
    assert steps("rs:fill:100:200", focused) == "crop:100x200+70+0"
    assert steps("rs:fill:50:50/g:ce", focused) == "resize:50x50:fill"


@pytest.mark.parametrize(
    ("kind", "options", "output", "frames"),
    [
        (Format.GIF, "", Format.GIF, 1),
        (Format.GIF, "maf:100", Format.GIF, 5),
        (Format.WEBP, "maf:100", Format.GIF, 5),
        (Format.WEBP, "", Format.PNG, 1),
        (Format.WEBP, "bg:fff", Format.JPEG, 1),
        (Format.WEBP, "f:webp", Format.WEBP, 1),
        (Format.HEIC, "", Format.JPEG, 1),
        (Format.HEIC, "pd:1", Format.PNG, 1),
        (Format.JPEG, "pd:1", Format.JPEG, 1),
    ],
)
def test_format_and_frames(kind, options, output, frames):
    made = wanted(options).processing(Original(kind, (30, 20), frames=5))
    assert (made.output_format(kind), made.output_frames(kind, 5)) == (output, frames)


def test_formats_are_negotiated_unless_the_url_names_one():
    both = Config(auto_webp=True, auto_avif=True, quality=60)

    assert wanted("", both).auto_formats == {Format.WEBP, Format.AVIF}
    assert wanted("", Config(auto_webp=True)).auto_formats == {Format.WEBP}
    assert wanted("", Config(auto_jxl=True)).auto_formats == {Format.JXL}
    assert not wanted("").auto_formats | wanted("f:png", both).auto_formats | parse("/plain/a@png", both).auto_formats
    assert steps("", WIDE, both) == steps("", Original(Format.AVIF, (9, 9)), both) == "quality:60"
    assert wanted("fq:webp:50", both).ignored == ("format_quality",)


def test_presets_apply_in_order_after_the_default():
    assert steps("f:jpg", WIDE, PRESETS) == "format:jpeg|quality:70"
    assert steps("w:9/pr:loop/h:25/q:60", WIDE, PRESETS) == "resize:50x25:fill|blur:2|format:jpeg|quality:60"
    assert steps("pr:mark/wm:0/w:30", WIDE, PRESETS) == "resize:30"
    with pytest.raises(InvalidParameter, match="watermark: needs the setting"):
        wanted("pr:mark", PRESETS)


def test_only_a_pure_preset_escapes_the_bounds_of_unsigned_urls():
    pure = wanted("pr:thumb/cb:1/f:webp", PRESETS)
    changed = wanted("pr:thumb/dpr:2/rot:90", PRESETS)

    assert (pure.rights.is_preset, pure.rights.signed_only) == (True, ())
    assert (changed.rights.is_preset, changed.rights.signed_only) == (False, ("rotate", "blur"))
    assert not wanted("").rights.is_preset


@pytest.mark.parametrize("preset", ["a", "a=", "=w:1", "a=w", "a=w:x", "a=nothing:1", "a=pr:b", "a=w:1/plain"])
def test_a_wrong_preset_is_found_at_once(preset):
    with pytest.raises(ValueError, match="preset"):
        Config(presets=(preset,))


def test_presets_cannot_multiply_without_end():
    with pytest.raises(ValueError, match="200"):
        Config(presets=(*(f"p{level}=pr:p{level + 1}:p{level + 1}" for level in range(60)), "p60=w:1"))


def test_expiry_and_download():
    asked = wanted("exp:1700000000/fn:K%C3%B6ln%0A/att:1")

    assert (asked.expires_at, asked.filename, asked.is_attachment) == (
        datetime.fromtimestamp(1700000000, UTC),
        "Köln",
        True,
    )
    assert wanted("fn:S8O2bG4:1").filename == "Köln"
    assert wanted("exp:0").expires_at is None
    assert wanted(f"exp:{2**62}").expires_at.year == 9999


@pytest.mark.parametrize(
    ("path", "lacking"),
    [
        ("/wmr:5/w:9/dd:1/raw:1/skp:png/plain/a", ("watermark_rotate", "draw_detections", "raw", "skip_processing")),
        ("/g:obj:cat/plain/a@heic", ("gravity:obj", "format:heic")),
        ("/t:10/c:9:9/mw:5/plain/a", ("trim with crop", "trim with min-width")),
        ("/co:1.2:face/plain/a", ("crop_objects",)),
        ("/st:YQ/enc/YWJj", ("style", "enc")),
    ],
)
def test_all_lacking_options_are_named(path, lacking):
    with pytest.raises(UnsupportedOptions) as refused:
        parse(path, PLAIN)
    assert refused.value.names == lacking


def test_harmless_options_are_reported():
    asked = wanted("sm:0/kcr:0/dpi:300/jpgo::1/t:5:fff:1/g:no:0:9")
    assert tuple(map(str, asked.ignored)) == ("strip_metadata", "dpi", "jpeg_options", "trim with offsets")


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("br:51/co:1.5/sa:0", "brightness:20|contrast:50|saturation:-100"),
        ("sa:2/a:-255:9", "brightness:-100|contrast:300|saturation:100"),
        ("a:9:2:2/adjust:0:1:1", ""),
        ("t:5:FFF:1:1", "trim:5:ffffff:equal-x:equal-y"),
        ("t:5:fff:1:1/t:6:::0", "trim:6:equal-x"),
    ],
)
def test_colours_and_trims_become_steps(options, expected):
    assert steps(options).removesuffix("effort:normal") == expected


@pytest.mark.parametrize(
    ("options", "border", "size"),
    [
        ("t:10:ffffff", "white", (50, 30)),
        ("t:10:000000", "white", (100, 60)),
        ("t:10:ffffff:1", "white", (80, 30)),
        ("t:10:ffffff:0:1", "white", (50, 50)),
        ("t:10::1:1", "white", (80, 50)),
        ("t:10:ff00ff", (0, 0, 0, 0), (50, 30)),
        ("t:10:ffffff", (255, 255, 255, 0), (100, 60)),
    ],
)
def test_all_arguments_of_trim_count(tmp_path, options, border, size):
    picture = Image.new("RGBA", (100, 60), border)
    file = BytesIO()
    picture.paste("red", (10, 25, 60, 55))
    picture.save(file, "PNG")
    assert image(tmp_path, file.getvalue(), steps(options, Original(Format.PNG, picture.size))).size == size


@pytest.mark.parametrize(
    ("path", "field"),
    [
        ("/nothing:1/plain/a", "nothing"),
        *((f"/w:{text}/plain/a", "width") for text in ("", "-1", "1.5", "1:2", "٣", "9" * 5000)),
        *((f"/dpr:{text}/plain/a", "dpr") for text in ("0", "nan", "inf", "1e999")),
        *((f"/g:{text}/plain/a", "gravity") for text in ("north", "sm:1", "fp:0.5", "fp:2:0", "no:1:2:3")),
        ("/ex:1:sm/plain/a", "extend"),
        ("/br:256/plain/a", "brightness"),
        ("/a:0:-1/plain/a", "contrast"),
        ("/a:0:1:1:1/plain/a", "adjust"),
        ("/rs:cover/plain/a", "resize"),
        ("/rot:45/plain/a", "rotate"),
        ("/bg:1:2/plain/a", "background"),
        ("/q:101/plain/a", "quality"),
        ("/pr:nothing/plain/a", "preset"),
        ("/plain/a@exe", "format"),
        *(
            (path, "address")
            for path in ("", "/w:1", "/w:1/plain/", "/w:1/a", "/ab$d", "/plain/a@2x.png", "/plain/a@b@png")
        ),
        ("/w:1" * 201 + "/plain/a", "options"),
        ("/plain/" + "a" * 9000, "path"),
    ],
    ids=lambda text: text[:30],
)
def test_a_refusal_names_what_is_wrong(path, field):
    with pytest.raises(InvalidParameter) as refused:
        parse(path, PLAIN)
    assert refused.value.field == field


@pytest.mark.slow
def test_any_path_gives_steps_that_fit_or_a_clear_refusal():
    chance = random.Random(1)
    numbers = ("0", "1", "1", "2", "7", "90", "270", "5000", "0.5", "0.000001", "999999999", "9" * 18, "-3", "")
    words = (
        "fill",
        "fill-down",
        "force",
        "auto",
        "sm",
        "fp",
        "soea",
        "png",
        "fff",
        "loop",
        "1e308",
        "é\ud800",
        "%",
        "\0",
        "|",
    )
    starts = [
        *option_names.SUPPORTED,
        *("rs:fill", "rs:fill-down", "rs:force", "rs:auto", "g:fp", "g:soea", "ex:1:no") * 5,
        "wm",
        "ar",
    ]
    made = 0
    for _ in range(6000):
        options = (
            ":".join([chance.choice(starts), *chance.choices(numbers * 8 + words, k=chance.choice((1, 1, 1, 2, 2, 3)))])
            for _ in range(chance.randint(1, 4))
        )
        path = f"/{'/'.join(options)}/{chance.choice(('plain/a', 'YQ') * 50 + words)}"
        original = Original(
            chance.choice([*Format]), tuple(chance.choices((1, 2, 33, 300, 9000), k=2)), chance.choice((1, 3))
        )
        assert not is_valid_signature(KEYED, SIGNATURE, path)
        try:
            found = parse(path, PRESETS).processing(original)
        except InvalidParameter, InvalidProcessing:
            continue
        made += 1
        assert processing.parse(found.canonical) == found
        try:
            check_step_sizes(found, original.size, 1, Limits())
        except InvalidProcessing as error:
            assert "would make a picture" in error.detail, path  # noqa: PT017 - it may also fit
    assert made > 500


@pytest.mark.parametrize(
    ("basic", "options"),
    [
        ("fit/100/100/sm/0", "rs:fit:100:100"),
        ("fill/400/100/no/1", "rs:fill:400:100:1/g:no"),
        ("fill/50/100/fp:0.2:0.5/0", "rs:fill:50:100/g:fp:0.2:0.5"),
        ("auto/0/0/ce/0", ""),
        ("crop/50/40/soea/0", "c:50:40:soea"),
    ],
)
def test_path_form_of_version_2(basic, options):
    assert steps(basic) == steps(options)
    assert parse(f"/{basic}/YS5w/bmc.webp", PLAIN).address == "a.png"


def test_presets_alone_need_no_setting_if_they_have_one_meaning():
    config = Config(presets=("thumb=w:50", "soft=bl:2", "blur=bl:9", "YS5w=w:1", "plain=w:2"))

    assert steps("thumb:soft", WIDE, config) == "resize:50|blur:2"
    assert steps("blur", WIDE, config) == "blur:9"
    assert steps("blur:3", WIDE, config) == "blur:3"
    assert (wanted("thumb", config).rights.is_preset, wanted("thumb", config).rights.passes_presets_only) == (
        True,
        True,
    )
    assert {parse(path, config).address for path in ("/thumb/YS5wbmc.jpg", "/YS5w/bmc", "/plain/a.png")} == {"a.png"}


def test_only_presets_allows_no_options():
    config = Config(presets=("thumb=w:50", "blur=bl:9"), only_presets=True)

    assert steps("blur:thumb", WIDE, config) == "resize:50|blur:9"
    for options in ("w:9", "thumb/w:9", "fit/9/9/ce/0", ""):
        with pytest.raises(InvalidParameter):
            wanted(options, config)


def test_neutral_values_need_no_signature():
    neutral = "bl:0/bl:0.01/sh:0.2/pix:1/rot:360/fl:0:0/mb:0/t:/pd:0/c:0/z:1/dpr:1/q:0"
    assert (steps(neutral), wanted(neutral).rights.signed_only) == (steps(""), ())


def test_a_crop_beyond_the_edge_is_moved_inside():
    assert steps("c:100:900:nowe:5000:5000") == "crop:100x200+200+0"

import base64
import hmac
import json
import random
from decimal import Decimal

import pytest

from common.domain.processings import processing
from common.errors import InvalidParameter, InvalidProcessing, UnsupportedOptions
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.thumbor import Config, is_valid_signature, parse
from tests.support.by_path.thumbor import PICTURES, is_same, ours, random_options, summary

KEYED = Config(key=b"key")
WIDE = Original(Format.PNG, (300, 200))
VECTOR = "100x100/smart/filters:quality(70)/127.0.0.1:41200/wide.jpg"


def steps(options, original=WIDE):
    return (
        parse(f"{options}/a.png", Config()).processing(original).canonical.removesuffix("quality:80").removesuffix("|")
    )


def signature(path):
    return base64.urlsafe_b64encode(hmac.digest(b"key", path.encode(), "sha1")).decode()


@pytest.mark.slow
def test_recorded_responses_of_thumbor(tmp_path):
    rows = [json.loads(line) for line in (PICTURES / "thumbor.jsonl").read_text().splitlines()]
    made = [
        summary(ours(tmp_path, f"{row['options']}/{row['file']}", (PICTURES / row["file"]).read_bytes()))
        for row in rows
    ]

    assert rows
    assert [(row, result) for row, result in zip(rows, made, strict=True) if not is_same(row, result)] == []


@pytest.mark.parametrize(
    "given", ["IKtORdWsPQey4ZBj6FOhXqO6LpU=", "IKtORdWsPQey4ZBj6FOhXqO6LpU%3D", "IKtORdWsPQey4ZBj6FOhXqO6LpU%3d"]
)
def test_signature_of_libthumbor(given):
    assert is_valid_signature(KEYED, given, VECTOR)
    assert not is_valid_signature(KEYED, given, VECTOR.replace("70", "71"))
    assert not is_valid_signature(Config(key=b"other"), given, VECTOR)


@pytest.mark.parametrize("given", ["", "unsafe", "é\ud800", "=" * 5000])
def test_other_text_is_no_signature(given):
    assert not is_valid_signature(KEYED, given, VECTOR)


@pytest.mark.parametrize("key", [None, b""])
def test_nothing_is_signed_without_a_key(key):
    assert not is_valid_signature(
        Config(key=key), base64.urlsafe_b64encode(hmac.digest(b"", b"a.jpg", "sha1")).decode(), "a.jpg"
    )


@pytest.mark.parametrize(
    ("signed", "sent", "is_valid"),
    [
        ("9x9/K%C3%B6ln%201.jpg", "9x9/K%C3%B6ln%201.jpg", True),
        ("9x9/http%3A%2F%2Fa/Köln 1.jpg", "9x9/http%3A%2F%2Fa/K%C3%B6ln%201.jpg", True),
        ("9x9/a.jpg", "9x9%2Fa.jpg", False),
        ("filters:blur(9)/a.jpg", "filters%3Ablur(9)/a.jpg", False),
        ("a%41.jpg", "a%2541.jpg", False),
    ],
)
def test_signature_survives_only_a_browsers_encoding(signed, sent, is_valid):
    assert is_valid_signature(KEYED, signature(signed), sent) is is_valid


@pytest.mark.parametrize(
    ("path", "address"),
    [
        ("a.jpg", "a.jpg"),
        ("9x9/example.com/top/1x1/a.jpg", "example.com/top/1x1/a.jpg"),
        ("9x9/https%3A%2F%2Fexample.com%2Fa%20b.jpg%3Fv%3D1", "https://example.com/a%20b.jpg?v=1"),
        ("9x9/https%3A%2F%2Fexample.com%2Fa%2520b.jpg", "https://example.com/a%20b.jpg"),
        ("9x9/https:/example.com/100%25.jpg", "https://example.com/100%25.jpg"),
        ("filters:blur(1)/a(1)/Köln.jpg", "a(1)/K%C3%B6ln.jpg"),
        ("smart/9x9/a.jpg", "9x9/a.jpg"),
    ],
)
def test_address(path, address):
    assert parse(path, Config()).address == address


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("x", ""),
        ("-x-", "mirror|flip"),
        ("origx100", "resize:300x100:fill"),
        ("400x400:500x500/150x0", "resize:150"),
        ("fit-in/150x99999999999999999999", "resize:150"),
        ("100x100/left/smart", "resize:100x100:fill:auto"),
        ("100x100/smart/filters:focal(0x0:60x100)", "resize:100x100:fill:0.1x0.25"),
        ("100x100/right/filters:focal(0x50:60x50):focal(60x0:60x100)", "resize:100x100:fill:right"),
        ("100x0:300x200/50x100/right/filters:focal(0x0:60x100)", "crop:200x200+100+0|resize:50x100:fill:right"),
        ("100x100/filters:stretch()", "resize:100x100:stretch"),
        ("filters:proportion(0.5):rotate(90):rotate(45)", "resize:150|rotate:270"),
        ("fit-in/400x400/filters:fill(Navy)", "pad:400x400|background:000080"),
        ("fit-in/400x400/filters:fill(00f):grayscale()", "pad:400x400|grayscale|background:1d1d1d"),
        ("fit-in/400x400/filters:fill(transparent)", "pad:400x400"),
        ("filters:fill(red)", ""),
        ("filters:fill(red,%20true)", "background:ff0000"),
        ("filters:background_color(ff8800)", "background:ff8800"),
        ("filters:round_corner(500,1,2,3)", "corners:100|background:010203"),
        ("filters:round_corner(20%7C20,1,2,3,1)", "corners:20"),
        ("filters:brightness(-200):contrast(50):saturation(0)", "brightness:-100|contrast:125|saturation:-100"),
        ("filters:blur(30,2):sharpen(1.5,1,true)", "blur:2|sharpen:1.5"),
        ("filters:blur(0):brightness(0):contrast(0):saturation(1):rotate(360):quality():fill()", ""),
        ("filters:format('JPG'):quality(0):max_bytes(9000)", "format:jpeg|quality:1|max-bytes:9000"),
        (
            "trim:top-left:20/fit-in/400x400/filters:fill(white)",
            "trim:11|resize:400x400:down|pad:400x400|background:ffffff",
        ),
        ("trim/80x40/filters:fill(red):proportion(0.5)", "trim:0|resize:80x40:fill|resize:40"),
        ("trim/300x0", "trim:0|resize:300"),
    ],
)
def test_steps(options, expected):
    assert steps(options) == expected


def test_animation_stays_unless_cover_is_asked_for():
    moving = Original(Format.GIF, (300, 200), frames=5)

    assert (steps("x", moving), steps("filters:cover()", moving)) == ("", "frame:1")


def test_images_focus_counts_without_an_alignment():
    focused = Original(Format.PNG, (300, 200), focus=(Decimal("0.2"), Decimal("0.5")))

    assert steps("50x50", focused) == steps("50x50/smart", focused) == "resize:50x50:fill:0.2x0.5"
    assert steps("50x50/right", focused) == "resize:50x50:fill:right"


def test_auto_webp_gives_way_to_a_format():
    assert parse("a.jpg", Config()).auto_formats == set()
    assert parse("a.jpg", Config(auto_webp=True)).auto_formats == {Format.WEBP}
    assert parse("filters:format(png)/a.jpg", Config(auto_webp=True)).auto_formats == set()


def test_ignored_filters_are_named():
    requested = parse("fit-in/9x9/filters:noise(4):strip_icc():fill(blur):noise(5):mine()/a.jpg", Config())

    assert tuple(map(str, requested.ignored)) == ("noise", "fill(blur)", "mine")


@pytest.mark.parametrize(("radii", "notes"), [("20", []), ("20%7C20", []), ("20%7C30", ["round_corner(a|b)"])])
def test_round_corners_are_noted_only_if_their_radii_differ(radii, notes):
    requested = parse(f"filters:round_corner({radii},1,2,3)/a.jpg", Config())

    assert list(map(str, requested.ignored)) == notes


@pytest.mark.parametrize(
    ("options", "names"),
    [
        ("meta/trim/filters:image(http://a/b.png,0,0,50):frame(c.png)", ("trim with meta", "image", "frame")),
        ("filters:quality(80)%3Aframe%28b.png)", ("frame",)),
        ("debug/9x9", ("debug",)),
        ("trim/full-fit-in/9x9", ("trim with full-fit-in",)),
    ],
)
def test_unsupported_options_are_named(options, names):
    with pytest.raises(UnsupportedOptions) as refused:
        parse(f"{options}/a.jpg", Config())

    assert refused.value.names == names


@pytest.mark.parametrize(
    "path", ["", "a" * 5000, f"filters:{'a():' * 40}a()/a.jpg", "%ff.jpg", "filters:fill(nocolour)/a.jpg"]
)
def test_wrong_path_is_refused(path):
    with pytest.raises(InvalidParameter):
        parse(path, Config())


@pytest.mark.slow
def test_damaged_paths_raise_only_our_errors():
    chance = random.Random(1)
    pieces = [
        *"0-x:/(),.|%' \n\0é٣\ud800",
        "9" * 400,
        "0." + "0" * 400 + "1",
        "orig",
        "%ff",
        "%2F",
        "):",
        "trim/",
        "16385",
    ]
    more = [
        f"{name}({{}})" for name in ("sharpen", "round_corner", "background_color", "blur", "proportion", "saturation")
    ]
    outcomes = set()
    for _ in range(2000):
        path = random_options(chance, trims=chance.random() < 0.2) + "/a.jpg"
        arguments = ",".join(chance.choices(["1", "0", "-2.5", "9" * 400, ".00001"], k=chance.choice([1, 2, 3, 4])))
        path = path.replace("strip_icc()", chance.choice(more).format(arguments))
        for _ in range(chance.randrange(3)):
            at = chance.randrange(len(path))
            path = path[:at] + chance.choice(pieces) + path[at + chance.randrange(3) :]
        original = Original(Format.PNG, (chance.choice([1, 7, 300, 16384]), chance.choice([1, 200, 30000])))
        try:
            made = parse(path, Config()).processing(original)
        except (InvalidParameter, InvalidProcessing) as error:
            outcomes.add(type(error))
        else:
            assert processing.parse(made.canonical) == made
            list(made.sizes(original.size))
            outcomes.add(None)

    assert outcomes == {None, InvalidParameter, InvalidProcessing, UnsupportedOptions}


@pytest.mark.parametrize(
    ("encoded", "plain"),
    [
        ("filters%3Aformat%28jpg%29%3Ablur%282%2C1%29", "filters:format(jpg):blur(2,1)"),
        ("filters:grayscale%28%29", "filters:grayscale()"),
        ("trim%3atop-left%3a9/1x1%3A50x50/filters%3Agrayscale()", "trim:top-left:9/1x1:50x50/filters:grayscale()"),
    ],
)
def test_separators_of_options_may_be_encoded(encoded, plain):
    assert steps(encoded) == steps(plain) != ""
    assert is_valid_signature(KEYED, signature(f"{encoded}/a.png"), f"{encoded}/a.png")


def test_neutral_values_and_a_crop_outside_the_picture_do_nothing():
    options = (
        "400x0:500x90/filters:blur(0):rotate(360):contrast(0):saturation(1):round_corner(0,0,0,0):rgb(0,0,0):noise(0)"
    )
    assert (steps(options), parse(f"{options}/a.png", Config()).ignored) == ("", ())

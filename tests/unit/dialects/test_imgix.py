"""imgix's parameters and signatures."""

from datetime import UTC, datetime
from decimal import Decimal
from random import Random

import pytest

from common.domain.processings.processing import parse
from common.errors import InvalidParameter, UnsupportedOptions
from common.formats import Format
from gateway.dialects import Original, imgix
from gateway.dialects.canonical import canonical
from gateway.dialects.imgix.from_processing import proposed_parameters
from gateway.dialects.imgix.url import is_signed_by_token
from gateway.dialects.unsigned_sizes import bounded
from tests.support.imaging.processings import final_size

PICTURE = Original(Format.PNG, (300, 200), frames=2)
PRESETS = {
    "thumb": parse("resize:100|sharpen|format:webp|quality:60"),
    "tight": parse("trim"),
    "long": parse("flip|" * 17 + "flip"),
}
NOTHING = "effort:normal"


def wanted(query):
    return imgix.parse(query, PRESETS)


def steps(query, original=PICTURE):
    return canonical(wanted(query).processing(original), original, picks_format=True).canonical


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("", NOTHING),
        ("ixlib=js-3.8.0&utm_source=a&v=2&market=us&id64=%25&&=&dpr=2", NOTHING),
        (
            "w=0&h=&blur=0&rot=0&sharp=0&bri=0&con=-0&sat=0&px=1&corner-radius=0&bg=0fff&mark=&face-blur=0&frame=0",
            NOTHING,
        ),
        (
            "w=undefined&h=NaN&q=auto&dpr=null&fm=auto&fit=default&crop=true&flip=0&rect=0,0,0,0&pad=0&trim=0&max-w=9",
            NOTHING,
        ),
        ("w=50&h=50&fit=fit&crop=1&w=undefined", "resize:50"),
        ("w=50&h=50&fit=crop&crop=face", "resize:50x50:fill:auto"),
        ("h=100&fit=crop&max-w=200", "resize:150"),
        ("h=50&fit=crop&max-w=50&dpr=2", "resize:100x100:fill"),
        ("w=150&fit=crop&max-height=50&crop=top", "resize:150x50:fill:top"),
        ("fit=crop&max-w=100&max-h=100", "resize:100x100:fill"),
        ("pad=10&pad-left=0&pad-top=null", "pad:310x220:left"),
        ("w=170&pad=10", "resize:150|pad:170x120"),
        ("w=50&h=50&fit=crop&pad=5&dpr=2", "resize:80x80:fill|pad:100x100"),
        ("trim=auto&w=300", "trim:10|resize:300"),
        ("trim=color&trimtol=5&trim-pad=2&w=64&h=64&fit=fill", "trim:5|resize:60x60|pad:60x60|margin:2"),
        ("w=600", "resize:600"),
        ("WIDTH=50&w=99.6", "resize:100"),
        ("w64=MTAw", "resize:100"),
        ("h=0.5", "resize:150"),
        ("w=1", "resize:1"),
        ("w=1.0", NOTHING),
        ("w=100&dpr=1.5", "resize:150"),
        ("w=100&h=100", "resize:100"),
        ("w=600&h=600&fit=max", NOTHING),
        ("w=600&h=600&f=crop", "resize:600x600:fill"),
        ("w=100&fit=crop", "resize:100"),
        ("w=600&h=600&fit=min", "resize:200x200:fill"),
        ("w=100&h=100&fit=scale", "resize:100x100:stretch"),
        ("w=600&h=600&fit=fill&fill=solid&fill-color=Orange&bg=000", "resize:600|pad:600x600|background:ffa500"),
        ("w=600&h=600&fit=fillmax&bg=%23f80", "pad:600x600|background:ff8800"),
        ("w=600&fit=fillmax", "pad:600x400"),
        ("w=101&fit=fillmax", "resize:101"),
        ("w=160&ar=16%3A9&fit=crop", "resize:160x90:fill"),
        ("h=50&ar=2&fit=crop&dpr=2", "resize:200x100:fill"),
        ("w=100&h=20&ar=1:1&fit=crop", "resize:20x20:fill"),
        ("ar=1:1&fit=crop", "resize:200x200:fill"),
        ("ar=1:1&fit=fill", "pad:300x300"),
        ("w=100&ar=1:1", "resize:100"),
        ("w=50&h=50&fit=crop&crop=top%2Cleft", "resize:50x50:fill:left"),
        ("w=90&h=20&fit=crop&crop=left,bottom", "resize:90x20:fill:bottom"),
        ("w=50&h=50&fit=crop&crop=faces,top", "resize:50x50:fill:auto"),
        ("w=50&h=50&fit=facearea", "resize:50x50:fill:face:1"),
        ("w=50&ar=1:1&fit=facearea,crop&facepad=2.5", "resize:50x50:fill:face:2.5"),
        ("w=50&h=50&fit=facearea&facepad=99", "resize:50x50:fill:face:10"),
        ("w=50&h=50&fit=facearea&facepad=undefined", "resize:50x50:fill:face:1"),
        ("w=50&h=50&fit=crop&crop=faces&facepad=3", "resize:50x50:fill:auto"),
        ("w=50&h=50&fit=crop&crop=focalpoint&fp-x=.40000000000000002&fp-y=1e-7", "resize:50x50:fill:0.4x0.5"),
        ("w=50&h=50&fit=crop&fp-x=0&fp-z=2", "resize:50x50:fill"),
        ("w=75&fit=crop&crop=focalpoint&fp-x=0.5&fp-y=1&fp-z=2", "crop:150x100+75+100|resize:75"),
        ("w=50&rect=10,20,100,80", "crop:100x80+10+20|resize:50"),
        ("rect=center,bottom,0.5,100", "crop:150x100+75+100"),
        ("rect=0.5,top,10,full", "crop:10x200+150+0"),
        ("rect=290,-5,100,900", "crop:100x200+200+0"),
        ("flip=h", "mirror"),
        ("flip=v", "flip"),
        ("flip=hv", "rotate:180"),
        ("rot=90&w=150", "resize:100x150:fill|rotate:270"),
        ("rot=270&rot-type=pivot&w=100", "resize:150|rotate:90"),
        ("rot=-90&rot-type=pivot&w=90&h=90&fit=fill", "resize:90|rotate:90|pad:90x90"),
        (
            "px=8&blur=20&sharp=30&sat=5&con=-10&bri=20",
            "brightness:20|contrast:-10|saturation:5|sharpen:1.5|blur:4|pixelate:8",
        ),
        ("sat=-100&blur=2000", "grayscale|blur:100"),
        ("mask=corners&mask-bg=red", "corners:40|background:ff0000"),
        ("w=100&dpr=2&mask=corners&corner-radius=5,10,0,999", "resize:200|corners:10:20:0:66"),
        ("mask=corners&corner-radius=7", "corners:7"),
        ("bg=80000000", "background:7f7f7f"),
        ("bg=f00f", "background:0000ff"),
        ("frame=1&fm=pjpg&q=0", "frame:1|format:jpeg|quality:1"),
        ("auto=compress", "quality:45"),
        ("auto=compress&q=70", "quality:70"),
        ("steps=crop:9x9+1+2%7Cblur:1&w=100", "resize:100|crop:9x9+1+2|blur:1"),
        ("preset=Thumb&w=0.5&q=30", "resize:100|sharpen:1|resize:50|format:webp|quality:30"),
        ("preset=thumb&auto=format,compress", "resize:100|sharpen:1|quality:60"),
    ],
)
def test_parameters_become_steps(query, expected):
    assert steps(query) == expected


@pytest.mark.parametrize(
    ("query", "position"),
    [("", ":0.4x0.5"), ("crop=center", ""), ("crop=right", ":right"), ("rect=0,0,200,50", ":0.6x0.5")],
)
def test_crop_without_a_position_keeps_the_focus(query, position):
    original = Original(Format.PNG, (300, 200), focus=(Decimal("0.4"), Decimal("0.9")))

    assert steps(f"w=20&h=20&fit=crop&{query}", original).endswith(f"resize:20x20:fill{position}")


@pytest.mark.parametrize(
    ("query", "picks"),
    [
        ("auto=format", True),
        ("auto=format&auto=compress", True),
        ("steps=format:auto", True),
        ("auto=format&fm=png", False),
    ],
)
def test_format_is_picked_unless_one_is_named(query, picks):
    assert wanted(query).auto_formats == ({Format.AVIF, Format.WEBP} if picks else set())


def test_download_and_expiry():
    asked = wanted("dl=caf%C3%A9+1.jpg&expires=1893456000")

    assert (asked.filename, asked.is_attachment, asked.expires_at) == (
        "café 1.jpg",
        True,
        datetime(2030, 1, 1, tzinfo=UTC),
    )
    assert (wanted("dl").filename, wanted("dl").is_attachment, wanted("w=9").is_attachment) == (None, True, False)


def test_only_output_may_come_with_a_preset():
    assert wanted("preset=thumb&fm=png&q=9&auto=format&dl=a&ixlib=js&blur=0&fit=max").rights.is_preset
    for more in (
        "w=9",
        "rect=0,0,9,9",
        "rot=180",
        "flip=h",
        "blur=1",
        "bg=red",
        "frame=1",
        "mask=corners",
        "steps=flip",
        "txt=hello",
        "face-blur=100",
    ):
        assert not wanted(f"preset=thumb&{more}").rights.is_preset, more
    assert not wanted("q=9").rights.is_preset
    assert (wanted("steps=resize:9").rights.signed_only, wanted("w=9").rights.signed_only) == (("steps",), ())


def test_a_crop_after_a_presets_steps_does_not_use_the_originals_focus():
    original = Original(Format.PNG, (300, 200), focus=(Decimal(0), Decimal("0.5")))
    query = "w=20&h=20&fit=crop"

    assert wanted(query).processing(original).steps[-1].canonical == "resize:20x20:fill:left"
    assert wanted(f"preset=thumb&{query}").processing(original).steps[-1].canonical == "resize:20x20:fill"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("resize:x80|rotate:90", {"w": "80", "rot": "270", "rot-type": "pivot"}),
        ("resize:90x60|pad:90x60", {"w": "90", "h": "60", "fit": "fill"}),
        ("resize:90x60:down|pad:90x60", {"w": "90", "h": "60", "fit": "fillmax"}),
        ("resize:90|margin:5", {"w": "100", "pad": "5"}),
    ],
)
def test_a_later_step_changes_the_proposed_size(text, expected):
    assert proposed_parameters(parse(text), picks_format=False, has_focus=False) == expected


def test_all_that_would_draw_or_hide_is_refused():
    with pytest.raises(UnsupportedOptions) as refused:
        wanted(
            "w=9&MARK-TILE64=Z3JpZA&blend=0&t%78tshad=9&bm=a&blend-color=f00&mask=ellipse&lp-blur=9&border=1,red&fm=mp4&frame=2"
        )

    assert ", ".join(refused.value.names) == (
        "mark-tile, blend, txtshad, bm, blend-color, mask, lp-blur, border, fm=mp4, frame other than 1"
    )


def test_a_trim_is_refused_with_a_size_that_depends_on_it():
    with pytest.raises(InvalidParameter, match="in pixels"):
        wanted("trim=color&w=0.5")


def test_other_options_are_listed_as_ignored():
    asked = wanted("vib=50&hue=0&cs=srgb&ixlib=js&fit=clamp&auto=enhance,format&fill=blur&w=9")

    assert tuple(map(str, asked.ignored)) == ("vib", "cs", "fit=clamp", "auto=enhance", "fill=blur")


@pytest.mark.parametrize(
    "query",
    "w=-1 w=wide w=1e999 h=inf w=٤ w64=%25 dpr=11 ar=0:1 ar=1:0 ar=1:2:3 fp-x=2 rect=1,2,3 rect=0,0,0,9 flip=x "  # noqa: SIM905 (shorter)
    "rot=left bg=fffff blur=-1 bri=101 corner-radius=1,2 frame=a q=101 "
    "fm=heic expires=soon preset=none steps=blur steps=flip||flip "
    "preset=tight&w=9".split(),
)
def test_bad_value_names_its_parameter(query):
    with pytest.raises(InvalidParameter) as refused:
        wanted(query)

    assert refused.value.field == query.partition("=")[0].removesuffix("64")


def test_lengths_and_counts_are_bounded():
    for query in ("w=" + "9" * 5000, "v=" + "a" * 9000, "a&" * 200, "steps=" + "flip|" * 900):
        with pytest.raises(InvalidParameter):
            wanted(query)
    with pytest.raises(InvalidParameter, match="20 steps"):
        steps("preset=long&w=9&blur=9")


@pytest.mark.slow
def test_any_query_is_refused_or_gives_steps_that_a_worker_reads():
    names = (  # noqa: SIM905 (shorter)
        "w h w h dpr ar fit crop fp-x fp-z rect rot bg blur sharp bri sat px corner-radius q fm dl expires steps w64"
    ).split()
    numbers = ("0", "1", "2", "90", ".5", "0.0000001", "1e-99", "333.3", "99999", "999999999999")
    others = (
        "",
        "-1",
        "nan",
        "1e999",
        "%ff",
        "%00",
        "\udc80",
        "1:9999",
        "9,9,9,9",
        "0.9,0.9,0.001,full",
        "focalpoint",
        "=",
        ",",
    )
    bases = ("", "preset=thumb", "rot-type=pivot&rot=90", "rot=270", "crop=focalpoint&fp-z=99", "mask=corners")
    random = Random(5)
    accepted = 0
    for _ in range(3000):
        pairs = [f"{name}={random.choice(numbers * 3 + others)}" for name in random.sample(names, random.randint(1, 3))]
        fit = random.choice(("clip", "max", "crop", "min", "scale", "fill", "fillmax"))
        query = "&".join((random.choice(bases), f"fit={fit}", *pairs))
        original = Original(Format.JPEG, (random.choice((1, 7, 3000)), random.choice((1, 7, 2000))))
        try:
            asked = wanted(query).processing(original)
        except InvalidParameter:
            continue
        accepted = accepted + 1
        spelt = canonical(asked, original)
        if max(final_size(spelt, original.size)) <= 16_384:
            assert parse(spelt.canonical) == spelt, query
        if {step.name for step in asked.steps} <= {"resize", "crop", "pad"}:
            allowed = canonical(bounded(asked, original, ()), original)
            assert parse(allowed.canonical) == allowed, query
    assert accepted > 600


def test_signature_is_that_of_imgix():
    signature = "c7b86f666a832434dd38577e38cf86d1"
    signed = "/users/1.png?w=400&h=300"

    assert is_signed_by_token("FOO123bar", signature, signed)
    assert not is_signed_by_token("FOO123bar", signature, signed + "0")
    assert not is_signed_by_token("other", signature, signed)
    assert not is_signed_by_token("FOO123bar", "é", "/\udc80")

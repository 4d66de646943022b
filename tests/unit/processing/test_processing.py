"""The processing grammar: canonical text, sizes, presets, and messages that point at the step."""

from decimal import Decimal

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from common.domain.delivery.link import parse_link_steps, split_off_expiry
from common.domain.processings.presets import resolve
from common.domain.processings.processing import DEFAULT, MAX_TEXT, Processing, parse
from common.domain.processings.size_limits import check_size
from common.domain.steps import (
    STEPS,
    Blur,
    Brightness,
    Corners,
    Crop,
    Fit,
    Flip,
    Grayscale,
    Margin,
    Mirror,
    Pad,
    Pixelate,
    Resize,
    Rotate,
    Sharpen,
    Step,
    Trim,
)
from common.domain.steps.arguments import MAX_SIDE, POSITIONS
from common.domain.steps.output import MAX_BYTES, OUTPUT
from common.errors import InvalidProcessing
from common.formats import Format, Limits, Size

LIMITS = Limits()
side = st.integers(1, MAX_SIDE)
FOCUS = Decimal("0.3"), Decimal("0.725")
few_pixels = st.sampled_from((0, 7, MAX_SIDE))
boxes = st.builds(Resize, width=side, height=side, fit=st.sampled_from(Fit), down=st.booleans())
steps: st.SearchStrategy[Step] = st.one_of(
    boxes,
    st.builds(Resize, width=side, down=st.booleans()),
    st.builds(Resize, height=side, down=st.booleans()),
    st.builds(
        Resize, width=side, height=side, fit=st.just(Fit.FILL), focus=st.sampled_from([*POSITIONS.values(), FOCUS])
    ),
    st.builds(Pad, width=side, height=side, position=st.sampled_from([*POSITIONS.values(), FOCUS])),
    st.builds(Margin, top=few_pixels, right=few_pixels, bottom=few_pixels, left=few_pixels),
    st.builds(Corners, radii=st.tuples(*[few_pixels] * 4)),
    st.builds(Pixelate, side=st.integers(2, 1000)),
    st.builds(Brightness, amount=st.decimals("-100", "100", places=3)),
    st.builds(Crop, width=side, height=side, x=st.integers(0, 999_999_999), y=st.integers(0, 999_999_999)),
    st.builds(Rotate, degrees=st.sampled_from((90, 180, 270))),
    st.just(Grayscale()),
    st.sampled_from((Flip(), Mirror())),
    st.builds(
        Trim,
        amount=st.decimals("0", "255", places=3),
        colour=st.sampled_from((None, "000010")),
        equal_x=st.booleans(),
        equal_y=st.booleans(),
    ),
    st.builds(Blur, amount=st.decimals("0.1", "100", places=3)),
    st.builds(Sharpen, amount=st.decimals("0.1", "10", places=3)),
)
processings = st.builds(
    Processing,
    steps=st.lists(steps, min_size=1, max_size=8).map(tuple),
    format=st.none() | st.sampled_from([kind for kind in Format if kind.is_written]),
    quality=st.none() | st.integers(1, 100),
    background=st.none() | st.sampled_from(["ffffff", "0a0b0c"]),
    first_frame=st.booleans(),
    max_bytes=st.none() | st.integers(1, MAX_BYTES),
    keeps_gamut=st.booleans(),
)


@seed(1)
@given(processings)
def test_the_canonical_text_parses_to_the_same(processing: Processing) -> None:
    assert parse(processing.canonical) == processing
    assert parse(processing.canonical).canonical == processing.canonical


def _respelt(text, random):
    others = {"jpeg": "jpg", "tiff": "tif", "grayscale": "greyscale", "background:": "background:#"}
    for standard, other in others.items():
        text = text.replace(standard, random.choice([standard, other]))
    ways = {"x": ["x", "X", "×"], ":": [":", " :", ":\t"], "|": ["|", " | ", "\N{NO-BREAK SPACE}|\n"]}
    return "".join(random.choice(ways.get(char, [char, char.upper()])) for char in text)


@seed(1)
@given(processings, st.randoms(use_true_random=True))
def test_equivalent_forms_have_the_same_canonical_text(processing, random):
    text = _respelt(processing.canonical, random)

    assert parse(f" {text} ").canonical == processing.canonical
    picks_format = processing.format is None
    end = _respelt("|format:auto" * picks_format, random) + "| Expires : 1893456000"
    linked, expires_at = split_off_expiry((text + end).replace("|", "/"))
    assert (parse_link_steps(linked), expires_at.year) == ((processing, picks_format), 2030)


@seed(1)
@given(st.sampled_from([*STEPS, *OUTPUT]), st.lists(st.text("019x×+-.# ٨", max_size=6), max_size=3))
def test_any_arguments_are_refused_or_have_a_canonical_text(name, arguments):
    try:
        processing = parse(":".join([name, *arguments]))
    except InvalidProcessing:
        return
    assert parse(processing.canonical) == processing


def test_steps_of_different_kinds_differ():
    assert len({parse(text) for text in ("flip", "mirror", "grayscale", "blur:1", "sharpen:1", "trim:1")}) == 6


def test_a_link_of_spaces_does_not_mean_the_default():
    with pytest.raises(InvalidProcessing, match="at least one step"):
        parse_link_steps(" ")


def test_the_default() -> None:
    assert parse(DEFAULT) == Processing(steps=(Resize(width=800), Grayscale()))


@pytest.mark.parametrize(
    ("text", "canonical"),
    [
        ("resize:0800", "resize:800"),
        ("resize:x0600", "resize:x600"),
        ("resize:800x600:fit", "resize:800x600"),
        ("resize:800x600:fit:down", "resize:800x600:down"),
        ("resize:800:down", "resize:800:down"),
        ("blur:01.50", "blur:1.5"),
        ("blur:100.000", "blur:100"),
        ("sharpen", "sharpen:1"),
        ("quality:050|resize:8|format:webp|flip", "resize:8|flip|format:webp|quality:50"),
        ("format:png", "format:png"),
        ("crop:010x020+00+03", "crop:10x20+0+3"),
        ("resize:9x9:fill:center:down", "resize:9x9:fill:down"),
        ("resize:9x9:fill:middle:down", "resize:9x9:fill:middle:down"),
        ("resize:9x9:fill:1.0x0.50", "resize:9x9:fill:right"),
        ("resize:9x9:fill:0.30x0", "resize:9x9:fill:0.3x0"),
        ("trim", "trim:10"),
        ("pad:9x8:centre|pad:9x8:0x0|pad:9x8:0.30x1", "pad:9x8|pad:9x8:top-left|pad:9x8:0.3x1"),
        (
            "margin:1:1:1:1|margin:1:2:1:2|margin:1:2:3:2|margin:1:1:1:02",
            "margin:1|margin:1:2|margin:1:2:3|margin:1:1:1:2",
        ),
        ("corners:5:5:5:05|corners:5:5:0:0|pixelate:08", "corners:5|corners:5:5:0:0|pixelate:8"),
        ("brightness:-0.0|contrast:+010.50|saturation:-100", "brightness:0|contrast:10.5|saturation:-100"),
        ("effort:high|Max-Bytes:0900|quality:5|frame:01|flip", "flip|frame:1|quality:5|max-bytes:900|effort:high"),
        ("frame:1", "frame:1"),
        (" Resize : 400 × 300 : FILL : Centre | GreyScale\n", "resize:400x300:fill|grayscale"),
        (
            "Format:JPG|background:#0A0B0C|pad:09X8|mirror|rotate:90",
            "pad:9x8|mirror|rotate:90|background:0a0b0c|format:jpeg",
        ),
        ("crop:4 x 3 + 1 + 2|format:tif", "crop:4x3+1+2|format:tiff"),
        ("format:png|background:FFFFFF|flip", "flip|background:ffffff|format:png"),
    ],
)
def test_equivalent_texts_have_one_canonical_form(text: str, canonical: str) -> None:
    assert parse(text).canonical == canonical


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("explode", "explode: unknown step"),
        ("gradient:black", "gradient:black: unknown step; overlay draws a gradient"),
        ("blur:faces", "blur:faces: changes the whole picture. To hide only faces, use redact:faces"),
        ("grayscale|", "step 2: is empty"),
        ("|grayscale", "step 1: is empty"),
        ("flip| Explode ", "Explode: unknown step"),
        ("flip| |flip", "step 2: is empty"),
        ("resize:8 00", "resize:8 00: takes a width"),
        ("background:##ffffff", "takes a colour"),
        ("format:jpg|FORMAT:jpeg", "FORMAT:jpeg: the format may be given once"),
        ("grayscale:1", "grayscale:1: takes no argument"),
        ("flip:", "flip:: takes no argument"),
        ("resize", "resize: takes a width"),
        ("resize:", "resize:: takes a width"),
        ("resize:x", "resize:x: takes a width"),
        ("resize:8x", "resize:8x: takes a width"),
        ("resize:8:8", "resize:8:8: '8' does not go with one side"),
        ("resize:8:fill", "resize:8:fill: 'fill' does not go with one side"),
        ("resize:8x8:down:fill", "after the box may come fit, fill or stretch, a position for fill, and then down"),
        ("resize:8x8:fill:fit", "after fill may come center"),
        ("resize:8x8:cover", "after the box may come"),
        ("resize:8x8:fit:top", "after the box may come"),
        ("resize:8x8:fill:north", "after fill may come center, top, bottom"),
        ("resize:8x8:fill:0.5x1.1", "after fill may come center, top, bottom"),
        ("pad:8", "pad:8: takes a size in pixels, WIDTHxHEIGHT"),
        ("pad:0x8", "pad:0x8: the width must be"),
        ("pad:8x8:auto", "after the size may come center, top"),
        ("pad:8x8:top:left", "takes a size in pixels"),
        ("margin", "margin: takes pixels for all sides"),
        ("margin:1:2:3:4:5", "takes pixels for all sides"),
        ("margin:5:-1", "takes pixels for all sides"),
        ("margin:65536", "a margin must be from 0 to 65535"),
        ("corners:1:2", "corners:1:2: takes one radius in pixels, or four"),
        ("pixelate:1", "the side must be from 2 to 1000"),
        ("pixelate:2:2", "takes the side of a block"),
        ("brightness:-100.001", "takes a percentage from -100 to 100"),
        ("contrast:--1", "takes a percentage from -100 to 300"),
        ("saturation", "takes a percentage from -100 to 900"),
        ("frame:2", "frame:2: only the first frame"),
        ("frame:1|frame:1", "the frame may be given once"),
        ("max-bytes:0", "the number of bytes must be from 1"),
        ("max-bytes:50kb", "takes a number of bytes"),
        ("trim:10:white", "trim:10:white: takes a tolerance; a colour, equal-x and equal-y may follow"),
        ("trim:256", "trim:256: takes a tolerance from 0 to 255"),
        ("background:red", "background:red: takes a colour as RRGGBB"),
        ("background:ffffff|background:000000", "the background may be given once"),
        ("resize:-8", "resize:-8: takes a width"),
        ("resize:8.5", "resize:8.5: takes a width"),
        ("resize:٨٠٠", "takes a width"),
        ("resize:８００", "takes a width"),
        ("resize:0", "resize:0: the width must be from 1"),
        ("resize:5x0", "resize:5x0: the height must be from 1"),
        ("resize:65536", "resize:65536: the width must be from 1 to 65535"),
        ("grayscale|resize:0", "resize:0"),
        ("resize:8\n00", "resize:8?00: takes a width"),
        ("rotate", "rotate: takes 90"),
        ("rotate:45", "rotate:45: takes 90"),
        ("rotate:-90", "rotate:-90: takes 90"),
        ("blur", "blur: takes a sigma"),
        ("blur:0", "blur:0: takes a sigma in pixels from 0.1 to 100"),
        ("blur:1e1", "blur:1e1: takes a sigma"),
        ("blur:nan", "blur:nan: takes a sigma"),
        ("sharpen:11", "sharpen:11: takes an amount from 0.1 to 10"),
        ("crop:1x1", "crop:1x1: takes an area"),
        ("crop:0x1+0+0", "crop:0x1+0+0: the width must be"),
        ("crop:1x1+-1+0", "takes an area"),
        ("format:jp2", "format:jp2: takes one of jpeg, png"),
        ("format", "format: takes one of"),
        ("format:png|format:png", "the format may be given once"),
        ("quality:0", "quality:0: the quality must be from 1 to 100"),
        ("quality:101", "quality:101: the quality must be"),
        ("quality:1|quality:1", "the quality may be given once"),
        ("x" * 1001, "1000 characters"),
        ("|".join(["flip"] * 21), "20 steps"),
        ("@thumb", "@thumb: unknown step"),
    ],
)
def test_what_is_wrong_names_the_step(text: str, said: str) -> None:
    with pytest.raises(InvalidProcessing) as error:
        parse(text)
    assert said in error.value.detail


@seed(1)
@given(st.binary(max_size=100).map(lambda data: data.decode("utf-16-le", "replace")))
def test_a_text_that_is_no_processing_is_refused_and_raises_nothing_else(text: str) -> None:
    with pytest.raises(InvalidProcessing):
        parse(f"{text}|{text}:")


def _size_after(text: str, size: Size, given: Format = Format.JPEG) -> Size:
    return check_size(parse(text), given, size, 1, LIMITS)


@pytest.mark.parametrize(
    ("text", "size", "expected"),
    [
        (DEFAULT, (4000, 3000), (800, 600)),
        (DEFAULT, (800, 801), (800, 801)),
        (DEFAULT, (20000, 1), (800, 1)),
        (DEFAULT, (1, 20), (800, 16000)),
        (DEFAULT, (3, 2), (800, 533)),
        (DEFAULT, (1600, 5), (800, 3)),  # half up
        ("resize:x300", (400, 600), (200, 300)),
        ("resize:800:down", (400, 300), (400, 300)),
        ("resize:x100:down", (400, 300), (133, 100)),
        ("resize:100x100", (400, 300), (100, 75)),
        ("resize:100x100", (300, 400), (75, 100)),
        ("resize:100x100", (10, 5), (100, 50)),
        ("resize:100x100:down", (10, 5), (10, 5)),
        ("resize:100x100:fill", (400, 300), (100, 100)),
        ("resize:100x50:fill:down", (40, 30), (40, 20)),
        ("resize:100x50:fill:down", (4000, 30), (60, 30)),
        ("resize:100x50:fill:down", (400, 300), (100, 50)),
        ("resize:100x50:stretch", (4, 300), (100, 50)),
        ("resize:100x50:stretch:down", (4, 300), (4, 50)),
        ("pad:9x8", (4, 8), (9, 8)),
        ("margin:1:20:300:4000", (4, 8), (4024, 309)),
        ("trim|crop:2x1+1+2", (4, 3), (2, 1)),
        ("rotate:90", (4, 3), (3, 4)),
        ("rotate:180", (4, 3), (4, 3)),
        ("crop:2x1+1+2", (4, 3), (2, 1)),
        ("rotate:270|resize:8|blur:1|flip|mirror|sharpen", (4, 3), (8, 11)),
        ("format:png", (5, 7), (5, 7)),
    ],
)
def test_the_size_that_comes_out(text: str, size: Size, expected: Size) -> None:
    assert _size_after(text, size) == expected


@seed(1)
@given(boxes, st.tuples(side, side))
def test_no_box_makes_more_than_was_asked_for(resize: Resize, size: Size) -> None:
    assert resize.width is not None
    assert resize.height is not None
    width, height = resize.size_after(size)
    assert 1 <= width <= resize.width
    assert 1 <= height <= resize.height
    if resize.down:
        assert width <= size[0]
        assert height <= size[1]
    elif resize.fit is Fit.FIT:
        assert width == resize.width or height == resize.height
    else:
        assert (width, height) == (resize.width, resize.height)


@pytest.mark.parametrize(
    ("text", "size", "said"),
    [
        (DEFAULT, (1, 20_000), r"^resize:800: would make a picture of 800 × 16000000 pixels"),
        (
            "resize:10|crop:11x1+0+0",
            (100, 100),
            r"^crop:11x1\+0\+0: reaches beyond the picture, which has 10 × 10 pixels here",
        ),
        ("crop:1x1+0+100", (100, 100), r"^crop:1x1\+0\+100: reaches beyond"),
        ("pad:10x10", (11, 4), "^pad:10x10: the picture is larger: it has 11 × 4 pixels here. Make it smaller first"),
        ("margin:0:8192", (1, 1), "^margin:0:8192: would make a picture of 16385 × 1 pixels"),
        ("resize:16384x16384:stretch", (1, 1), "the whole 65 megapixels"),
        ("resize:16384|format:webp", (100, 1), r"^format:webp: a side may have 16383 pixels"),
        ("resize:5001|format:avif", (100, 100), r"^format:avif: .* the whole 25000000, .* choose another format"),
    ],
)
def test_a_size_that_cannot_be_made_is_refused_by_step(text: str, size: Size, said: str) -> None:
    with pytest.raises(InvalidProcessing, match=said):
        _size_after(text, size)


def test_all_frames_count_where_the_output_keeps_them() -> None:
    frames = 100
    assert check_size(parse("resize:2000|format:jpeg"), Format.GIF, (1000, 1000), frames, LIMITS) == (2000, 2000)
    assert check_size(parse("resize:2000|frame:1"), Format.GIF, (1000, 1000), frames, LIMITS) == (2000, 2000)
    with pytest.raises(InvalidProcessing, match=r"^resize:2000: would make 100 frames of 2000 × 2000 pixels"):
        check_size(parse("resize:2000"), Format.GIF, (1000, 1000), frames, LIMITS)


def test_a_text_that_would_be_too_long_for_workers_is_refused():
    marks = "|".join([f"watermark:{'0' * 32}:1x0:0.125:0.125"] * 13 + ["crop:10000x10000+10000+100"])
    output = "background:ffffff|format:webp|quality:100|effort:high"

    assert (
        len(parse(f"{marks}|{output}").canonical)
        <= MAX_TEXT
        < len(parse(marks).canonical + f"|frame:1|max-bytes:10000|{output}")
    )
    with pytest.raises(InvalidProcessing, match="too long"):
        parse(f"{marks}|frame:1|max-bytes:10000|{output}")


THUMB = parse("resize:100x100:fill")


def test_a_preset_is_found_in_any_case_unless_that_has_two_meanings():
    presets = {"thumb": THUMB, "big": parse("flip"), "BIG": parse("mirror")}

    assert [resolve(text, presets, presets_only=True) for text in (" @Thumb ", "@big", "@BIG")] == [*presets.values()]
    with pytest.raises(InvalidProcessing, match="@big, @BIG"):
        resolve("@Big", presets, presets_only=True)


def test_a_preset_stands_for_its_processing() -> None:
    assert resolve("@thumb", {"thumb": THUMB}, presets_only=True) == THUMB
    assert resolve("resize:5", {"thumb": THUMB}, presets_only=False) == Processing(steps=(Resize(width=5),))


@pytest.mark.parametrize(
    ("text", "presets_only", "said"),
    [
        ("@", False, "@: unknown preset; the presets are: @thumb"),
        ("@tumb", False, "@tumb: unknown preset"),
        ("@thumb|flip", False, "unknown preset"),
        ("resize:5", True, "resize:5: only presets are allowed here: @thumb"),
    ],
)
def test_an_unknown_preset_names_those_there_are(text: str, presets_only: bool, said: str) -> None:
    with pytest.raises(InvalidProcessing) as error:
        resolve(text, {"thumb": THUMB}, presets_only=presets_only)
    assert said in error.value.detail


def test_a_number_is_kept_as_it_was_meant() -> None:
    assert parse("blur:0.125").steps == (Blur(amount=Decimal("0.125")),)


def test_a_filter_sees_colours_unless_it_works_on_gray() -> None:
    assert Processing(steps=(Step(), Grayscale())).needs_colours
    assert not Processing(steps=(Flip(), Grayscale())).needs_colours
    assert parse("flip").needs_colours
    assert not parse("resize:50|grayscale|sharpen").needs_colours


@pytest.mark.parametrize(
    ("text", "hint"), [("format:auto", "in links only"), ("fill:auto", "resize:400x300:fill:auto")]
)
def test_auto_in_the_wrong_place_says_where_it_belongs(text, hint):
    with pytest.raises(InvalidProcessing, match=hint):
        parse(text)

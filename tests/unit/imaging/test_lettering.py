"""The step `text`, and the fonts that it shares with SVG."""

import io
import random
from importlib.resources import files

import pytest
from PIL import Image, ImageChops, ImageSequence

from common.domain.processings.processing import parse
from common.domain.steps import Text
from common.errors import InvalidProcessing, PictureRefused
from common.formats import Limits
from worker.imaging.rendering import render
from worker.imaging.text import drawing, fonts, layout
from worker.imaging.text.direction import from_the_left, levels_of
from worker.imaging.text.layout import laid_out
from worker.pool.files import Files

BLACK = files("font_source_sans_pro") / "files/SourceSansPro-Black.ttf"


@pytest.fixture(autouse=True)
def only_the_bundled_font():
    fonts.load(None, ())
    yield
    fonts._found.clear()


@pytest.fixture
def system_fonts():
    fonts.load(None)
    if not all(fonts.font_for(letter, [], bold=False) for letter in "語عש🎉"):
        pytest.skip("needs the fonts that `scripts/setup --dev` installs")


def drawn(arguments, size=(400, 200), mode="RGB", colour=0):
    return drawing.lettered(Image.new(mode, size, colour), parse(f"text:{arguments}").steps[0])


def lines(text, width, **options):
    """Returns the glyphs of each line from the left, in a font of 10 pixels."""
    rows = {}
    for glyph in laid_out(Text(text=text, **options), 10, (width, 1000)).glyphs:
        rows.setdefault(round((glyph.y - 950) / 1250), []).append(glyph.id)
    return list(rows.values())


def each_alone(*texts):
    return [lines(text, 1000)[0] for text in texts]


def rendered(data, processing):
    target = io.BytesIO()
    render(Files(io.BytesIO(data), target), parse(processing).canonical, Limits())
    return Image.open(target)


@pytest.mark.parametrize(
    ("at", "edges"),
    [
        ("top-left", {0: 10, 1: 10}),
        ("bottom-right", {2: 390, 3: 190}),
        ("bottom-left", {0: 10, 3: 190}),
        ("right", {2: 390}),
    ],
)
def test_the_box_keeps_its_distance_from_the_edges(at, edges):
    box = drawn(f"Sale:at={at}:pad=10:background=ff0000").getbbox()
    assert {side: box[side] for side in edges} == edges


def test_the_size_is_in_pixels_or_percent_of_the_width():
    _, top, _, bottom = drawn("H:size=100").getbbox()
    assert bottom - top == pytest.approx(66, abs=1)  # the font's capitals are 0.66 em high
    assert drawn("H:size=25p") == drawn("H:size=100")


@pytest.mark.parametrize(("align", "share"), [("left", 0), ("center", 0.5), ("right", 1)])
def test_lines_are_aligned(align, share):
    image = drawn(f'"HHHHHHHH\nH":size=40:at=top-left:pad=0:align={align}')
    (left, _, right, _), (start, _, end, _) = (image.crop((0, top, 400, top + 50)).getbbox() for top in (0, 50))
    assert start - left == pytest.approx(share * (right - left - (end - start)), abs=1.5)


@pytest.mark.parametrize(
    ("text", "width", "expected"),
    [
        ("one two seven", 40, ["one two", "seven"]),
        ("one\ntwo", 500, ["one", "two"]),
        ("a mmmmmm", 35, ["a", "mmmm", "mm"]),
        ("one 20\xa0km", 35, ["one", "20\xa0km"]),
        ("moon\xadbeam", 35, ["moon-", "beam"]),
    ],
)
def test_lines_wrap(text, width, expected):
    assert lines(text, width) == each_alone(*expected)


def test_text_that_is_too_high_shrinks_until_it_just_fits():
    left, top, right, bottom = drawn(f'"{"many words " * 18}":size=80:pad=10:background=ffffff').getbbox()
    assert (left, bottom) == (10, 190)
    assert 10 <= top < 40
    assert 300 < right <= 390


def test_markup_is_text():
    assert len(lines("<b>&amp;</b>", 500)[0]) == len("<b>&amp;</b>")
    assert drawn('Hi:font="\'/><rect width=""99"" height=""99""/>"') == drawn("Hi")


@pytest.mark.parametrize(
    ("mode", "colour", "background", "expected"),
    [
        ("L", 200, "00000080", 100),
        ("L", 200, "ff0000", (255, 0, 0)),
        ("LA", (200, 0), "00000080", (0, 128)),
        ("LA", (200, 255), "ff000080", (228, 100, 100, 255)),
        ("RGB", (0, 0, 200), "ff000080", (128, 0, 100)),
        ("RGBA", (0, 255, 0, 0), "ff000080", (255, 0, 0, 128)),
    ],
)
def test_colours_are_laid_over_every_mode(mode, colour, background, expected):
    assert drawn(f"Hi:at=top-left:pad=0:background={background}", mode=mode, colour=colour).getpixel((1, 1)) == expected


def test_the_letters_have_their_colour_and_opacity():
    assert drawn("H:size=100:color=ff800080").getextrema() == ((0, 128), (0, pytest.approx(64, abs=1)), (0, 0))


def test_bold_and_a_family_of_the_folder(tmp_path):
    (tmp_path / "own.ttf").write_bytes(BLACK.read_bytes())
    (tmp_path / "empty.ttf").touch()
    (tmp_path / "damaged.otf").write_bytes(BLACK.read_bytes()[:500])
    fonts.load(str(tmp_path), ())
    normal, unknown, bold, black = (
        sum(drawn(f"Sale{option}").tobytes())
        for option in ("", ":font=Nope", ":weight=bold", ':font="source sans pro BLACK"')
    )
    assert normal == unknown < bold < black


def test_a_character_without_a_font_is_named():
    with pytest.raises(PictureRefused, match=r"語 \(U\+8A9E .*FONTS_DIR") as raised:
        drawn("a語")
    assert raised.value.failure_code == "missing-font"


def test_strips_leave_no_seam(monkeypatch):
    whole = drawn("Sale:size=150:background=ff000080")
    monkeypatch.setattr(drawing, "_STRIP_PIXELS", 10_000)
    in_strips = drawn("Sale:size=150:background=ff000080")
    # resvg smooths a curve a little differently where it is cut.
    assert ImageChops.difference(whole, in_strips).convert("L").getextrema()[1] < 100


def test_an_animation_gets_the_text_on_every_frame_and_it_is_drawn_once(monkeypatch):
    frames = [Image.new("RGB", (80, 40), (0, 0, blue)) for blue in (0, 100, 200)]
    source = io.BytesIO()
    calls = []
    frames[0].save(source, "PNG", save_all=True, append_images=frames[1:])
    monkeypatch.setattr(drawing, "laid_out", lambda *given: calls.append(given) or laid_out(*given))
    result = rendered(source.getvalue(), "text:H:size=30:color=ff0000")
    assert [frame.convert("RGB").getextrema()[0] for frame in ImageSequence.Iterator(result)] == [(0, 255)] * 3
    assert len(calls) == 1


@pytest.mark.slow
def test_any_text_fits_any_picture():
    rng = random.Random(1)
    parts = ["W", "fi", " ", "\n", "\u0301" * 9, "\xad", "\u200b", "\u200f", "\u202e", "\u2028", "(", ")", "1", "\xa0"]
    for _ in range(150):
        text = "".join(rng.choices(parts, k=rng.choice([1, 3, 20])))
        size = rng.choice([1, 7, 300]), rng.choice([1, 7, 300])
        options = ":".join(
            f"{name}={rng.choice(['1', '0.1p', '20', '100p', '16384'])}" for name in ("size", "width", "pad")
        )
        if text.strip():
            step = parse(f'text:"{text}":{options}{rng.choice(["", ":background=ff0000"])}').steps[0]
            block, x, y = drawing._placed(step, size)
            assert 0 <= x <= size[0] + 0.51 - block.width * block.scale, step
            assert 0 <= y <= size[1] + 0.51 - block.height * block.scale, step
            assert drawing.lettered(Image.new("RGB", size), step).size == size


@pytest.mark.parametrize(
    ("written", "seen"),
    [
        ("ab AB cd", "ab BA cd"),
        ("AB cd ef GH!", "!HG cd ef BA"),
        ("AB 12.5% CD", "DC 12.5% BA"),
        ("ab CD 12 EF", "ab FE 12 DC"),
        ("AB cd 15 ef", "cd 15 ef BA"),
        ("AB cd (ef)", "cd (ef) BA"),
        ("AB (cd) 7", "7 )cd( BA"),
        ("ع 1-2", "2-1 ع"),
        ("AB \u202a+972 3 555\u202c", "+972 3 555 BA"),
        ("AB \u2066+972 3 555\u2069 CD", "DC +972 3 555 BA"),
        ("\u2068AB!\u2069 1 cd", "!BA 1 cd"),
        ("ab \u202bCD ef \u2067GH!\u2069 ij\u202c", "ab ef !HG ij DC"),
        ("ab \u202ecd 12\u202c", "ab 21 dc"),
        ("🎉🎉 AB cd", "cd BA 🎉🎉"),
    ],
)
def test_directions(written, seen):
    """Capitals stand for Hebrew letters.

    Brackets are mirrored later, when they are shaped.
    """
    levels = levels_of("".join("א" if letter.isupper() else letter for letter in written))
    assert "".join(filter(str.isprintable, from_the_left(list(zip(levels, written, strict=True))))) == seen


@pytest.mark.parametrize(
    "words",
    [("เศรษฐกิจ", "สำหรับ", "ประชาชน"), ("ພາສາ", "ລາວ"), ("ខ្ញុំ", "ចូលចិត្ត"), ("ကျွန်တော်", "ထမင်း"), ("🎉", "🎉 ", "sale")],
    ids=["Thai", "Lao", "Khmer", "Burmese", "two code units"],
)
def test_words_are_found_without_spaces(monkeypatch, words):
    monkeypatch.setattr(layout, "font_for", lambda *_, **__: "any font")
    letters = layout._letters("".join(words), [], False)
    assert "".join("|" * letter.starts_word + letter.text for letter in letters) == "|".join(words)


@pytest.mark.slow
@pytest.mark.usefixtures("system_fonts")
class TestWithTheSystemsFonts:
    def test_japanese_wraps_but_not_before_a_full_stop(self):
        assert lines("日本語。日本", 35) == each_alone("日本", "語。日", "本")

    def test_thai_wraps_between_words(self):
        assert lines("เศรษฐกิจสำหรับ", 55) == each_alone("เศรษฐกิจ", "สำหรับ")

    def test_an_embedded_number_keeps_its_order_and_its_marks_take_no_room(self):
        assert drawn('"ש \u202a+972 3 555\u202c"') == drawn('"\u200e+972 3 555 ש"')

    def test_arabic_is_joined(self):
        assert len(set(lines("ععع", 500)[0]) - set(lines("ع", 500)[0])) == 3

    def test_hebrew_runs_from_the_right_around_latin(self):
        assert lines("אב ok!", 500) == [[*lines("!ok x", 500)[0][:-1], *lines("ב", 500)[0], *lines("א", 500)[0]]]

    def test_the_ellipsis_of_hebrew_is_on_the_left(self):
        assert lines("אב\nגד", 500, lines=1) == [[*lines("…", 500)[0], *lines("אב", 500)[0]]]

    def test_emoji_have_colours_even_on_gray(self):
        assert len(lines("👍🏽", 500)[0]) == 1
        red, green, _ = drawn("❤️:size=100:at=center", mode="L").getpixel((200, 100))
        assert red > 200 > 100 > green

    @pytest.mark.parametrize("pair", ["日本", "عب"])
    def test_an_svg_has_letters_and_no_boxes(self, pair):
        one, other = (
            rendered(
                f'<svg width="60" height="60"><text y="40" font-size="40">{letter}</text></svg>'.encode(), "format:png"
            )
            for letter in pair
        )
        assert one.tobytes() != other.tobytes()


@pytest.mark.parametrize(
    ("text", "width", "most", "shown"),
    [
        ("one two three four five six", 50, 2, ["one two", "three…"]),
        ("one two three four", 50, 2, ["one two", "three four"]),
        ("one\ntwo\nthree", 1000, 2, ["one", "two…"]),
        ("one\n\n\n", 1000, 1, ["one"]),
        ("mmmmmmmmmmmmmmmm", 40, 1, ["mmm…"]),
    ],
)
def test_a_text_with_too_many_lines_ends_with_an_ellipsis(text, width, most, shown):
    assert lines(text, width, lines=most) == each_alone(*shown)


@pytest.mark.parametrize("word", ["0", "1.5", "201", "many"])
def test_the_number_of_lines_is_a_whole_number(word):
    assert parse("text:a:lines=03").canonical == "text:~YQ:lines=3"
    with pytest.raises(InvalidProcessing, match="lines takes a whole number"):
        parse(f"text:a:lines={word}")

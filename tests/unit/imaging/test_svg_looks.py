"""An SVG's CSS, colours, HTML and inline pictures are drawn as in a browser, or the drawing is refused."""

import base64
import io
import random
from contextlib import suppress

import pytest
from PIL import Image, ImageChops

from bench.rendering import render_file
from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused
from common.formats import Limits
from worker.imaging.svg import css

RED = (255, 0, 0, 255)
BLUE = (0, 0, 255, 255)
WHITE = (255, 255, 255, 255)
RECT = '<rect class="a" width="120" height="80"/>'


@pytest.fixture
def drawn(tmp_path):
    def drawn(body, steps="format:png"):
        (tmp_path / "in").write_text(
            f'<svg xmlns="http://www.w3.org/2000/svg" width="120" height="80">{body}</svg>', "utf-8"
        )
        render_file(tmp_path / "in", tmp_path / "out", steps, Limits())
        return Image.open(io.BytesIO((tmp_path / "out").read_bytes())).convert("RGBA")

    return drawn


def html(content, style="", attributes='width="120" height="80"'):
    return (
        f"<foreignObject {attributes}>"
        f'<div xmlns="http://www.w3.org/1999/xhtml" style="{style}">{content}</div></foreignObject>'
    )


# The expected values are Chromium's, except the last: a colour that the service can't compute gets its fallback.
COLOURS = {
    "light-dark(rgb(218, 232, 252), rgb(29, 41, 59))": (218, 232, 252),
    "light-dark(red, blue); color-scheme: dark": (0, 0, 255),
    "rgb(1 2 3)": (1, 2, 3),
    "hsl(0.5turn 100% 25%)": (0, 128, 128),
    "hsl(120, 200%, 25%)": (0, 128, 0),
    "hwb(120 20% 20%)": (51, 204, 51),
    "lab(50 40 -30)": (165, 91, 171),
    "lch(60 40 200)": (0, 163, 167),
    "oklab(0.6 0.1 -0.1)": (159, 99, 186),
    "oklch(70% 0.1 150)": (111, 176, 125),
    "color(display-p3 0.8 0.3 0.2)": (221, 64, 37),
    "color(a98-rgb 0.5 0.4 0.3)": (137, 102, 74),
    "color(prophoto-rgb 0.5 0.4 0.3)": (171, 115, 90),
    "color-mix(in srgb, red 25%, blue)": (64, 0, 191),
    "color-mix(in oklch, red, blue)": (186, 0, 194),
    "color-mix(in lab, white, green)": (146, 191, 133),
    "color-mix(in hwb, white, blue 40%)": (153, 153, 255),
    "rebeccapurple": (102, 51, 153),
    "no-such-colour(1)": (0, 255, 0),
    "blue; fill: rgb(1 2)": (0, 0, 255),
    "rgb(from red r g b); fill: color()": (0, 255, 0),
}


@pytest.mark.parametrize(("colour", "expected"), COLOURS.items())
def test_colours_and_their_fallbacks(colour, expected, drawn):
    image = drawn(f'<rect width="120" height="80" fill="lime" style="fill: {colour}"/>')

    assert image.getpixel((60, 40)) == pytest.approx((*expected, 255), abs=1)


@pytest.mark.parametrize(
    "sheet",
    [
        ":root{fill:red} @media (prefers-color-scheme:dark){:root{fill:#fff}}",
        (
            "@media screen and (prefers-color-scheme:light) and (100px "
            "&lt;= width){rect{fill:red}} @media print{rect{fill:blue}}"
        ),
        "@media not all and (min-width:121px){rect{fill:red}}",
        "@supports (color:oklch(0 0 0)){rect{fill:red}} @supports not (color:red){rect{fill:blue}}",
        "svg > :is(rect,path):not(.b):nth-of-type(1){fill:red} style ~ .a:hover{fill:blue}",
        ".a{fill:red!important} svg rect.a{fill:blue}",
        "rect{fill:red} @layer base{.a{fill:blue}}",
        "svg{fill:blue; .a{fill:red}}",
        ":root{--Red:255 0 0; --c:rgb(var(--Red))} .a{fill:var(--c, blue)}",
        ":root{--a:var(--b); --b:var(--a)} .a{fill:var(--a, var(--missing, red))}",
        "svg{fill:red} .a{fill:blue; fill:var(--missing)}",
        ".a{fill:red; width:calc(2 * 5px); transform:translateX(55px) rotate(0deg)}",
        "@font-face{src:url(data:font/woff;base64,d09GRg==)} a::bad(,{fill:blue}) {} .a{fill:red}",
    ],
)
def test_style_sheets(sheet, drawn):
    assert drawn(f"<style>{sheet}</style>{RECT}").getpixel((60, 40)) == RED


def test_each_use_has_its_own_variables(drawn):
    image = drawn(
        '<symbol id="s"><rect width="60" height="80" fill="var(--c)"/><use href="#s"/></symbol>'
        '<use href="#s" style="--c:red"/><use href="#s" x="60" style="--c:blue"/>'
    )

    assert (image.getpixel((30, 40)), image.getpixel((90, 40))) == (RED, BLUE)


def test_a_small_crop_keeps_deeply_nested_layers(drawn):
    body = f'<clipPath id="c">{RECT}</clipPath>' + '<g clip-path="url(#c)" fill="red">' * 4 + RECT + "</g>" * 4

    assert drawn(body, "crop:10x10+100+60").getcolors() == [(100, RED)]


def inline(image, kind, **options):
    file = io.BytesIO()
    image.save(file, kind, **options)
    address = f"data:image/{kind};base64,{base64.b64encode(file.getvalue()).decode()}"
    return f'<image width="120" height="80" preserveAspectRatio="none" href="{address}"/>'


def test_an_inline_cmyk_jpeg(drawn):
    assert drawn(inline(Image.new("CMYK", (24, 16)), "jpeg")).getcolors() == [(120 * 80, WHITE)]


@pytest.mark.parametrize("kind", ["jpeg", "png"])
def test_an_inline_picture_is_upright(kind, drawn):
    photo = Image.new("RGB", (64, 64), "blue")
    exif = Image.Exif()
    photo.paste("red", (0, 0, 64, 32))
    exif[0x0112] = 6

    image = drawn(inline(photo, kind, exif=exif))

    assert (*image.getpixel((10, 10)), *image.getpixel((110, 70))) == pytest.approx((*BLUE, *RED), abs=4)


def test_an_angular_gradient(drawn):
    hard = drawn(html("", "width:100%;height:100%;background:conic-gradient(red 0 180deg,blue 0)"))
    soft = drawn(html("", "height:100%;background:conic-gradient(from 90deg,rgba(0, 0, 0, 1) 0deg,white 360deg)"))

    assert (hard.getpixel((30, 40)), hard.getpixel((90, 40))) == (BLUE, RED)
    assert soft.getpixel((60, 79)) == pytest.approx((64, 64, 64, 255), abs=3)
    assert soft.getchannel("A").getextrema() == (255, 255)


def test_a_label_is_drawn_as_its_text(drawn):
    sheet = "<style>p{margin:0} .label span{color:red}</style>"
    label = html("<span><p>One two three four<br/><b>&lt;b></b></p></span>", "line-height:20px;text-align:center")
    lines = zip(("One two three", "four", "&lt;b>"), ("normal", "normal", "bold"), strict=True)
    text = "".join(
        f'<text x="60" y="{15.44 + 20 * n}" font-weight="{weight}">{line}</text>'
        for n, (line, weight) in enumerate(lines)
    )

    image = drawn(f'{sheet}<g class="label" stroke="blue">{label}</g>')

    expected = drawn(f'<g fill="red" text-anchor="middle">{text}</g>')
    assert image.getbbox()
    assert ImageChops.difference(image, expected).getbbox(alpha_only=False) is None


def test_a_flexbox_centres_its_label_on_a_point(drawn):
    style = (
        "display:flex;align-items:unsafe "
        "center;justify-content:center;width:1px;height:1px;padding-top:20px;margin:0 80px"
    )
    label = html('<div style="white-space:nowrap">H H</div>', style, 'width="100%" height="100%"')
    warning = (
        '<switch><g requiredFeatures="http://www.w3.org/TR/SVG11/feature#Extensibility"/>'
        '<text y="70">No HTML</text></switch>'
    )

    left, top, right, bottom = drawn(f'<switch>{label}<text y="70">H...</text></switch>{warning}').getbbox()

    assert ((left + right) / 2, (top + bottom) / 2) == pytest.approx((80.5, 20.5), abs=1.5)


@pytest.mark.parametrize(
    "first", [html("<table/>"), '<foreignObject requiredExtensions="urn:illustrator" width="1" height="1"/>']
)
def test_a_switch_falls_back(first, drawn):
    assert drawn(f'<switch>{first}<g fill="red">{RECT}</g></switch>').getpixel((60, 40)) == RED


def test_what_cannot_be_drawn_can_be_cleaned(tmp_path):
    (tmp_path / "in").write_text(
        f'<svg xmlns="http://www.w3.org/2000/svg">{html("<table><tr><td>Start</td></tr></table>")}</svg>'
    )

    render_file(tmp_path / "in", tmp_path / "out", "format:svg", Limits())

    assert "Start" in (tmp_path / "out").read_text()


DOUBLING = "".join(f"--v{n + 1}:var(--v{n}) var(--v{n});" for n in range(40))


@pytest.mark.parametrize(
    ("body", "words"),
    [
        pytest.param(html("<table/>"), "`table`.*format:svg", id="table"),
        pytest.param(
            html("", "height:9px;background:linear-gradient(red,blue)"), "background.*format:svg", id="background"
        ),
        pytest.param(f"<style>.a{{fill:rgb(from red r g b)}}</style>{RECT}", "fill: rgb.from", id="colour"),
        pytest.param(f"<style>.a{{clip-path:circle(9px)}}</style>{RECT}", "clip-path", id="shape"),
        pytest.param(
            f"<style>.a{{transform-box:fill-box;transform:scale(2)}}</style>{RECT}", "transform-box", id="origin"
        ),
        pytest.param(
            f"<style>a {'g ' * 6}{{fill:red}}</style>{'<g>' * 50}{'</g>' * 50}", "too complex", id="backtracking"
        ),
        pytest.param(f"<style>{'g ' * 15}{{fill:red}}</style>", "too complex", id="descendants"),
        pytest.param(f"<style>:is(g{'~g' * 15}){{fill:red}}</style>", "too complex", id="siblings"),
        pytest.param(f"<style>{':has(' * 15}g{')' * 15}{{fill:red}}</style>", "too complex", id="has"),
        pytest.param(f"<style>{'*{fill:red}' * 100}</style>{'<g/>' * 1000}", "too complex", id="rules times elements"),
        pytest.param(f'<g style="--v0:x;{DOUBLING}"/>', "too complex", id="growth"),
        pytest.param(
            f'<g style="{"".join(f"--v{n}:var(--v{n + 1});" for n in range(40))}"/>', "nested", id="variables"
        ),
        pytest.param(f"<style>{'g{' * 2000}</style>", "nested", id="depth"),
    ],
)
def test_a_refusal_names_its_reason(body, words, drawn, monkeypatch):
    monkeypatch.setattr(css, "_MAX_STEPS", 100_000)

    with pytest.raises(PictureRefused, match=words) as refused:
        drawn(body)

    assert refused.value.failure_code is FailureCode.LIMIT_EXCEEDED


@pytest.mark.parametrize("selector", ["g > " * 40 + "g", "g g, " * 40 + "g", "g " * 10, "// " + "words " * 40])
def test_a_long_selector_that_costs_little_is_not_refused(selector, drawn):
    assert drawn(f"<style>{selector}{{fill:red}}</style>{RECT}") == drawn(RECT)


NAMES = (
    "fill stroke --c transform filter font background margin width font-size line-height d display stroke-width".split()  # noqa: SIM905
)
PIECES = """var( --c rgb( color( color-mix( light-dark( oklch( hsl( calc( min( scale( url( conic-gradient(
    :not( :nth-child( :lang( ( ) ) ) , ,
    in srgb hsl from red none 0 1 -1 1e999 50% 2px 1e30em 9deg + * / ' #a .a [ ] { } ; : \\ \
@media width = flex""".split()  # noqa: SIM905


@pytest.mark.slow
def test_any_css_is_drawn_or_refused(drawn):
    chance = random.Random(1)

    def noise():
        return " ".join(chance.choices(PIECES, k=chance.randrange(7)))

    for _ in range(150):
        style = ";".join(f"{chance.choice(NAMES)}:{noise()}" for _ in range(2))
        with suppress(PictureRefused):
            body = (
                f'<style>{noise()}{{fill:red}}</style><style media="{noise()}"/>'
                f'<rect style="{style}"/>{html("a", style)}'
            )
            assert drawn(body).size == (120, 80)

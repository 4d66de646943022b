"""Measuring and drawing the pages of a PDF."""

import io
from importlib.resources import files
from uuid import uuid4

import pytest
from PIL import Image, ImageChops, ImageStat

from common.domain.images.rendition import FailureCode, Measured
from common.errors import PictureRefused
from common.formats import Limits
from tests.support.files.pdf_files import encrypted, page, pdf, stream, text_page
from worker.imaging.pdf.pages import measure_page
from worker.imaging.rendering import render
from worker.imaging.text import fonts
from worker.pool.files import Files

RED = (255, 0, 0)
GREEN = (0, 255, 0)
BLUE = (0, 0, 255)
WHITE = (255, 255, 255)


def drawn(data, steps="page:1", marks=()):
    render(Files(io.BytesIO(data), target := io.BytesIO(), None, [*map(io.BytesIO, marks)]), steps, Limits())
    return Image.open(target)


def corners(image):
    return [image.convert("RGB").getpixel((x, y)) for y in (0, -1) for x in (0, -1)]


def ink(image, box=None):
    return 255 - ImageStat.Stat(image.convert("L").crop(box)).mean[0]


def refusal(data, steps="page:1"):
    with pytest.raises(PictureRefused) as raised:
        drawn(data, steps)
    return raised.value.failure_code, raised.value.detail


@pytest.mark.parametrize(
    ("more", "size", "colours"),
    [
        ("", (400, 200), [RED, GREEN, BLUE, WHITE]),
        ("/Rotate 90", (200, 400), [BLUE, RED, WHITE, GREEN]),
        ("/CropBox [150 0 300 150] /Rotate 180", (200, 200), [WHITE, WHITE, GREEN, GREEN]),
    ],
)
def test_a_page_is_a_png_on_white_as_it_is_shown(more, size, colours):
    data = pdf(page(more=more))
    image = drawn(data)
    assert measure_page(data, 1) == Measured(width=size[0], height=size[1], pages=1)
    assert (image.format, image.size, image.has_transparency_data, corners(image)) == ("PNG", size, False, colours)


@pytest.mark.parametrize(
    "turns", ["flip", "mirror", "rotate:90", "rotate:180", "rotate:270", "rotate:90|flip", "flip|rotate:90"]
)
def test_steps_do_what_they_do_with_pixels(turns):
    steps = f"crop:300x160+20+10|{turns}|crop:150x150+5+8"
    drawn(pdf(page())).save(pixels := io.BytesIO(), "PNG")
    assert (
        drawn(pdf(page()), steps).convert("RGB").tobytes() == drawn(pixels.getvalue(), steps).convert("RGB").tobytes()
    )


def test_only_the_crop_of_a_poster_is_drawn_and_it_is_sharp():
    poster = pdf(page("1 0 0 rg 0 0 7500 14400 re f", (14400, 14400)))
    image = drawn(poster, "crop:20x20+9990+9000|resize:1000").convert("RGB")
    assert sorted(image.getcolors()) == [(500_000, RED), (500_000, WHITE)]


@pytest.mark.slow
def test_a_poster_with_too_many_pixels_is_drawn_smaller():
    poster = pdf(page("1 0 0 rg 0 0 7200 14400 re f", (14400, 14400)))
    image = drawn(poster, "blur:1|crop:9600x4800+4800+0|resize:40").convert("RGB")
    assert (image.size, corners(image)) == ((40, 20), [RED, WHITE, RED, WHITE])


def test_each_page_has_its_own_size_and_fails_alone():
    data = pdf(page(), None, page("0 g 0 0 600 900 re f", (600, 900)))
    assert corners(drawn(data, "page:3|crop:10x10+700+1100")) == [(0, 0, 0)] * 4
    assert refusal(data, "page:2") == (
        FailureCode.LIMIT_EXCEEDED,
        "Page 2 of the PDF is damaged. Save the PDF anew, and send that.",
    )
    assert refusal(data, "page:4") == (FailureCode.LIMIT_EXCEEDED, "page:4: the PDF's last page is 3.")
    assert refusal(data, "page:3|crop:10x10+900+0")[0] is FailureCode.LIMIT_EXCEEDED


def test_a_password_is_refused_and_a_ban_on_printing_is_not():
    assert corners(drawn(encrypted())) == [RED, GREEN, BLUE, WHITE]
    assert refusal(encrypted(b"secret")) == (
        FailureCode.CORRUPT_IMAGE,
        "The PDF needs a password. Save a copy without one, and send that.",
    )
    assert "damaged or cut off" in refusal(pdf(page())[:60])[1]


def test_annotations_and_forms_are_drawn_and_scripts_do_not_run():
    def form(script=""):
        field = (
            "<</Type /Annot /Subtype /Widget /FT /Tx /T (a) /V (Filled) /DA (/Helv 40 Tf 0 g) /Rect [0 0 150 75] /F 4>>"
        )
        note = "<</Type /Annot /Subtype /Square /Rect [150 75 300 150] /AP <</N 5 0 R>> >>"
        look = stream("0 1 0 rg 0 0 1 1 re f", "/Subtype /Form /BBox [0 0 1 1]")
        catalog = f"/AcroForm <</Fields [3 0 R] /NeedAppearances true>> /OpenAction <</S /JavaScript /JS ({script})>>"
        return drawn(pdf(page("", more="/Annots [3 0 R 4 0 R]"), catalog=catalog, objects=[field, note, look])).convert(
            "RGB"
        )

    image = form()
    assert corners(image)[:2] == [WHITE, GREEN]
    assert 200 < ImageStat.Stat(image.crop((0, 100, 200, 200))).mean[0] < 245
    assert ImageChops.difference(image, form("this.getField('a').value = ''")).getbbox() is None


@pytest.mark.parametrize("catalog", ["", "/AcroForm <</Fields []>>"])
@pytest.mark.parametrize(
    ("field", "colour"),
    [
        ("/FT /Tx /T (a) /AP <</N 3 0 R>>", GREEN),
        ("/FT /Tx /AP <</N 3 0 R>>", GREEN),
        ("/T (b) /Parent <</T (a) /Parent <</FT /Tx>> >> /AP <</N 3 0 R>>", GREEN),
        ("/FT /Btn /T (a) /V /Yes /AS /Yes /AP <</N <</Yes 3 0 R>> >>", GREEN),
        ("/FT /Tx /T (a) /MK <</BG [0 1 0]>>", GREEN),
        ("/FT /Tx /F 2 /AP <</N 3 0 R>>", WHITE),
    ],
)
def test_fields_are_drawn_although_the_document_does_not_list_them(catalog, field, colour):
    look = stream("0 1 0 rg 0 0 1 1 re f", "/Subtype /Form /BBox [0 0 1 1]")
    widget = f"<</Type /Annot /Subtype /Widget /Rect [0 0 150 75] {field}>>"
    image = drawn(pdf(page("", more="/Annots [4 0 R]"), catalog=catalog, objects=[look, widget]))
    assert image.convert("RGB").getpixel((100, 150)) == colour


@pytest.mark.parametrize(
    ("appearance", "more", "steps", "box"),
    [
        ("", "", "page:1", (40, 120, 200, 160)),
        ("/AP <</N 3 0 R>>", "", "page:1", (40, 120, 200, 160)),
        ("", "/Rotate 90", "page:1", (40, 40, 80, 200)),
        ("", "", "crop:100x100+100+100|mirror|resize:200", (0, 40, 200, 120)),
    ],
)
def test_a_redaction_is_a_black_box(appearance, more, steps, box):
    frame = stream("", "/Subtype /Form /BBox [0 0 1 1]")
    redaction = f"/Annots [<</Subtype /Redact /Rect [30 30 150 60] {appearance}>>] {more}"
    image = drawn(pdf(page("1 0 0 rg 40 40 50 10 re f", more=redaction), objects=[frame]), steps).convert("RGB")
    assert (ImageChops.invert(image).getbbox(), ink(image, box)) == (box, 255)


_TRIANGLE = "/Subtype /Polygon /Vertices [15 15 285 15 15 135]"


@pytest.mark.parametrize(
    ("shape", "colours"),
    [
        (f"{_TRIANGLE} /IC [0]", [(0, 0, 0), WHITE]),
        (f"{_TRIANGLE} /IC [0 0 1] /C [1 0 0] /BS <</W 0>>", [BLUE, WHITE]),
        (f"{_TRIANGLE} /IC [0 0 1] /CA 0.2", [(204, 204, 255), WHITE]),
        (f"{_TRIANGLE} /IC [] /C [1 0 0]", [WHITE, WHITE]),
        (f"{_TRIANGLE} /C [1 0 0] /BS <</W 100>>", [RED, WHITE]),
        (f"{_TRIANGLE} /IC [0] /F 2", [WHITE, WHITE]),
        (f"{_TRIANGLE} /IC [0] /AP <</N 3 0 R>>", [GREEN, GREEN]),
        ("/Subtype /Line /L [0 45 300 45] /C [0 0 1] /BS <</W 20>>", [BLUE, WHITE]),
        ("/Subtype /PolyLine /Vertices [15 135 15 15 285 15] /IC [0]", [WHITE, WHITE]),
        ("/Subtype /PolyLine /Vertices [15 135 15 45 285 45] /C [1 0 0] /Border [0 0 20]", [RED, WHITE]),
        ("/Subtype /Polygon /Vertices [] /IC [0]", [WHITE, WHITE]),
    ],
)
def test_a_line_or_a_polygon_without_an_appearance_covers_what_lies_below(shape, colours):
    look = stream("0 1 0 rg 0 0 1 1 re f", "/Subtype /Form /BBox [0 0 1 1]")
    image = drawn(pdf(page("", more=f"/Annots [<<{shape} /Rect [0 0 300 150]>>]"), objects=[look])).convert("RGB")
    assert [image.getpixel((100, 140)), image.getpixel((380, 20))] == colours


@pytest.mark.parametrize("steps", ["resize:40", "resize:200", "rotate:90|resize:30x30:fill"])
def test_a_thumbnail_with_thin_lines_is_as_light_as_the_page(steps):
    data = pdf(page("0.1 w " + " ".join(f"{x} 0 m {x} 150 l" for x in range(0, 300, 5)) + " S"))
    assert ink(drawn(data, steps)) == pytest.approx(ink(drawn(data)), abs=5)


def test_a_thumbnail_of_a_poster_is_not_drawn_at_the_posters_size():
    assert drawn(pdf(page("1 0 0 rg 0 0 720000 720000 re f", (720000, 720000))), "resize:10").convert(
        "RGB"
    ).getcolors() == [(100, RED)]


_ENCODING = "/Encoding <</BaseEncoding /WinAnsiEncoding /Differences [129 /aogonek /afii10024 /omega]>>"


@pytest.mark.parametrize("kind", ["TrueType", "TrueType /FontDescriptor <</Flags 32>>", "Type1"])
@pytest.mark.parametrize(
    "name", ["ArialMT", "Arial,Bold", "TimesNewRomanPS-ItalicMT", "Courier", "ArialNarrow", "Unheard-Bold"]
)
def test_a_letter_that_the_built_in_font_lacks_comes_from_another(kind, name):
    font = f"/Subtype /{kind} /BaseFont /{name} {_ENCODING}"
    letters = [drawn(pdf(text_page(font, f"<8{code}>"))) for code in (1, 2, 3)]
    assert min(map(ink, letters)) > 1
    assert len({letter.tobytes() for letter in letters}) == 3


def test_a_field_gets_such_a_letter_too():
    resources = f"/Resources <</Font <</F <</Type /Font /Subtype /Type1 /BaseFont /Helvetica {_ENCODING}>> >> >>"
    look = stream("BT /F 60 Tf 10 20 Td <81> Tj ET", f"/Subtype /Form /BBox [0 0 150 75] {resources}")
    widget = "<</Subtype /Widget /FT /Tx /T (a) /V <feff0105> /Rect [0 0 150 75] /AP <</N 3 0 R>> >>"
    assert ink(drawn(pdf(page("", more="/Annots [4 0 R]"), objects=[look, widget]))) > 1


def test_a_file_named_arial_is_preferred_but_only_where_a_letter_is_lacking(tmp_path):
    (tmp_path / "arial.ttf").write_bytes((files("font_source_sans_pro") / "files/SourceSansPro-Black.ttf").read_bytes())
    pages = [pdf(text_page(f"/Subtype /TrueType /BaseFont /ArialMT {_ENCODING}", text)) for text in ("<81>", "(Hello)")]
    try:
        fonts.load(None, ())
        before = [ink(drawn(data)) for data in pages]
        fonts.load(str(tmp_path), ())
        after = [ink(drawn(data)) for data in pages]
    finally:
        fonts.load(None)
    assert after[0] > 1.3 * before[0]
    assert after[1] == before[1]


def test_other_bytes_may_stand_before_the_header():
    assert corners(drawn(b"\n" * 1019 + pdf(page()))) == [RED, GREEN, BLUE, WHITE]


def test_the_first_page_is_a_watermark():
    image = drawn(pdf(page("", (750, 750))), f"watermark:{uuid4()}:center:0.8", [pdf(page())]).convert("RGB")
    assert corners(image.crop((110, 310, 890, 690))) == [RED, GREEN, BLUE, WHITE]

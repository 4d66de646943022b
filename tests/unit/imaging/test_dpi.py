"""The step `dpi`, the resolution that a result records, and gray files."""

import io
from unittest.mock import patch

import pytest
from PIL import Image

from common.domain.jobs.abilities import NEW_STEPS
from common.domain.processings.cost import render_seconds, result_bytes
from common.domain.processings.hidden_areas import hidden_areas
from common.domain.processings.processing import Processing, parse
from common.domain.processings.size_limits import check_size
from common.domain.steps import STEPS
from common.errors import InvalidProcessing, PictureRefused
from common.formats import Format, Limits
from gateway.dialects import Original
from gateway.dialects.canonical import canonical
from worker.imaging.rendering import render
from worker.pool.files import open_files

A4 = 794, 1123
BOX = 60, 30, 120, 90


def page(kind="PNG", size=(300, 150), mode="RGB", **settings):
    image = Image.new(mode, size, "white")
    image.paste("black", BOX)
    file = io.BytesIO()
    image.save(file, kind, **settings)
    return file.getvalue()


def exif_of(dots, *, orientation=1, exposure=None):
    exif = Image.Exif()
    exif.update({282: float(dots[0]), 283: float(dots[1]), 296: 2, 274: orientation})
    if exposure:
        exif.get_ifd(0x8769)[0x829A] = exposure
    return exif.tobytes()


@pytest.fixture
def made(tmp_path):
    def make(data, steps, limits=None):
        (tmp_path / "source").write_bytes(data)
        with open_files(tmp_path / "source", tmp_path / "target", ()) as files:
            rendered = render(files, steps, limits or Limits())
        result = Image.open(io.BytesIO((tmp_path / "target").read_bytes()))
        assert result.size == (rendered.width, rendered.height)
        return result

    return make


def recorded(result):
    return tuple(round(dots) for dots in result.info["dpi"])


@pytest.mark.parametrize("kind", ["PNG", "JPEG", "TIFF", "BMP"])
def test_a_scan_is_resampled_and_records_its_resolution(made, kind):
    result = made(page(kind, dpi=(150, 150)), f"dpi:200|format:{kind.lower()}")

    assert (result.size, recorded(result)) == ((400, 200), (200, 200))


def test_each_page_of_a_tiff_has_its_own_resolution(made):
    second = Image.new("L", (100, 60))
    second.encoderinfo = {"dpi": (50, 50)}
    data = page("TIFF", dpi=(100, 100), save_all=True, append_images=[second])

    assert made(data, "page:2|dpi:200").size == (400, 240)


def test_a_pdf_is_drawn_at_the_resolution(made):
    result = made(page("PDF", resolution=100), "dpi:200|grayscale|format:png")

    assert (result.size, result.mode, recorded(result)) == ((600, 300), "L", (200, 200))
    assert result.point(lambda level: 255 * (level < 128)).getbbox() == pytest.approx([2 * at for at in BOX], abs=1)


@pytest.mark.parametrize(
    ("kind", "settings", "size"),
    [
        ("TIFF", {"dpi": (200, 100)}, (300, 300)),
        ("PNG", {"dpi": (200, 100)}, (300, 300)),
        ("JPEG", {"exif": exif_of((200, 50), orientation=6)}, (600, 300)),
        ("WEBP", {"exif": exif_of((100, 100))}, (600, 300)),
        ("PNG", {}, (300, 150)),
        ("GIF", {}, (300, 150)),
        ("JPEG", {"dpi": (72, 72)}, (300, 150)),
        ("PNG", {"dpi": (72, 72)}, (300, 150)),
        ("TIFF", {"dpi": (1, 1)}, (300, 150)),
        ("JPEG", {"exif": exif_of((350, 350), exposure=0.01)}, (300, 150)),
        ("JPEG", {"exif": exif_of((100, 100))[:30]}, (300, 150)),
    ],
)
def test_only_a_credible_resolution_counts(made, kind, settings, size):
    result = made(page(kind, **settings), "dpi:200|format:png")

    assert (result.size, recorded(result)) == (size, (200, 200))


@pytest.mark.parametrize(
    ("steps", "size", "resolution"),
    [
        ("dpi:200|resize:300", (300, 150), (100, 100)),
        ("dpi:200|resize:100x150:fill", (100, 150), (100, 100)),
        ("dpi:200|resize:300x300:stretch|rotate:90", (300, 300), (200, 100)),
        ("dpi:200|crop:100x100+450+150|margin:5", (110, 110), (200, 200)),
        ("dpi:100|trim|resize:120", (120, 120), (200, 200)),
        ("resize:150|crop:50x50+0+0|dpi:200", (200, 200), (200, 200)),
    ],
)
def test_other_steps_adjust_the_resolution(made, steps, size, resolution):
    result = made(page(dpi=(100, 100)), steps)

    assert (result.size, recorded(result)) == (size, resolution)


def test_without_the_step_no_resolution_is_recorded(made):
    assert "dpi" not in made(page(dpi=(100, 100)), "grayscale").info


def test_the_worker_holds_a_scan_to_the_limits(made):
    with pytest.raises(PictureRefused, match="3600 × 1800"):
        made(page(dpi=(100, 100)), "dpi:1200", Limits(pixels=1_000_000))


def test_the_gateway_knows_the_size_of_a_pdfs_page():
    assert check_size(parse("dpi:200"), Format.PDF, A4, 1, Limits()) == (1654, 2340)
    with pytest.raises(InvalidProcessing, match="9925 × 14038"):
        check_size(parse("dpi:1200"), Format.PDF, A4, 1, Limits())


@pytest.mark.parametrize("kind", [Format.TIFF, Format.PDF])
def test_the_estimate_of_a_result_counts_the_enlargement(kind):
    at_300_dpi = result_bytes(parse("format:png"), kind, (2480, 3508), 1)

    assert at_300_dpi <= result_bytes(parse("dpi:300|format:png"), kind, A4, 1) < 2 * at_300_dpi


def test_the_gateway_lets_a_crop_reach_beyond_a_scan_that_may_grow():
    steps = parse("dpi:300|crop:2000x3000+0+0")

    assert check_size(steps, Format.TIFF, A4, 1, Limits()) == (2000, 3000)
    assert result_bytes(steps, Format.TIFF, A4, 1) == result_bytes(Processing(), Format.TIFF, (2000, 3000), 1)
    assert render_seconds(steps, Format.TIFF, A4, 1) > 0


def test_a_url_by_path_keeps_the_steps_whose_size_it_cannot_know():
    steps = parse("dpi:300|resize:794")

    assert canonical(steps, Original(Format.PNG, A4)) == steps


@pytest.mark.parametrize("step", ["dpi:300", "whiten"])
def test_a_worker_without_the_step_asks_for_an_ability_that_this_release_reports(step):
    older = {name: each for name, each in STEPS.items() if not step.startswith(name)}

    with patch.dict(STEPS, older, clear=True), pytest.raises(InvalidProcessing) as refusal:
        parse.__wrapped__(step)

    assert f"{refusal.value.lacking} (built in)" in NEW_STEPS


@pytest.mark.parametrize("kind", ["PNG", "PDF"])
def test_an_area_before_dpi_stays_hidden_and_traceable(made, kind):
    steps = (
        "redact:62x62+56+27:ffffff|dpi:288|grayscale|format:png"
        if kind == "PDF"
        else "redact:60x60+60+30:ffffff|dpi:288|grayscale"
    )
    data = page(kind, resolution=100) if kind == "PDF" else page(dpi=(100, 100))

    assert made(data, steps).getextrema()[0] > 240
    assert hidden_areas(parse(steps), (300, 150)) == [parse(steps).steps[0]]


@pytest.mark.parametrize(
    "steps",
    ["dpi:200|redact:9x9+0+0", "dpi:200|blur:5", "dpi:200|flip|pixelate:8", "trim|dpi:200", "dpi:200|dpi:300"],
)
def test_an_order_that_nobody_can_follow_is_refused(steps):
    joined = Processing(steps=tuple(parse(step).steps[0] for step in steps.split("|")))

    with pytest.raises(InvalidProcessing):
        parse(steps)
    with pytest.raises(InvalidProcessing):
        joined.size_after(A4)


@pytest.mark.parametrize("steps", ["dpi", "dpi:29", "dpi:1201", "dpi:1.5", "dpi:200:100"])
def test_a_wrong_resolution_is_refused(steps):
    with pytest.raises(InvalidProcessing, match="dpi"):
        parse(steps)


@pytest.mark.parametrize("kind", ["png", "tiff"])
@pytest.mark.parametrize("mode", ["1", "RGBA"])
@pytest.mark.parametrize("later", ["", "|redact:9x9+0+0:000000", "|margin:5|background:ffffff"])
def test_a_gray_file_has_levels_and_no_palette(made, kind, mode, later):
    result = made(page(size=(2000, 1500), mode=mode), f"grayscale{later}|format:{kind}")

    assert (result.mode, result.getextrema()) == ("L", (0, 255))


def test_a_gray_png_keeps_its_transparency(made):
    assert made(page(), "grayscale|margin:900").mode == "LA"

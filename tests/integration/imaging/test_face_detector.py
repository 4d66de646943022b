"""The real face detector on drawn faces."""

from io import BytesIO
from pathlib import Path
from uuid import uuid4

import pytest
from PIL import Image, ImageDraw, ImageFilter

from common.config.settings import Settings
from common.domain.processings.processing import parse
from common.domain.processings.render_options import RenderOptions
from common.domain.sources.optimizations import Optimizations
from common.runtime.face_models import are_installed
from tests.support.files.pictures import jpeg
from tests.support.imaging.rendering import is_near
from tests.support.servers.programs import missing
from worker.imaging.faces.detector import FAR, Detector
from worker.pool.renderer import RenderPool

SAMPLE = Path(__file__).parents[3] / "samples" / "sample.jpg"
SKIN = (196, 142, 110)
HAIR = "#33241c"


@pytest.fixture(scope="module")
def detector():
    if not are_installed(folder := Settings().models_dir):
        missing("The face models are missing; run image-processor models install")
    return Detector(folder)


@pytest.fixture(scope="module")
async def pool(detector):
    async with RenderPool(Settings(worker_processes=1)) as pool:
        yield pool


def _two_people():
    """The larger face is about 90 pixels wide, and its middle is at 380, 140."""
    person = Image.new("RGB", (100, 100), "silver")
    draw = ImageDraw.Draw(person)
    draw.ellipse((10, 76, 90, 150), fill="slategray")
    draw.ellipse((26, 10, 74, 62), fill=HAIR)
    draw.rectangle((42, 66, 58, 82), fill="#a87558")
    draw.ellipse((30, 22, 70, 74), fill=SKIN)
    for x in (41, 59):
        draw.line((x - 6, 38, x + 6, 38), HAIR, 2)
        draw.ellipse((x - 5, 42, x + 5, 47), fill="white")
        draw.ellipse((x - 2, 42, x + 2, 47), fill=HAIR)
    draw.polygon((50, 46, 46, 56, 54, 56), fill="#a87558")
    draw.ellipse((43, 61, 57, 65), fill="#8c3c3c")
    person = person.filter(ImageFilter.GaussianBlur(0.7))
    picture = Image.new("RGB", (500, 300), "silver")
    picture.paste(person.resize((200, 200)), (280, 40))
    picture.paste(person, (30, 150))
    return picture


@pytest.mark.parametrize("mode", ["RGB", *(pytest.param(mode, marks=pytest.mark.slow) for mode in ("RGBA", "L", "LA"))])
def test_it_finds_the_larger_face(detector, mode):
    assert detector.largest(_two_people().convert(mode)) == pytest.approx((380, 140, 90), abs=10)


def test_it_finds_both_faces(detector):
    assert detector.group(_two_people()) == [pytest.approx(face, abs=10) for face in ((380, 140, 90), (80, 200, 45))]


def test_it_does_not_see_what_is_transparent(detector):
    picture = _two_people().convert("RGBA")
    picture.putalpha(Image.frombytes("L", (2, 1), b"\xff\0").resize(picture.size, Image.Resampling.NEAREST))

    assert detector.largest(picture) == pytest.approx((80, 200, 45), abs=6)


@pytest.mark.slow
@pytest.mark.parametrize("size", [(300, 200), (1, 1), (3000, 1), (1, 3000)])
def test_it_finds_none_in_a_picture_without_people(detector, size):
    with Image.open(SAMPLE) as sample:
        assert detector.largest(sample.resize(size)) is None
        assert detector.group(sample.resize(size)) == []


def test_a_file_that_is_not_the_published_one_is_not_run(tmp_path):
    (tmp_path / FAR).write_bytes(b"TFL3")

    with pytest.raises(ValueError, match=FAR):
        Detector(tmp_path)


@pytest.mark.slow
async def test_it_zooms_in_the_sandbox(pool, tmp_path):
    (tmp_path / "source").write_bytes(jpeg(_two_people()))
    await pool.render(tmp_path / "source", tmp_path / "out", parse("resize:90x90:fill:face:1|format:png"), "owner")

    with Image.open(tmp_path / "out") as avatar:
        assert is_near([avatar.getpixel((x, 55)) for x in (20, 70)], [SKIN, SKIN], 12)


def has_eyes(picture, box):
    """Only the eyes are white."""
    return picture.convert("L").crop(box).getextrema()[1] > 225


async def test_each_thumbnail_of_a_large_jpeg_hides_its_faces(pool, tmp_path):
    scene = Image.new("RGB", (1600, 1000), "silver")
    scene.paste(_two_people(), (1000, 600))
    (tmp_path / "source").write_bytes(jpeg(scene.resize((3200, 2000))))

    async def shows_eyes(steps):
        options = RenderOptions(is_quick=True)
        await pool.render(tmp_path / "source", tmp_path / "out", parse(f"{steps}|format:png"), "owner", options=options)
        return has_eyes(Image.open(BytesIO((tmp_path / "out").read_bytes())).resize(scene.size), (1050, 780, 1110, 805))

    assert await shows_eyes("resize:800")
    assert not await shows_eyes("redact:faces|resize:800")
    assert not await shows_eyes("redact:faces|resize:1600")


async def test_no_crop_frame_or_watermark_shows_a_hidden_face(pool, tmp_path):
    people = _two_people()
    source = tmp_path / "source"
    out = tmp_path / "out"
    scene = Image.new("RGB", (1600, 1000), "silver")
    scene.paste(people, (1000, 600))
    eyes = (1050, 780, 1110, 805), (1340, 715, 1420, 745)
    assert all(has_eyes(scene, box) for box in eyes)

    async def rendered(steps, *frames, marks=(), **how):
        frames[0].save(source, "PNG", save_all=True, append_images=frames[1:])
        await pool.render(source, out, parse(steps), "owner", marks, options=RenderOptions(**how))
        return Image.open(BytesIO(out.read_bytes()))

    whole = await rendered("redact:faces", scene, is_quick=True, optimizations=Optimizations.ORIGINAL)
    assert not any(has_eyes(whole, box) for box in eyes)
    assert whole.convert("RGB").crop((0, 0, 900, 1000)) == scene.crop((0, 0, 900, 1000))

    assert not has_eyes(await rendered("crop:30x30+345+115|redact:faces", people), (0, 0, 30, 30))

    moving = await rendered("redact:faces:pixelate", blank := Image.new("RGB", people.size, "silver"), people)
    moving.seek(1)
    assert not has_eyes(moving, (0, 0, *people.size))

    people.save(mark := tmp_path / "mark", "PNG")
    step = f"watermark:{uuid4()}:center:1"
    marked = [await rendered(each, blank, marks=[mark]) for each in (step, f"{step}:redact")]
    assert [has_eyes(each, (0, 0, *people.size)) for each in marked] == [True, False]

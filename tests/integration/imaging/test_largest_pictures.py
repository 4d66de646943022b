"""The largest pictures that the default limits allow are rendered within the default memory and time."""

import io

import pillow_heif
import pytest
from PIL import Image

from common.config.settings import load
from common.domain.processings.cost import check_cost
from common.domain.processings.processing import parse
from common.formats import Format
from common.formats.check_upload import read_header
from tests.support.files.heif_files import coded, heif
from tests.support.files.pictures import exif_block, photo
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode
from worker.pool.renderer import RenderPool

pytestmark = pytest.mark.slow


def _saved(size, kind, **options):
    file = io.BytesIO()
    photo(256, 192).resize(size, Image.Resampling.NEAREST).save(file, kind, **options)
    return file.getvalue()


def _heic(size):
    """In tiles, as phones write it."""
    file = io.BytesIO()
    pillow_heif.from_pillow(photo(512, 512)).save(file, quality=40, enc_params={"preset": "ultrafast"})
    return heif(coded(file.getvalue()), grid=tuple(-(-side // 512) for side in size), size=size)


def _animated_avif():
    frames = (
        Frame(image=Image.new("RGBA", (16, 16), (level, 0, 0, level)), duration_ms=50) for level in range(50, 250, 40)
    )
    return encode(frames, Format.AVIF, EncoderOptions(quality=75, frame_count=5))


CASES = {
    "png": (lambda: _saved((9248, 6936), "PNG", compress_level=1), "resize:300", (300, 225)),
    "jpeg": (lambda: _saved((9280, 6944), "JPEG", exif=b"Exif\0\0" + exif_block(6)), "mirror", (6944, 9280)),
    "heic": (lambda: _heic((9248, 6936)), "resize:300", (300, 225)),
    "jpeg panorama": (lambda: _saved((16382, 3690), "JPEG"), "resize:300", (300, 68)),
    "heic panorama": (lambda: _heic((16382, 3690)), "resize:300", (300, 68)),
    "animated avif": (_animated_avif, "resize:2000", (2000, 2000)),
}


@pytest.fixture(scope="module")
async def pool():
    """Each case is another owner, and so gets a new child."""
    async with RenderPool(load(worker_processes=1, render_idle_bytes=0)) as pool:
        yield pool


@pytest.mark.parametrize("name", CASES)
async def test_it_is_accepted_and_rendered(pool, name, tmp_path):
    (make, steps, size), settings = CASES[name], load()
    content = make()
    (tmp_path / "source").write_bytes(content)
    header = read_header(content, settings.limits)
    check_cost(parse(steps), header.kind, header.upright_size, header.frames, settings.render_seconds)

    rendered = await pool.render(tmp_path / "source", tmp_path / "target", parse(steps), name)

    assert (rendered.width, rendered.height) == size

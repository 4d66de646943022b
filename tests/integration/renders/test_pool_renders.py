"""What becomes of one render in a real child process: its refusal, its memory and its errors.

The tests share their pools.
"""

import asyncio
import ctypes
import os
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from uuid import uuid4

import pytest
from PIL import Image

from common.config.settings import load
from common.domain.images.rendition import FailureCode, Rendered
from common.domain.processings import processing
from common.errors import PictureRefused, RenderInterrupted
from common.formats import Format
from tests.support.files.pictures import photo_jpeg
from tests.support.imaging.scripted_render import obey
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding import EncoderOptions, encode
from worker.pool.renderer import RenderPool

pytestmark = pytest.mark.slow

STEPS = processing.parse("resize:80|grayscale")
Render = Callable[[Path], Awaitable[Rendered]]
LIMITS = {"worker_processes": 1, "render_memory_bytes": 1 << 28, "render_idle_bytes": 0}


@pytest.fixture
def owner() -> str:
    """A new owner gets a new child, which has nothing of earlier tests."""
    return uuid4().hex


@pytest.fixture(scope="module")
async def pool() -> AsyncIterator[RenderPool]:
    async with RenderPool(load(**LIMITS)) as pool:
        yield pool


@pytest.fixture(scope="module")
async def scripted_pool() -> AsyncIterator[RenderPool]:
    async with RenderPool(load(**LIMITS, render_seconds=60), obey) as pool:
        yield pool


@pytest.fixture
def render(scripted_pool: RenderPool, owner: str) -> Render:
    """Returns a function that has a child do what a source's name says.

    The target is beside the source.
    """

    async def render(source: Path) -> Rendered:
        await asyncio.to_thread(source.write_text, source.name, encoding="ascii")
        return await scripted_pool.render(source, source.with_suffix(".target"), STEPS, owner)

    return render


def _three_hundred_frames(kind: Format) -> bytes:
    """Repeats two encoded frames, which is quicker than encoding all.

    A PNG numbers its frames, so it gets all.
    """
    count = 300 if kind is Format.PNG else 2
    frames = (
        Frame(image=Image.new("RGB", (500, 500), (number * 97 % 256, 90, 0)), duration_ms=40) for number in range(count)
    )
    file = bytes(encode(frames, kind, EncoderOptions(quality=30, frame_count=count)))
    if kind is Format.GIF:
        return file[:-1] + file[file.index(b"!\xf9\x04") : -1] * 149 + b";"
    if kind is Format.WEBP:
        chunks = file[8:] + file[file.index(b"ANMF") :] * 149
        return b"RIFF" + len(chunks).to_bytes(4, "little") + chunks
    return file


async def test_a_refusal_comes_back_with_its_code_and_words(pool: RenderPool, owner: str, tmp_path: Path) -> None:
    source = tmp_path / "photo"
    source.write_bytes(photo_jpeg(160, 90)[:-100])

    with pytest.raises(PictureRefused, match="cut off") as refused:
        await pool.render(source, tmp_path / "target", STEPS, owner)

    assert refused.value.failure_code is FailureCode.CORRUPT_IMAGE


async def test_several_renders_share_a_decoded_picture_and_a_damaged_one_is_refused_by_each(
    pool: RenderPool, owner: str, tmp_path: Path
) -> None:
    whole = tmp_path / "whole"
    damaged = tmp_path / "damaged"
    whole.write_bytes(photo_jpeg(1600, 1200))
    damaged.write_bytes(photo_jpeg(1600, 1200)[:-9000])

    requested = [STEPS, processing.parse("resize:100")]
    assert await pool.share(damaged, (1600, 1200), requested, owner) is None
    with await pool.share(whole, (1600, 1200), requested, owner) as shared:
        rendered = await pool.render(whole, tmp_path / "target", STEPS, owner, shared=shared)
    with pytest.raises(PictureRefused, match="cut off"):
        await pool.render(damaged, tmp_path / "target", STEPS, owner)

    assert (rendered.width, rendered.height) == (80, 60)


@pytest.mark.skipif(sys.platform != "linux", reason="only there memory is limited")
async def test_the_avif_encoder_meets_the_memory_limit_without_a_crash(
    pool: RenderPool, owner: str, tmp_path: Path
) -> None:
    source = tmp_path / "source"
    Image.new("RGBA", (3750, 3750), (10, 200, 30, 128)).save(source, "PNG")

    with pytest.raises(PictureRefused, match="memory"):
        await pool.render(source, tmp_path / "target", processing.parse("format:avif"), owner)


@pytest.mark.skipif(sys.platform != "linux", reason="only there memory is limited")
async def test_a_webp_whose_transparency_meets_the_memory_limit_is_refused(
    pool: RenderPool, owner: str, tmp_path: Path
) -> None:
    source = tmp_path / "source"
    Image.merge("LA", [Image.effect_noise((48, 36), 90)] * 2).convert("RGBA").save(source, "PNG")

    with pytest.raises(PictureRefused, match="memory"):
        await pool.render(source, tmp_path / "target", processing.parse("pad:4500x3375|format:webp"), owner)


@pytest.mark.skipif(sys.platform != "linux", reason="only there memory is limited")
async def test_a_tiff_that_meets_the_memory_limit_while_it_is_written_is_refused(
    pool: RenderPool, owner: str, tmp_path: Path
) -> None:
    source = tmp_path / "source"
    Image.frombytes("RGB", (4500, 4500), os.urandom(3 * 4500 * 4500)).save(source, "BMP")

    with pytest.raises(PictureRefused, match="memory"):
        await pool.render(source, tmp_path / "target", processing.parse("format:tiff"), owner)


@pytest.mark.parametrize("kind", [Format.GIF, Format.PNG, Format.WEBP])
async def test_three_hundred_frames_are_rendered_within_a_quarter_of_a_child_s_memory(
    pool: RenderPool, owner: str, tmp_path: Path, kind: Format
) -> None:
    """Together they would have 286 MiB, and as much again once they are processed."""
    source = tmp_path / "animation"
    source.write_bytes(_three_hundred_frames(kind))

    rendered = await pool.render(source, tmp_path / "target", processing.parse("resize:499"), owner)

    with Image.open(tmp_path / "target") as result:
        assert (rendered.width, rendered.height) == result.size == (499, 499)
        assert getattr(result, "n_frames", 1) == 300


async def test_a_memory_hog_meets_its_limit(render: Render, tmp_path: Path) -> None:
    with pytest.raises(PictureRefused, match="memory") as refused:
        await render(tmp_path / "hog")

    assert refused.value.failure_code is FailureCode.MEMORY_LIMIT
    await render(tmp_path / "next")


@pytest.mark.skipif(sys.platform != "linux", reason="only there memory is limited")
async def test_memory_kept_by_earlier_renders_does_not_limit_the_next(render: Render, tmp_path: Path) -> None:
    await render(tmp_path / "grow")

    await render(tmp_path / "large")


@pytest.mark.skipif(not hasattr(ctypes.CDLL(None), "mallopt"), reason="it is glibc's")
async def test_a_child_keeps_its_memory_for_the_next_picture(render: Render, tmp_path: Path) -> None:
    await render(tmp_path / "reuse")

    # 12,288 pages, if the memory was released in between
    assert int((tmp_path / "reuse.target").read_text(encoding="ascii")) < 100


@pytest.mark.skipif(not hasattr(ctypes.CDLL(None), "mallopt"), reason="it is glibc's")
async def test_nothing_of_a_picture_is_left_in_a_child_s_memory(render: Render, tmp_path: Path) -> None:
    await render(tmp_path / "look")

    assert int((tmp_path / "look.target").read_text(encoding="ascii")) == 0


async def test_a_mistake_in_the_program_is_told_with_its_traceback(render: Render, tmp_path: Path) -> None:
    with pytest.raises(RuntimeError, match="ValueError: one"):
        await render(tmp_path / "bug")

    await render(tmp_path / "next")


async def test_a_full_disk_is_told_as_such(render: Render, tmp_path: Path) -> None:
    (tmp_path / "fill the disk.target").symlink_to("/dev/full")

    with pytest.raises(OSError, match="No space left"):
        await render(tmp_path / "fill the disk")


async def test_a_crash_costs_only_this_picture(render: Render, tmp_path: Path) -> None:
    with pytest.raises(RenderInterrupted, match="crashed") as interrupted:
        await render(tmp_path / "exit")

    assert interrupted.value.failure_code is FailureCode.ATTEMPTS_EXHAUSTED
    await render(tmp_path / "next")

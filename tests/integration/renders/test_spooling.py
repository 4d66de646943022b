"""Small files reach a render process through memory, large ones through the disk.

The process can't change either afterwards.
"""

import hashlib
import os
import sys
import tempfile
from contextlib import suppress

import pytest

from common.config.settings import load
from common.domain.images.rendition import Rendered
from common.domain.processings.processing import parse
from common.domain.processings.render_options import RenderOptions
from common.errors import RenderInterrupted
from common.ports.blob_store import IN_MEMORY_BYTES
from common.ports.renderer import ResultBuffer
from tests.support.files.pictures import photo_jpeg
from worker.pool.renderer import RenderPool

pytestmark = pytest.mark.slow
on_linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has memfd and the sandbox")

STEPS = parse("flip")
_kept = []


def _copy_and_spoil(files, text, limits, options):
    """Writes the content of all its other files to the target.

    Then overwrites them, and every file of earlier renders.
    """
    given = [file for file in (files.source, *files.marks, files.shared) if file]
    files.target.write(b"".join(os.pread(file.fileno(), 2 * IN_MEMORY_BYTES, 0) for file in given))
    _kept.extend(os.dup(file.fileno()) for file in given)
    for descriptor in _kept:
        with suppress(OSError):
            os.lseek(descriptor, 0, os.SEEK_SET)
            os.write(descriptor, b"spoilt")
    _kept.append(os.dup(files.target.fileno()))
    return Rendered(content_type="image/png", size_bytes=1, sha256="0" * 64, width=1, height=1)


@pytest.fixture(scope="module")
async def pool():
    async with RenderPool(load(worker_processes=1)) as pool:
        yield pool


@pytest.fixture(scope="module")
async def spoiling_pool():
    """Each test is another owner, and so gets a new child."""
    async with RenderPool(load(worker_processes=1), _copy_and_spoil) as pool:
        yield pool


async def test_only_large_results_go_to_disk_and_none_changes_later(spoiling_pool, tmp_path):
    contents = [os.urandom(size) for size in (IN_MEMORY_BYTES, IN_MEMORY_BYTES + 1, 10)]
    small, large, last = targets = [ResultBuffer(lambda: tmp_path / "large") for _ in contents]

    for content, target in zip(contents, targets, strict=True):
        rendered = await spoiling_pool.render(content[:5], target, STEPS, "mallory", [content[5:]])
        assert (rendered.size_bytes, rendered.sha256) == (len(content), hashlib.sha256(content).hexdigest())

    assert [small.content, large.content.read_bytes(), last.content] == contents


async def test_the_wish_for_a_quick_render_reaches_the_render_process(pool):
    usual = ResultBuffer(pytest.fail)
    quick = ResultBuffer(pytest.fail)

    await pool.render(photo_jpeg(400, 300), usual, parse("resize:190"), "alice")
    await pool.render(photo_jpeg(400, 300), quick, parse("resize:190"), "alice", options=RenderOptions(is_quick=True))

    assert usual.content != quick.content


async def test_an_empty_or_oversized_result_counts_as_a_crash():
    async with RenderPool(load(worker_processes=1, max_result_bytes=5), _copy_and_spoil) as pool:
        for content in (b"", b"123456"):
            with pytest.raises(RenderInterrupted, match="crashed"):
                await pool.render(content, ResultBuffer(pytest.fail), STEPS, "mallory")


@on_linux
async def test_a_render_cannot_change_the_source_or_shared_pixels_of_the_next(spoiling_pool):
    source = photo_jpeg(1600, 1200)
    first = ResultBuffer(pytest.fail)
    second = ResultBuffer(pytest.fail)

    with await spoiling_pool.share(source, (1600, 1200), [parse("resize:80"), parse("resize:100")], "trudy") as shared:
        for target in (first, second):
            await spoiling_pool.render(source, target, STEPS, "trudy", shared=shared)

    assert first.content == second.content
    assert second.content.startswith(source + b"RGB")


@pytest.mark.skipif(not hasattr(os, "memfd_create"), reason="this Python has no memfd_create, so all files go to disk")
async def test_only_large_shared_pixels_go_to_disk(pool, tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    source = photo_jpeg(2000, 1500)
    on_disk = []

    for width in (800, 1400):
        with await pool.share(source, (2000, 1500), [parse("resize:80"), parse(f"resize:{width}")], "alice") as shared:
            on_disk.append(os.fstat(shared.fileno()).st_dev == tmp_path.stat().st_dev)

    assert on_disk == [False, True]

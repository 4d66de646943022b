"""What somebody can do who runs their own code in a render process.

Also, pictures come out of the sandbox unchanged.
"""

import ctypes
import fcntl
import hashlib
import json
import os
import pickle
import resource
import signal
import socket
import sys
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

import pytest
from PIL import Image

from common.config.settings import load
from common.domain.images.rendition import Rendered
from common.domain.processings import processing
from common.domain.processings.render_options import RenderOptions
from common.errors import PictureRefused, RenderInterrupted
from common.formats import Limits
from tests.support.files.seeds import hostile, seeds
from tests.support.imaging.outcomes import LIMITS, outcome
from worker.pool.files import Files
from worker.pool.render_process import RESPONSE_BYTES
from worker.pool.renderer import RenderPool

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="only Linux has the sandbox")]

STEPS = processing.parse("flip")
RENDERED = Rendered(content_type="image/png", size_bytes=1, sha256="0" * 64, width=1, height=1)
_PTRACE_SEIZE = 0x4206


def _fork() -> None:
    if not os.fork():
        os._exit(0)


def _trace(pid: int) -> None:
    if ctypes.CDLL(None, use_errno=True).ptrace(_PTRACE_SEIZE, pid, 0, 0):
        raise OSError(ctypes.get_errno(), "ptrace")


# Each takes a file of another owner, and the id of a process.
_ATTACKS: dict[str, Callable[[Path, int], object]] = {
    "read a file": lambda file, _: file.read_bytes(),
    "find a file": lambda file, _: file.stat(),
    "list a folder": lambda file, _: list(file.parent.iterdir()),
    "make a link": lambda file, _: file.with_name("link").symlink_to(file),
    "delete a file": lambda file, _: file.unlink(),
    "read the secrets": lambda _, pid: Path(f"/proc/{pid}/environ").read_bytes(),
    "use the network": lambda *_: socket.socket().close(),
    "use a local socket": lambda *_: socket.socket(socket.AF_UNIX).close(),
    "send a signal": lambda _, pid: os.kill(pid, signal.SIGCONT),
    "have a signal sent": lambda _, pid: fcntl.fcntl(1, fcntl.F_SETOWN, pid),
    "limit a process": lambda _, pid: resource.prlimit(pid, resource.RLIMIT_CORE),
    "trace a process": lambda _, pid: _trace(pid),
    "fork": lambda *_: _fork(),
    "run a program": lambda file, _: os.execv(file.with_name("missing"), ["missing"]),  # noqa: S606 - the attack
}


def _attack(files: Files, text: str, limits: Limits, options: RenderOptions) -> Rendered:
    """Writes which attacks weren't forbidden.

    A thread makes them, because decoders have threads.
    """
    file, pid = json.loads(files.read_source())
    allowed = ["no thread"]

    def try_all() -> None:
        allowed.clear()
        for name, attack in _ATTACKS.items():
            with suppress(PermissionError):
                with suppress(FileNotFoundError):
                    attack(Path(file), pid)
                allowed.append(name)
        allowed.append("done")

    thread = threading.Thread(target=try_all)
    thread.start()
    thread.join()
    files.target.write(json.dumps(allowed).encode())
    return RENDERED


def _respond_falsely(files: Files, text: str, limits: Limits, options: RenderOptions) -> Rendered:
    """Sends the source as its response, unless that is empty."""
    files.target.write(b"1")
    files.target.flush()
    if response := files.read_source():
        for descriptor in set(range(20)) - {files.target.fileno()}:
            with suppress(OSError):
                os.write(descriptor, response)
    return RENDERED


_targets: list[int] = []


def _write_to_all_targets(files: Files, text: str, limits: Limits, options: RenderOptions) -> Rendered:
    """Keeps each target open, and appends each source to all of them."""
    _targets.append(os.dup(files.target.fileno()))
    for target in _targets:
        os.write(target, files.read_source())
    return RENDERED


async def test_a_render_process_reaches_no_file_no_network_and_no_process(tmp_path: Path) -> None:
    (tmp_path / "of another").write_bytes(b"pixels")
    (tmp_path / "source").write_text(json.dumps([str(tmp_path / "of another"), os.getpid()]), encoding="utf-8")

    async with RenderPool(load(worker_processes=1), _attack) as pool:
        await pool.render(tmp_path / "source", tmp_path / "target", STEPS, "mallory")

    assert json.loads((tmp_path / "target").read_bytes()) == ["done"]
    assert pool.is_sandboxed


@pytest.fixture(scope="module")
async def lying_pool() -> AsyncIterator[RenderPool]:
    """Each test is another owner, and so gets a new child."""
    async with RenderPool(load(worker_processes=1), _respond_falsely) as pool:
        yield pool


async def test_a_false_response_counts_as_a_crash(lying_pool: RenderPool, tmp_path: Path) -> None:
    changes: list[dict[str, object]] = [
        {"content_type": "text/html"},
        {"width": 1 << 40},
        {"color": "url(//example.com)"},
        {"thumbhash": "<script>"},
        {"thumbhash": "=A="},
    ]
    responses = [json.dumps(asdict(RENDERED) | change).encode() + b"\n" for change in changes]
    source = tmp_path / "source"
    target = tmp_path / "target"

    for response in (*responses, pickle.dumps(RENDERED) + b"\n", b'"' + b"a" * 2 * RESPONSE_BYTES + b'"\n'):
        source.write_bytes(response)
        with pytest.raises(RenderInterrupted, match="crashed"):
            await lying_pool.render(source, target, STEPS, "mallory")
        assert not target.exists()

    source.write_bytes(b"")
    await lying_pool.render(source, target, STEPS, "mallory")


async def test_a_refusal_has_only_a_short_and_printable_text(lying_pool: RenderPool, tmp_path: Path) -> None:
    (tmp_path / "source").write_text(
        json.dumps({"code": "corrupt-image", "detail": "\0\x1b" + "a" * 50_000}) + "\n", "ascii"
    )

    with pytest.raises(PictureRefused) as refused:
        await lying_pool.render(tmp_path / "source", tmp_path / "target", STEPS, "trudy")

    assert refused.value.detail == "a" * 998


async def test_a_result_is_what_the_worker_measures_and_cannot_be_changed_later(tmp_path: Path) -> None:
    source = tmp_path / "source"
    first = tmp_path / "first"
    second = tmp_path / "second"

    async with RenderPool(load(worker_processes=1, max_result_bytes=1 << 20), _write_to_all_targets) as pool:
        source.write_bytes(b"pixels")
        rendered = await pool.render(source, first, STEPS, "mallory")
        source.write_bytes(bytes((1 << 20) + 1))
        with pytest.raises(RenderInterrupted):
            await pool.render(source, second, STEPS, "mallory")

    assert first.read_bytes() == b"pixels"
    assert (rendered.size_bytes, rendered.sha256) == (6, hashlib.sha256(b"pixels").hexdigest())
    assert not second.exists()


async def test_pictures_are_rendered_without_libseccomp_and_the_pool_says_so(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "libseccomp.so.2").write_bytes(b"not a library")
    monkeypatch.setenv("LD_LIBRARY_PATH", f"{tmp_path}:{os.environ.get('LD_LIBRARY_PATH', '')}")
    (tmp_path / "source").write_bytes(seeds()[0])

    async with RenderPool(load(worker_processes=1)) as pool:
        await pool.render(tmp_path / "source", tmp_path / "target", STEPS, "alice")

    assert not pool.is_sandboxed


@pytest.mark.parametrize("steps", ["whiten|format:png", "dpi:100|format:png", "grayscale|dpi:100|whiten|format:tiff"])
async def test_a_scan_is_prepared_for_ocr_in_the_sandbox(tmp_path: Path, steps: str) -> None:
    """Each case has a new process, in which no earlier render has imported anything."""
    source = tmp_path / "source"
    target = tmp_path / "target"
    Image.linear_gradient("L").convert("RGB").save(source, "TIFF", dpi=(200, 200))

    async with RenderPool(load(worker_processes=1)) as pool:
        rendered = await pool.render(source, target, processing.parse(steps), "alice")

    assert rendered.sha256 == outcome(source, target, steps)
    assert rendered.width == (128 if "dpi" in steps else 256)


async def test_every_sample_comes_out_as_it_does_without_the_sandbox(tmp_path: Path) -> None:
    """A render that imports a module or opens a file would fail here, or silently do something else."""
    steps = ["flip", "trim", "blur:2|sharpen", "rotate:90|grayscale", "crop:4x4+0+0|pad:9x9", "resize:20x9:fill|mirror"]
    steps += ["corners:9|margin:1|max-bytes:600", "brightness:5|contrast:5|saturation:5|pixelate:3|frame:1"]
    formats = ["jpeg", "png", "webp", "gif", "tiff", "bmp", "avif"]
    source = tmp_path / "source"
    target = tmp_path / "target"
    settings = load(
        worker_processes=1, max_pixels=LIMITS.pixels, max_frames=LIMITS.frames, max_total_pixels=LIMITS.total_pixels
    )

    async with RenderPool(settings) as pool:
        for number, content in enumerate(seeds() + hostile()):
            source.write_bytes(content)
            requested = processing.parse(f"{steps[number % len(steps)]}|format:{formats[number % len(formats)]}")
            try:
                found = (await pool.render(source, target, requested, "alice")).sha256
            except PictureRefused as error:
                found = f"refused: {error}"
            assert found == outcome(source, target, requested.canonical), (number, requested.canonical)

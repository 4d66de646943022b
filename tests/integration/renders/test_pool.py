"""The render pool on real child processes: what goes wrong with one picture stays with that picture."""

import asyncio
import ctypes
import os
import resource
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import cache
from pathlib import Path

import pytest
import uvloop
from PIL import Image
from prometheus_client import REGISTRY
from structlog.testing import capture_logs

from bench.processes import tree
from common.config.setting_files import is_secret
from common.config.settings import Settings, load
from common.domain.images.rendition import FailureCode, Rendered
from common.domain.processings import processing
from common.errors import PictureRefused, RenderInterrupted, Unavailable
from common.ports.renderer import ResultBuffer
from tests.support.files.pictures import photo_jpeg, png
from tests.support.files.profiles import swelling_profile
from tests.support.imaging.scripted_render import obey
from tests.support.polling import wait_until
from worker.pool.memory_usage import PrivateMemory
from worker.pool.renderer import RenderPool

pytestmark = pytest.mark.slow

STEPS = processing.parse("resize:80|grayscale")
OWNER = "alice"
# For a worker to start, and then its fork server.
START_SECONDS = 120


def _all_memory(pid: int) -> bytes:
    regions = [line.split()[:2] for line in Path(f"/proc/{pid}/maps").read_text(encoding="utf-8").splitlines()]
    writable = [[int(at, 16) for at in span.split("-")] for span, rights in regions if rights.startswith("rw")]
    with Path(f"/proc/{pid}/mem").open("rb", buffering=0) as memory:
        return b"".join(os.pread(memory.fileno(), end - start, start) for start, end in writable)


def _order(source: Path) -> Path:
    """Writes a source that says what its name says."""
    source.write_text(source.name, encoding="ascii")
    return source


@asynccontextmanager
async def _open(**changes: object) -> AsyncIterator[Callable[[Path], asyncio.Task[Rendered]]]:
    """Returns a function that starts a render of a source; its target is beside it."""
    values = {"worker_processes": 1, "render_seconds": 60, "render_memory_bytes": 1 << 28} | changes
    async with RenderPool(load(**values), obey) as pool:
        yield lambda source: asyncio.create_task(pool.render(_order(source), _target_of(source), STEPS, OWNER))


def _target_of(source: Path) -> Path:
    return source.with_name(f"{source.name}.target")


async def _pid(source: Path) -> int:
    """Of the child that has begun on it."""
    return await asyncio.to_thread(_pid_in, _target_of(source))


def _pid_in(target: Path) -> int:
    wait_until(lambda: target.exists() and target.stat().st_size, "a child to begin", START_SECONDS)
    return int(target.read_text(encoding="ascii"))


def _started_since(others: set[int]) -> set[int]:
    """Without the new children of `others`: the programs and the browser of earlier tests may still run."""
    return tree(os.getpid()) - others - tree(*others - {os.getpid()})


def _is_alive(pid: int) -> bool:
    try:
        state = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()[0]
    except FileNotFoundError, ProcessLookupError:
        return False
    return state not in ("Z", "X")


async def test_a_picture_that_takes_too_much_computing_is_refused_and_the_next_is_rendered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("worker.pool.renderer.HANG_FACTOR", 200)  # a child that gets little of the CPU doesn't hang

    async with _open(render_seconds=0.3) as render:
        with pytest.raises(PictureRefused, match=r"0\.3 seconds of computing") as refused:
            await render(tmp_path / "compute")

        assert refused.value.failure_code is FailureCode.TIME_LIMIT
        await render(tmp_path / "next")


async def test_a_picture_that_takes_too_long_to_share_is_refused_at_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("worker.pool.renderer.SHARE", f"{obey.__module__}:obey")
    monkeypatch.setattr("worker.pool.renderer.HANG_FACTOR", 200)

    async with RenderPool(load(worker_processes=1, render_seconds=0.3), obey) as pool:
        with pytest.raises(PictureRefused) as refused:
            await pool.share(_order(tmp_path / "compute"), (1600, 1200), [STEPS, processing.parse("resize:100")], OWNER)

    assert refused.value.failure_code is FailureCode.TIME_LIMIT


async def test_a_picture_is_not_to_blame_for_a_busy_machine(tmp_path: Path) -> None:
    async with _open(render_seconds=0.3) as render:
        # three times as long as it may, without computing
        await render(tmp_path / "pause")


async def test_a_hanging_child_is_ended_and_the_next_picture_is_rendered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with _open(render_seconds=0.1) as render:
        rendering = render(tmp_path / "hang")
        pid = await _pid(tmp_path / "hang")

        with pytest.raises(RenderInterrupted, match="hung") as interrupted:
            await rendering

        assert interrupted.value.failure_code is FailureCode.ATTEMPTS_EXHAUSTED
        await asyncio.to_thread(wait_until, lambda: not _is_alive(pid), "the child to be gone")
        monkeypatch.setattr("worker.pool.renderer.HANG_FACTOR", 600)
        await render(tmp_path / "next")


@pytest.mark.skipif(sys.platform != "linux", reason="only there memory is limited")
async def test_pictures_cannot_raise_the_memory_limit_for_each_other(tmp_path: Path) -> None:
    async with _open(render_memory_bytes=1 << 28, render_resident_bytes=1 << 27) as render:
        for number in range(3):
            await render(tmp_path / f"climb:{number}")

    assert 1 << 28 <= int((tmp_path / "climb:2.target").read_text(encoding="ascii")) <= (1 << 28) + (1 << 27)


@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
@pytest.mark.parametrize("searcher", [OWNER, "bob"])
async def test_a_child_has_nothing_of_another_owner_and_no_secret(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, searcher: str
) -> None:
    picture, name, secret = (os.urandom(16).hex() for _ in range(3))
    monkeypatch.setenv("LINK_KEYS", secret)
    (tmp_path / "keep").write_text(f"keep:{picture}", encoding="ascii")

    async with RenderPool(load(worker_processes=1), obey) as pool:
        await pool.render(tmp_path / "keep", tmp_path / name, STEPS, OWNER)
        await pool.render(_order(tmp_path / "next"), tmp_path / "pid", STEPS, searcher)
        memory = _all_memory(_pid_in(tmp_path / "pid"))
        assert picture.encode() not in _all_memory(pool._server.pid)

    found = {each for each in (picture, name, secret) if each.encode() in memory}
    assert (picture in found and secret not in found) if searcher == OWNER else not found


@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
async def test_no_secret_setting_reaches_a_child(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    settings = load(worker_processes=1)  # first, because the planted values aren't valid
    secrets = [name.upper() for name, field in Settings.model_fields.items() if is_secret(field.annotation)]
    assert "POSTGRES_URL" in secrets
    # SOURCES has secrets in its fields. LC_MARKER is inherited, which shows that the search finds a variable.
    planted = {name: os.urandom(16).hex() for name in (*secrets, "SOURCES", "LC_MARKER")}
    for name, value in planted.items():
        monkeypatch.setenv(name, value)

    async with RenderPool(settings, obey) as pool:
        await pool.render(_order(tmp_path / "next"), tmp_path / "pid", STEPS, OWNER)
        memory = _all_memory(_pid_in(tmp_path / "pid"))

    found = {name for name, value in planted.items() if value.encode() in memory}
    assert found == {"LC_MARKER"}


@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
def test_a_child_has_only_its_own_socket_and_keeps_no_file(tmp_path: Path) -> None:
    """With its server's sockets, it could take the requests for other children.

    uvloop leaves a second copy of one open.
    """

    async def open_in_child() -> list[str]:
        async with RenderPool(load(worker_processes=1), obey) as pool:
            _, pid = await _pids_for(pool, tmp_path, "ab")
            return [str(each.readlink()) for each in Path(f"/proc/{pid}/fd").iterdir()]

    files = [
        name
        for name in uvloop.run(open_in_child())
        if not name.startswith(("/dev/null", "pipe:")) and "statm" not in name
    ]

    assert [name.partition(":")[0] for name in files] == ["socket"]


async def _pids_for(pool: RenderPool, folder: Path, owners: str, order: str = "source") -> list[int]:
    """Renders for one owner after another.

    Each letter is an owner.
    """
    pids = []
    for owner in owners:
        await pool.render(_order(folder / order), folder / "target", STEPS, owner)
        pids.append(_pid_in(folder / "target"))
    return pids


def _counts() -> list[float]:
    used = (
        REGISTRY.get_sample_value("image_processor_children_used_total", {"process": each})
        for each in ("new", "reused")
    )
    return [*used, REGISTRY.get_sample_value("image_processor_children_kept")]


async def test_owners_keep_their_children_while_there_are_enough(tmp_path: Path) -> None:
    async with RenderPool(load(worker_processes=2, render_idle_bytes=0), obey) as pool:
        pids = await _pids_for(pool, tmp_path, "aababcba")

    assert [pids.index(pid) for pid in pids] == [0, 0, 2, 0, 2, 5, 2, 7]


@pytest.mark.skipif(sys.platform != "linux", reason="only there memory is measured")
async def test_idle_children_of_recent_owners_are_kept_within_the_bound(tmp_path: Path) -> None:
    before = _counts()
    async with RenderPool(load(worker_processes=1, render_idle_bytes=75 << 20), obey) as pool:
        # given small children, which all fit
        a, b, c, d, *again = await _pids_for(pool, tmp_path, "abcdabcd")
        assert again == [a, b, c, d]
        assert [now - then for now, then in zip(_counts(), before, strict=True)] == [4, 4, 4]

        # when two grow by 40 MiB, and then one by 160
        await _pids_for(pool, tmp_path, "ab", "hold")
        await _pids_for(pool, tmp_path, "c", "grow")
        await _pids_for(pool, tmp_path, "d")

        # then the older of the two ends, and so does the one that never fits
        await asyncio.to_thread(wait_until, lambda: not _is_alive(a) and not _is_alive(c), "two children to be gone")
        assert await _pids_for(pool, tmp_path, "bd") == [b, d]

    assert _counts()[-1] == before[-1]


async def test_an_idle_child_ends_after_its_time(tmp_path: Path) -> None:
    async with _open(render_idle_seconds=0.1) as render:
        await render(tmp_path / "source")
        pid = await _pid(tmp_path / "source")

        await asyncio.to_thread(wait_until, lambda: not _is_alive(pid), "the child to be gone")
        await render(tmp_path / "next")


@pytest.mark.skipif(not hasattr(ctypes.CDLL(None), "mallopt"), reason="it is glibc's")
async def test_an_idle_child_gives_back_what_it_has_freed(tmp_path: Path) -> None:
    async with RenderPool(load(worker_processes=1), obey) as pool:
        [pid] = await _pids_for(pool, tmp_path, "a", "scatter")

        await asyncio.to_thread(wait_until, lambda: _resident_bytes(pid) < 1 << 27, "the child to shrink")
        assert await _pids_for(pool, tmp_path, "a") == [pid]


_STARTED_WORKER = """
import asyncio, os, sys, time
from bench.processes import tree
from common.config.settings import load
from tests.support.polling import wait_until
from worker.app import open_renderer

async def main():
    async with open_renderer(load(worker_processes=3)):
        wait_until(lambda: len(tree(os.getpid())) == 2, "only the worker and its fork server to be left")
    print([name for name in ("PIL", "numpy", "worker.imaging") if name in sys.modules])

asyncio.run(main())
"""


def test_a_started_worker_has_one_fork_server_no_render_process_and_no_decoder() -> None:
    done = subprocess.run(
        [sys.executable, "-c", _STARTED_WORKER], cwd=Path(__file__).parents[3], capture_output=True, text=True
    )

    assert done.stdout.splitlines()[-1:] == ["[]"], done.stderr


async def test_children_that_cannot_start_are_an_outage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "executable", "false")

    async with _open() as render:
        with pytest.raises(Unavailable):
            await render(tmp_path / "first")


async def _kill_beside_others(source: Path) -> None:
    """Returns when the pool has dropped what the child wrote."""
    os.kill(await _pid(source), signal.SIGKILL)
    await asyncio.to_thread(wait_until, lambda: not _target_of(source).stat().st_size, "the pool to notice")


async def test_killed_renders_are_repeated_one_by_one_after_their_neighbour(tmp_path: Path) -> None:
    first, second, neighbour, later = (tmp_path / f"wait:{number}" for number in range(4))
    async with _open(worker_processes=3) as render:
        renders = {source: render(source) for source in (neighbour, first, second)}
        neighbours_pid, *_ = [await _pid(source) for source in renders]

        await _kill_beside_others(first)
        await _kill_beside_others(second)
        renders[later] = render(later)

        for source in list(renders):
            await _pid(source)
            assert [each for each in renders if _target_of(each).stat().st_size] == [source]
            if source == first:
                await asyncio.to_thread(wait_until, lambda: not _is_alive(neighbours_pid), "the idle child to be gone")
            source.write_bytes(b"go")
            await renders.pop(source)
        assert await _pid(neighbour) == neighbours_pid


async def test_cancelling_a_killed_render_frees_all_slots(tmp_path: Path) -> None:
    async with _open(worker_processes=2) as render:
        victim = render(tmp_path / "hang")
        neighbour = render(tmp_path / "wait")
        await _kill_beside_others(tmp_path / "hang")

        victim.cancel()

        await render(tmp_path / "next")
        assert not neighbour.done()
        (tmp_path / "wait").write_bytes(b"go")
        await neighbour


async def test_a_render_that_is_killed_alone_too_names_the_memory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("worker.pool.renderer.usable_bytes", lambda: 512 << 20)
    source = tmp_path / "hang"
    async with _open() as render:
        rendering = render(source)
        pid = await _pid(source)
        assert Path(f"/proc/{pid}/oom_score_adj").read_bytes() == b"1000\n"

        with capture_logs() as lines:
            os.kill(pid, signal.SIGKILL)
            await asyncio.to_thread(
                wait_until, lambda: int(_target_of(source).read_bytes() or pid) != pid, "another child"
            )
            os.kill(await _pid(source), signal.SIGKILL)
            with pytest.raises(RenderInterrupted, match="container or machine has 512 MiB") as interrupted:
                await rendering

        assert interrupted.value.failure_code is FailureCode.MEMORY_LIMIT
        assert [line["memory_bytes"] for line in lines if line["log_level"] == "error"] == [512 << 20]
        await render(tmp_path / "next")


@pytest.mark.parametrize("with_servers", [False, True])
async def test_killing_idle_children_costs_no_picture_anything(tmp_path: Path, *, with_servers: bool) -> None:
    others = tree(os.getpid())
    async with _open(worker_processes=2) as render:
        for round_ in range(2):
            # given children that have nothing to do
            sources = [tmp_path / f"{round_}-{number}" for number in range(4)]
            await asyncio.gather(*map(render, sources))
            idle = _started_since(others) if with_servers else {await _pid(source) for source in sources}

            # when
            for pid in idle:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)

            # then
            await asyncio.gather(*(render(tmp_path / f"{round_}-{number}-after") for number in range(4)))


async def test_killing_the_fork_server_ends_its_children_and_costs_no_picture_anything(tmp_path: Path) -> None:
    others = tree(os.getpid())
    sources = [tmp_path / "wait:1", tmp_path / "wait:2"]
    async with _open(worker_processes=2) as render:
        # given two children at work, which have written more than their results will have
        renders = [render(source) for source in sources]
        pids = {await _pid(source) for source in sources}
        (server,) = _started_since(others) - pids
        for source in sources:
            with _target_of(source).open("ab") as target:
                target.write(b"half a picture")

        # when
        os.kill(server, signal.SIGKILL)

        # then
        await asyncio.to_thread(wait_until, lambda: not any(map(_is_alive, pids)), "the children to be gone")
        for source in sources:
            source.write_bytes(b"go")
        assert [rendered.size_bytes for rendered in await asyncio.gather(*renders)] == [20, 20]
        assert len(_started_since(others)) == 3


async def test_cancelling_ends_the_child(tmp_path: Path) -> None:
    async with _open() as render:
        rendering = render(tmp_path / "hang")
        pid = await _pid(tmp_path / "hang")

        rendering.cancel()

        with pytest.raises(asyncio.CancelledError):
            await rendering
        await asyncio.to_thread(wait_until, lambda: not _is_alive(pid), "the child to be gone")
        await render(tmp_path / "next")


async def test_a_child_is_replaced_after_so_many_renders(tmp_path: Path) -> None:
    async with _open(render_tasks_per_child=2) as render:
        pids = []
        for number in range(4):
            await render(tmp_path / str(number))
            pids.append(await _pid(tmp_path / str(number)))

    assert pids[0] == pids[1] != pids[2] == pids[3]


@pytest.mark.skipif(not hasattr(ctypes.CDLL(None), "mallopt"), reason="it is glibc's")
async def test_a_child_that_keeps_too_much_memory_gives_it_back(tmp_path: Path) -> None:
    async with _open(render_resident_bytes=1 << 27) as render:
        # given a picture that leaves 152 MiB free below a block in use
        await render(tmp_path / "scatter")

        # when
        await render(tmp_path / "weigh")

    # then
    assert await _pid(tmp_path / "weigh") < 1 << 27


@pytest.mark.skipif(not hasattr(ctypes.CDLL(None), "mallopt"), reason="it is glibc's")
async def test_a_child_keeps_nothing_of_a_profile_that_swells(tmp_path: Path) -> None:
    Image.new("L", (8, 8)).save(tmp_path / "source", "PNG", icc_profile=swelling_profile(200))
    others = tree(os.getpid())

    async with RenderPool(load(worker_processes=1, render_resident_bytes=1 << 27)) as pool:
        await pool.render(tmp_path / "source", tmp_path / "target", STEPS, OWNER)

        assert max(map(_resident_bytes, _started_since(others))) < 1 << 27


async def _render_large_png(pool: RenderPool, steps: str) -> Rendered:
    """Its pixels take 96 MiB."""
    return await pool.render(_large_png(), ResultBuffer(Path), processing.parse(steps), OWNER)


@cache
def _large_png() -> bytes:
    return png(Image.new("RGB", (6144, 4096), "teal"), compress_level=1)


@pytest.mark.skipif(not hasattr(ctypes.CDLL(None), "mallopt"), reason="it is glibc's")
async def test_a_child_keeps_its_last_picture_for_a_while(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("worker.pool.idle_processes.PICTURE_SECONDS", 600)
    others = tree(os.getpid())

    async with RenderPool(load(worker_processes=2)) as pool:
        first = await _render_large_png(pool, "crop:50x50+0+0")
        pid = max(_started_since(others), key=_resident_bytes)
        faults = _page_faults(pid)
        # After a rest, decoding would need new pages.
        await asyncio.to_thread(wait_until, lambda: _private_bytes(pid) < 128 << 20, "the child to rest")

        assert await _render_large_png(pool, "crop:50x50+0+0") == first
        assert _page_faults(pid) - faults < faults / 10
        assert _private_bytes(pid) > 96 << 20

        monkeypatch.setattr("worker.pool.idle_processes.PICTURE_SECONDS", 0)
        await asyncio.to_thread(wait_until, lambda: _private_bytes(pid) < 32 << 20, "the picture to be freed")
        assert await _render_large_png(pool, "crop:50x50+0+0") == first
        assert _is_alive(pid)


@pytest.mark.skipif(not hasattr(ctypes.CDLL(None), "mallopt"), reason="it is glibc's")
async def test_a_child_keeps_no_picture_beyond_its_resident_limit() -> None:
    others = tree(os.getpid())

    async with RenderPool(load(worker_processes=1, render_resident_bytes=1 << 27)) as pool:
        await _render_large_png(pool, "crop:50x50+0+0")

        assert max(map(_resident_bytes, _started_since(others))) < 1 << 27


def _private_bytes(pid: int) -> int:
    return PrivateMemory(pid).measure()


def _page_faults(pid: int) -> int:
    return int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[7])


def _resident_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text(encoding="ascii").split()[1]) * resource.getpagesize()


async def test_two_processes_render_the_same_as_one_and_leave_no_other_file(tmp_path: Path) -> None:
    sources = [f"{seed}.jpg" for seed in range(6)]
    found = []
    for processes in (1, 2):
        folder = tmp_path / str(processes)
        folder.mkdir()
        for seed, name in enumerate(sources):
            (folder / name).write_bytes(photo_jpeg(160, 90, seed))

        async with RenderPool(load(worker_processes=processes)) as pool:
            rendered = await asyncio.gather(
                *(pool.render(folder / name, _target_of(folder / name), STEPS, OWNER) for name in sources)
            )

        assert {path.name for path in folder.iterdir()} == {*sources, *(f"{name}.target" for name in sources)}
        found.append(
            [(each, _target_of(folder / name).read_bytes()) for each, name in zip(rendered, sources, strict=True)]
        )

    assert found[0] == found[1]
    assert {(each.width, each.height, each.content_type) for each, _ in found[0]} == {(80, 45, "image/jpeg")}
    assert len({content for _, content in found[0]}) == len(sources)


async def test_leaving_leaves_no_child_behind(tmp_path: Path) -> None:
    async with _open() as render:
        rendering = render(tmp_path / "wait")
        pid = await _pid(tmp_path / "wait")
        rendering.cancel()

    assert not _is_alive(pid)


async def test_many_pictures_at_once_are_all_rendered(tmp_path: Path) -> None:
    async with _open(worker_processes=2) as render:
        await asyncio.gather(*(render(tmp_path / str(number)) for number in range(200)))


# The worker as a process of its own, in a process group of its own: it renders until told to stop, then says how it
# went.
_WORKER = """
import asyncio, signal, sys
from pathlib import Path
import uvloop
from common.config.settings import load
from common.domain.processings.processing import parse
from tests.support.imaging.scripted_render import obey
from worker.pool.renderer import RenderPool

async def main(folder):
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    async with RenderPool(load(worker_processes=2), obey) as pool:
        print("started", flush=True)
        folders = folder / "a", folder / "b"
        renders = [asyncio.create_task(pool.render(each / "wait", each / "target", parse("flip"), \
"alice")) for each in folders]
        await stop.wait()
        print("stopping", flush=True)
        await asyncio.gather(*renders)
    print("finished", flush=True)

if __name__ == "__main__":
    uvloop.run(main(Path(sys.argv[1])))
"""


@pytest.fixture
def folders(tmp_path: Path) -> list[Path]:
    made = [tmp_path / "a", tmp_path / "b"]
    for folder in made:
        folder.mkdir()
        _order(folder / "wait")
    return made


def _start_worker(tmp_path: Path) -> subprocess.Popen[str]:
    script = tmp_path / "rendering.py"
    script.write_text(_WORKER, encoding="utf-8")
    root = Path(__file__).parents[3]
    return subprocess.Popen(
        [sys.executable, "-W", "error", str(script), str(tmp_path)],
        cwd=root,
        env=os.environ | {"PYTHONPATH": str(root)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    )


def _children_at_work(folders: list[Path]) -> list[int]:
    return [_pid_in(folder / "target") for folder in folders]


def test_no_child_outlives_a_killed_worker(tmp_path: Path, folders: list[Path]) -> None:
    with _start_worker(tmp_path) as worker:
        _children_at_work(folders)
        children = tree(worker.pid)

        worker.kill()

        wait_until(lambda: not any(_is_alive(pid) for pid in children), "the children to be gone")


@pytest.mark.parametrize(("number", "while_starting"), [(signal.SIGTERM, True), (signal.SIGINT, False)])
def test_a_signal_to_the_process_group_lets_renders_finish(
    tmp_path: Path, folders: list[Path], number: signal.Signals, while_starting: bool
) -> None:
    with _start_worker(tmp_path) as worker:
        # given children at work, or still starting
        assert worker.stdout is not None
        assert worker.stdout.readline() == "started\n"
        if not while_starting:
            _children_at_work(folders)

        # when
        os.killpg(worker.pid, number)

        # then
        assert worker.stdout.readline() == "stopping\n"
        for folder in folders:
            (folder / "wait").write_bytes(b"go")
        said, _ = worker.communicate(timeout=START_SECONDS)

    assert (said, worker.returncode) == ("finished\n", 0)


async def test_a_damaged_tiff_writes_nothing_into_the_log(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    # given one that libtiff has much to say about: compressed strips with other bytes in them
    source = tmp_path / "source"
    Image.effect_noise((200, 200), 90).save(source, "TIFF", compression="tiff_lzw")
    content = bytearray(source.read_bytes())
    content[2000:2400] = bytes(400)
    source.write_bytes(content)

    # when
    async with RenderPool(load(worker_processes=1)) as pool:
        with pytest.raises(PictureRefused):
            await pool.render(source, tmp_path / "target", STEPS, OWNER)

    # then
    assert capfd.readouterr() == ("", "")

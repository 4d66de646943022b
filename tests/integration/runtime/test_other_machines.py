"""What differs on other systems and Pythons, as far as this machine can imitate it."""

import io
import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from PIL import Image
from structlog.testing import capture_logs

from cli.server.doctor.examine_machine import examine_packages, examine_sandbox
from cli.server.doctor.finding import Grade
from common.config.settings import load
from common.domain.processings.processing import parse
from common.errors import WrongConfiguration
from common.ports.renderer import ResultBuffer
from tests.support.files.pictures import photo, photo_jpeg
from worker.app import open_renderer
from worker.pool.renderer import RenderPool

ROOT = Path(__file__).parents[3]
pytestmark = pytest.mark.slow


@pytest.mark.parametrize("command", ["--version", "standalone"])
def test_windows_gets_one_line(command):
    program = "import sys; sys.platform = 'win32'; sys.modules['fcntl'] = None; import cli; cli.start()"

    ended = subprocess.run(
        [sys.executable, "-c", program, command], cwd=ROOT, capture_output=True, text=True, check=False
    )

    assert (ended.returncode, ended.stdout, ended.stderr.count("\n")) == (1, "", 1)
    assert "WSL or Docker" in ended.stderr


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has the sandbox")
async def test_doctor_tries_the_sandbox(tmp_path, monkeypatch):
    assert (await examine_sandbox()).level is Grade.OK

    (tmp_path / "libseccomp.so.2").write_bytes(b"not a library")
    monkeypatch.setenv("LD_LIBRARY_PATH", f"{tmp_path}:{os.environ.get('LD_LIBRARY_PATH', '')}")
    without = await examine_sandbox()

    assert without.level is Grade.WARNING
    assert "libseccomp" in without.advice


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has the sandbox")
async def test_a_missing_sandbox_stops_the_start_only_if_required(tmp_path, monkeypatch):
    required = load(worker_processes=1, require_sandbox=True)
    async with open_renderer(required) as renderer:
        assert renderer.is_sandboxed

    (tmp_path / "libseccomp.so.2").write_bytes(b"not a library")
    monkeypatch.setenv("LD_LIBRARY_PATH", f"{tmp_path}:{os.environ.get('LD_LIBRARY_PATH', '')}")

    async with open_renderer(load(worker_processes=1)) as renderer:
        assert not renderer.is_sandboxed
    with pytest.raises(WrongConfiguration, match=r"REQUIRE_SANDBOX.*libseccomp"):
        async with open_renderer(required):
            pass


async def test_start_and_doctor_name_a_missing_package(monkeypatch):
    monkeypatch.setitem(sys.modules, "resvg", None)
    said = "the package resvg is missing, so SVG and text can't be drawn"

    with capture_logs() as lines:
        async with open_renderer(load(worker_processes=1)):
            finding = await examine_packages()

    assert (finding.level, finding.detail) == (Grade.WARNING, said)
    assert [line["log_level"] for line in lines if line["event"] == said] == ["warning"]


async def test_avif_needs_only_pillow(tmp_path, monkeypatch):
    """Python 3.15 has no pillow-avif-plugin, and an upgrade with pip leaves it installed elsewhere."""
    (tmp_path / "pillow_avif.py").write_text("raise RuntimeError('the plugin was imported')")
    monkeypatch.syspath_prepend(tmp_path)
    frames = [photo(64, 48), photo(64, 48).rotate(180)]
    source = io.BytesIO()
    frames[0].save(source, "AVIF", save_all=True, append_images=frames[1:], duration=100)
    target = ResultBuffer(pytest.fail)

    # The start writes and reads a still AVIF.
    async with open_renderer(load(worker_processes=1)) as renderer:
        await renderer.render(source.getvalue(), target, parse("resize:32|format:avif"), "alice")

    with Image.open(io.BytesIO(target.content)) as result:
        assert (result.format, result.size, result.n_frames) == ("AVIF", (32, 24), 2)


async def test_passed_socket_stays_open_until_it_has_arrived(monkeypatch):
    pairs = []
    open_at_send = []
    make_pair = socket.socketpair
    send = socket.send_fds

    def noted_send(*arguments):
        open_at_send.append(pairs[-1][1].fileno() >= 0)
        return send(*arguments)

    async with RenderPool(load(worker_processes=1)) as pool:
        monkeypatch.setattr(socket, "socketpair", lambda: pairs.append(make_pair()) or pairs[-1])
        monkeypatch.setattr(socket, "send_fds", noted_send)
        await pool.render(photo_jpeg(64, 48), ResultBuffer(pytest.fail), parse("resize:32"), "alice")

        # The second message is the request, which is sent before the process has said anything.
        assert open_at_send == [True, True]
        assert pairs[-1][1].fileno() == -1


@pytest.mark.parametrize(
    ("minors", "chosen", "warns"),
    [((15, 14), 14, False), ((15,), 15, True), ((13, 14), 14, False), ((13, 15), 15, True)],
)
def test_setup_prefers_a_python_with_all_wheels(minors, chosen, warns, tmp_path):
    """The first of these Pythons is `python3`.

    Each only pretends its version, and stops the setup at the first real work.
    """
    shutil.copytree(ROOT / "requirements", tmp_path / "requirements")
    for name in ("scripts/setup", "scripts/lib/install_simd_kernels.py", "pyproject.toml", "client/pyproject.toml"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    (tools := tmp_path / "bin").mkdir()
    for name in ("cat", "cksum", "dirname", "uname"):
        (tools / name).symlink_to(shutil.which(name))
    for minor in minors:
        pretend = f"import sys, venv; sys.version_info = 3, {minor}; sys.executable = '$0'; exec(sys.stdin.read())"
        (tools / f"python3.{minor}").write_text(
            f'#!/bin/sh\ncase $1 in -) exec "{sys.executable}" -c "{pretend}" "$2" ;; '
            f"-m) echo {minor}; exit 1 ;; esac\n"
        )
        (tools / f"python3.{minor}").chmod(0o755)
    (tools / "python3").symlink_to(f"python3.{minors[0]}")

    ended = subprocess.run(
        [tmp_path / "scripts/setup"], env={"PATH": str(tools)}, capture_output=True, text=True, check=False
    )

    assert ended.stdout == f"{chosen}\n", ended.stderr
    assert ("resvg has no wheel" in ended.stderr) is warns

"""Installs and runs this checkout as Dockerfile.api and Dockerfile.worker do, but without Docker."""

import hashlib
import os
import platform
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

from bench.installed import HOME, ROOT, optimized_python
from bench.running import Command, Running, running

VENV = HOME / "as-shipped"
REQUIREMENTS = ROOT / "requirements"
# Each request is logged and counted. The limit is too high for a benchmark to reach.
SETTINGS: dict[str, Any] = {"log_level": "info", "rate_limit": "1000000/minute"}
# An empty PYTHONPATH keeps the caller's from hiding the installed packages.
INTERPRETER = {"PYTHONUNBUFFERED": "1", "PYTHONDONTWRITEBYTECODE": "1", "PYTHONPATH": ""}
GATEWAY_INTERPRETER = INTERPRETER | {"PYTHONMALLOC": "malloc"}
KERNELS_INSTALLER = ROOT / "scripts/lib/install_simd_kernels.py"


@contextmanager
def running_as_shipped(folder: Path, **options: Any) -> Iterator[Running]:
    """Runs a gateway, and a worker with one render process.

    Takes the options of `running`.
    """
    with running(
        folder, install_checkout(), gateways=0, workers=0, worker_processes=1, **SETTINGS, **options
    ) as system:
        system.start_gateway(GATEWAY_INTERPRETER)
        system.start_worker(INTERPRETER)
        yield system


@cache
def install_checkout() -> Command:
    """Installs this checkout, and returns its command.

    The libraries stay until a lock file or an installer changes.
    """
    recipe = b"".join(
        path.read_bytes() for path in (Path(__file__), KERNELS_INSTALLER, *sorted(REQUIREMENTS.glob("*.txt")))
    )
    stamp = VENV / f"installed-{hashlib.sha256(recipe).hexdigest()}"
    if not stamp.exists():
        _install_libraries()
        stamp.touch()
    _install("--force-reinstall", str(ROOT))
    return (str(VENV / "bin/image-processor"),)


def _install_libraries() -> None:
    subprocess.run([optimized_python(), "-m", "venv", "--clear", VENV], check=True)
    _install(*_locked("build", "runtime", "pillow", "kornia-rs", "jxl"))
    if platform.machine() == "x86_64":
        subprocess.run([VENV / "bin/python", KERNELS_INSTALLER, VENV, "sse4"], check=True)


def _locked(*names: str) -> list[str]:
    return ["--require-hashes", *(f"--requirement={REQUIREMENTS / name}.txt" for name in names)]


def _install(*arguments: str) -> None:
    # The build backend looks for its program on the PATH.
    environment = os.environ | {"PATH": f"{VENV / 'bin'}:{os.environ['PATH']}"}
    command = [str(VENV / "bin/pip"), "install", "--quiet", "--no-deps", "--no-build-isolation", *arguments]
    subprocess.run(command, env=environment, check=True)

"""Finds, installs and runs the programs that the benchmarks compare with.

Each is optional.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

HERE = Path(__file__).parent / "peers"
ROOT = Path(__file__).parent.parent
CACHES = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
HOME = Path(os.environ.get("IMAGE_PROCESSOR_CACHE") or CACHES / "image-processor") / "bench"
CELERY_PACKAGES = ("celery[redis]", "hiredis", "fastapi", "uvicorn[standard]", "python-multipart", "minio", "pillow")


@dataclass(frozen=True)
class Peer:
    """A program to compare with.

    A benchmark appends its arguments to `command`.
    """

    name: str
    command: list[str]
    install: Callable[[], None]
    environment: dict[str, str]

    @property
    def is_installed(self) -> bool:
        return shutil.which(self.command[0]) is not None and (HOME / self.name / "installed").exists()


def _run(*command: str | Path, folder: Path | None = None) -> None:
    subprocess.run([str(part) for part in command], check=True, cwd=folder)


def _environment_with(name: str, *packages: str) -> Callable[[], None]:
    def install() -> None:
        _run(sys.executable, "-m", "venv", HOME / name / "venv")
        _run(HOME / name / "venv/bin/pip", "install", "--quiet", *packages)

    return install


def optimized_python() -> Path:
    """Installs conda-forge's Python, and returns its path.

    It has the containers' version, and is built with PGO and LTO too.
    """
    return Path(subprocess.check_output([ROOT / "scripts/conda_forge", "python", "3.14"], text=True).strip()) / "python"


def _install_optimized_celery() -> None:
    venv = HOME / OPTIMIZED_CELERY.name / "venv"
    _run(optimized_python(), "-m", "venv", venv)
    _run(venv / "bin/pip", "install", "--quiet", *CELERY_PACKAGES, "psycopg[binary,pool]", "pyjwt[crypto]")


def _install_ssimulacra2() -> None:
    shutil.copytree(HERE / "ssimulacra2", HOME / "ssimulacra2/source", dirs_exist_ok=True)
    _run("cargo", "build", "--quiet", "--release", folder=HOME / "ssimulacra2/source")


def _nothing() -> None:
    pass


def _python(name: str) -> str:
    return str(HOME / name / "venv/bin/python")


# As the worker starts its children.
OURS = Peer("ours", [sys.executable, str(HERE / "ours.py")], _nothing, {"PYTHONPATH": str(ROOT)})
LIBVIPS = Peer(
    "libvips", [_python("libvips"), str(HERE / "vips.py")], _environment_with("libvips", "pyvips[binary]"), {}
)
PLOT = Peer("plot", [_python("plot"), str(HERE / "plot.py")], _environment_with("plot", "matplotlib"), {})
# What bench/file_sizes.py runs. It installs the metric itself, because nothing else needs Rust.
LIBVIPS_ENCODER = replace(LIBVIPS, command=[_python("libvips"), str(HERE / "vips_encoder.py")])
SSIMULACRA2 = Peer("ssimulacra2", [str(HOME / "ssimulacra2/source/target/release/peer")], _install_ssimulacra2, {})
PLOT_BYTES = replace(PLOT, command=[_python("plot"), str(HERE / "plot_bytes.py")])
PLOT_SPIKE = replace(PLOT, command=[_python("plot"), str(HERE / "plot_spike.py")])
# Whole systems, which bench/systems.py runs. They get the same Python as our side: this one, or that of
# bench/as_shipped.py.
CELERY = Peer("celery", [_python("celery")], _environment_with("celery", *CELERY_PACKAGES), {})
OPTIMIZED_CELERY = Peer("celery-systems", [_python("celery-systems")], _install_optimized_celery, {})
# A server that makes pictures by URL, which bench/peer_servers.py runs.
THUMBOR = Peer("thumbor", [str(HOME / "thumbor/venv/bin/thumbor")], _environment_with("thumbor", "thumbor"), {})
# Only on the PATH: it has no package that could be installed for this alone.
IMGPROXY = "imgproxy"


def install(peer: Peer) -> str | None:
    """Returns the reason if it can't be installed."""
    (HOME / peer.name).mkdir(parents=True, exist_ok=True)
    try:
        peer.install()
    except (OSError, subprocess.CalledProcessError) as error:
        return str(error)
    (HOME / peer.name / "installed").touch()
    return None


def run(peer: Peer, *arguments: str | Path | int) -> str:
    """Returns its standard output."""
    ended = subprocess.run(
        [*peer.command, *map(str, arguments)],
        env=os.environ | peer.environment,
        capture_output=True,
        text=True,
        check=False,
    )
    if ended.returncode:
        raise RuntimeError(f"{peer.name} failed on {arguments[0]}:\n{ended.stderr[-2000:]}")
    return ended.stdout

"""`scripts/quickstart` where nothing is prepared.

It gets a fresh checkout, an empty home, and no tools but those that a Mac has, too.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from PIL import Image

from tests.support.running.stack import free_port

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
TOOLS = ("cat", "cksum", "dirname", "head", "id", "mkdir", "rm", "sed", "touch", "tr")


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    # Other tests' programs write files *.pyc.*, which are gone a moment later.
    left_behind = (".git", ".venv", ".*cache", "*.pyc.*", "*-results", "data", "processed")
    return shutil.copytree(ROOT, tmp_path / "a checkout", ignore=shutil.ignore_patterns(*left_behind))


@pytest.fixture
def environment(tmp_path: Path) -> dict[str, str]:
    (tmp_path / "home").mkdir()
    tools = tmp_path / "bin"
    tools.mkdir()
    for name in TOOLS:
        (tools / name).symlink_to(str(shutil.which(name)))
    _write_script(tools / "uname", 'case "$*" in *m*) echo Darwin arm64 ;; *) echo Darwin ;; esac')
    _write_script(tools / "python3", f'exec "{sys.base_exec_prefix}/bin/python3" "$@"')
    return os.environ | {"HOME": str(tmp_path / "home"), "PATH": str(tools)}


def _write_script(file: Path, line: str) -> None:
    file.write_text(f"#!/bin/sh\n{line}\n")
    file.chmod(0o755)


def test_from_a_fresh_checkout_to_a_picture(checkout: Path, environment: dict[str, str]) -> None:
    # when two are started at once
    with subprocess.Popen([checkout / "scripts/setup"], env=environment, stderr=subprocess.PIPE, text=True) as other:
        ended = subprocess.run(
            [checkout / "scripts/quickstart", "--once", "--port", str(free_port())],
            env=environment,
            cwd=checkout,
            capture_output=True,
            text=True,
            timeout=280,
            check=False,
        )
        said = other.communicate()[1] + ended.stderr

    # then one of them sets up the environment for both
    assert (other.returncode, ended.returncode) == (0, 0), said
    lines = [line for line in said.splitlines() if "waiting for the result" not in line]
    assert [line.split()[0] for line in lines] == ["Setting", "Starting"], said
    with Image.open(checkout / "processed/sample.jpg") as result:
        assert (result.mode, result.width) == ("L", 800)

    # and nothing is fetched again
    nowhere = f"http://127.0.0.1:{free_port()}"
    again = subprocess.run(
        [checkout / "scripts/setup"],
        env=environment | {"PIP_INDEX_URL": nowhere, "UV_DEFAULT_INDEX": nowhere},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (again.returncode, again.stderr) == (0, "")

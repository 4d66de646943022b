"""For tests that run a release's programs beside today's."""

import subprocess
import tomllib
from io import BytesIO
from pathlib import Path

import pytest
from PIL import Image

from tests.support.files.pictures import photo_jpeg
from tests.support.released import LAST_RELEASE_VERSION
from tests.support.released.record import install
from tests.support.servers.programs import missing

PHOTO = photo_jpeg(96, 64)
VERSION = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text())["project"]["version"]

_IS_MAJOR_STEP = VERSION.partition(".")[0] != LAST_RELEASE_VERSION.partition(".")[0]

within_major_version = pytest.mark.skipif(
    _IS_MAJOR_STEP, reason="an upgrade to another major version stops all programs first"
)


def program_of(commit, folder):
    if subprocess.run(["git", "cat-file", "-e", commit], capture_output=True).returncode:
        missing(f"This clone lacks the commit {commit}; run: git fetch --unshallow")
    folder.mkdir()
    python = install(commit, folder)
    scripts = tomllib.loads((folder / "pyproject.toml").read_text())["project"]["scripts"]
    module, _, function = scripts["image-processor"].partition(":")
    # Otherwise, a checkout on the caller's PYTHONPATH would run in the commit's place.
    code = [str(folder), str(folder / "client")]
    return python, "-c", f"import sys; sys.path[:0] = {code!r}; from {module} import {function}; {function}()"


def width_of(stack, path, user=None):
    response = stack.http.get(path, headers=user)
    assert response.status_code == 200, f"{path}: {response.text}"
    return Image.open(BytesIO(response.content)).width

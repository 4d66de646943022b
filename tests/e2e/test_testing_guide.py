"""The files of docs/guides/testing.md pass as they are printed."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.files.pictures import photo_jpeg
from tests.support.running.node import node_path, npm_install

pytestmark = pytest.mark.slow

GUIDE = Path(__file__).parents[2] / "docs/guides/testing.md"


def test_the_tests_of_the_guide_pass(tmp_path):
    for code in re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL):
        (tmp_path / code.splitlines()[0].removeprefix("# ")).write_text(code)
    (tmp_path / "photo.jpg").write_bytes(photo_jpeg(640, 480))
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"

    ended = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--basetemp", tmp_path / "temporary"],
        cwd=tmp_path,
        env=os.environ | {"PATH": path, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""},
        capture_output=True,
        text=True,
        check=False,
    )

    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert "5 passed" in ended.stdout


def test_the_javascript_of_the_guide_passes(tmp_path):
    [code] = re.findall(r"```js\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    npm_install(tmp_path, GUIDE.parents[2] / "client/js")
    (tmp_path / "photos.test.mjs").write_text(code)
    (tmp_path / "photo.jpg").write_bytes(photo_jpeg(640, 480))
    path = f"{Path(sys.executable).parent}{os.pathsep}{node_path()}"

    ended = subprocess.run(
        ["node", "--test"], cwd=tmp_path, env=os.environ | {"PATH": path}, capture_output=True, text=True, check=False
    )

    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert "pass 2" in ended.stdout

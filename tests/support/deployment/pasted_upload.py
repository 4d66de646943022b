"""The upload under "Try it" in docs/operations/deployment.md, run as a person pastes it."""

import os
import re
import subprocess
from pathlib import Path

from PIL import Image

ROOT = Path(__file__).parents[3]


def paste_upload(folder: Path, replacements: dict[str, str], environment: dict[str, str]) -> tuple[str, int]:
    """Returns the mode and the width of the result.

    `replacements` adapt the commands to the service under test.
    """
    [commands] = re.findall(
        r"```sh\n(PASSWORD=.*?)```", (ROOT / "docs/operations/deployment.md").read_text(), re.DOTALL
    )
    for old, new in (replacements | {"result.jpg": str(folder / "result.jpg")}).items():
        assert old in commands
        commands = commands.replace(old, new)
    shell = ["bash", "-euo", "pipefail", "-c", commands]
    pasted = subprocess.run(
        shell, capture_output=True, text=True, timeout=120, cwd=ROOT, env=os.environ | environment, check=False
    )
    assert pasted.returncode == 0, pasted.stderr
    with Image.open(folder / "result.jpg") as result:
        return result.mode, result.width

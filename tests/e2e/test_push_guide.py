"""The commands of docs/guides/push.md print what it shows, without a running service."""

import re
import shlex
import shutil
from pathlib import Path

import pytest

from tests.support.running.commands import run_command
from tests.support.running.stack import free_port

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


def printed_by(command, folder):
    program, *arguments = shlex.split(command)
    if program == "ls":
        return "  ".join(sorted(path.name for path in (folder / arguments[0]).glob("[!.]*"))) + "\n"
    assert program == "image-processor"
    ended = run_command(*arguments, cwd=folder, environment={"GATEWAY_PORT": str(free_port())})
    assert ended.returncode == 0, ended.stderr
    return ended.stdout


def test_each_command_prints_what_the_guide_shows(tmp_path):
    shutil.copytree(ROOT / "samples", tmp_path / "samples")
    examples = re.findall(r"^\$ (.*)\n([^$`]*)", (ROOT / "docs/guides/push.md").read_text(), re.MULTILINE)
    assert examples

    for command, shown in examples:
        pattern = ".*".join(map(re.escape, shown.split("…")))
        printed = printed_by(command, tmp_path)
        assert re.fullmatch(pattern, printed, re.DOTALL), printed

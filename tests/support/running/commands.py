"""Runs `image-processor` commands in the test's own process.

That takes a moment, where another process takes seconds to start.
"""

import io
import os
import sys
from collections.abc import Mapping
from contextlib import chdir, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import pytest

from cli.main import main


class Ended(NamedTuple):
    returncode: int
    stdout: str
    stderr: str


def run_command(*arguments: str, environment: Mapping[str, str] | None = None, cwd: Path | None = None) -> Ended:
    """Runs a command in this process, and returns how it ended.

    `environment`: what is added to this process's.
    """
    output = io.StringIO()
    errors = io.StringIO()
    with (
        patch.dict(os.environ, environment or {}),
        patch.object(sys, "argv", ["image-processor", *arguments]),
        chdir(cwd or Path.cwd()),
        redirect_stdout(output),
        redirect_stderr(errors),
        pytest.raises(SystemExit) as ended,
    ):
        main()
    return Ended(int(ended.value.code or 0), output.getvalue(), errors.getvalue())

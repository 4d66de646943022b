"""Where the servers' programs are, for tests that start servers of their own."""

import os
import subprocess
from functools import cache
from pathlib import Path

import pytest

SCRIPTS = Path(__file__).parents[2] / "scripts"


@cache
def services_path():
    """A PATH with the programs that `scripts/services` runs."""
    return subprocess.check_output([SCRIPTS / "services", "path"], text=True).strip()


def from_conda_forge(package, version):
    """The folder of the package's programs. Where it can't be had, skips; in CI fails."""
    done = subprocess.run([SCRIPTS / "conda_forge", package, version], capture_output=True, text=True)
    if done.returncode:
        (pytest.fail if os.environ.get("CI") else pytest.skip)(done.stderr)
    return Path(done.stdout.strip())

"""Where the servers' programs are, for tests that start servers of their own."""

import os
import shutil
import subprocess
from functools import cache
from pathlib import Path

import pytest

SCRIPTS = Path(__file__).parents[2] / "scripts"


def missing(message):
    """Skips the test, which needs something that this machine lacks. Under `scripts/test --all`, it fails."""
    (pytest.fail if os.environ.get("TEST_ALL") else pytest.skip)(message)


@cache
def services_path():
    """A PATH with the programs that `scripts/services` runs."""
    return subprocess.check_output([SCRIPTS / "services", "path"], text=True).strip()


def service_program(name):
    """The path of such a program."""
    return shutil.which(name, path=services_path()) or missing(f"{name} is not installed; scripts/services up --native installs it")


def from_conda_forge(package, version):
    """The folder of the package's programs."""
    done = subprocess.run([SCRIPTS / "conda_forge", package, version], capture_output=True, text=True)
    if done.returncode:
        missing(done.stderr)
    return Path(done.stdout.strip())

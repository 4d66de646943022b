"""Where the servers' programs are, for tests that start servers of their own."""

import os
import shutil
import subprocess
from functools import cache
from pathlib import Path

import pytest

SCRIPTS = Path(__file__).parents[3] / "scripts"


def missing(message):
    """Skips the test, which needs something that this machine lacks.

    Under `scripts/test --all`, it fails.
    """
    (pytest.fail if os.environ.get("TEST_ALL") else pytest.skip)(message)


def run_privileged(*command):
    """Runs a command that needs a right which not everybody has.

    If it fails, the test is skipped, also under `--all`.

    Where the variable CI is set, the test fails instead, so that CI can't lose it unnoticed.
    """
    if shutil.which(command[0]):
        done = subprocess.run(command, capture_output=True, text=True)
        if not done.returncode:
            return
        reason = (
            f"needs the right to run {command[0]}, as root has outside a container or in a privileged one: "
            f"{done.stderr.strip()}"
        )
    else:
        reason = f"{command[0]} is not installed"
    (pytest.fail if os.environ.get("CI") else pytest.skip)(reason)


@cache
def services_path():
    """A PATH with the programs that `scripts/services` runs."""
    return subprocess.check_output([SCRIPTS / "services", "path"], text=True).strip()


def service_program(name):
    """The path of such a program."""
    return shutil.which(name, path=services_path()) or missing(
        f"{name} is not installed; scripts/services up --native installs it"
    )


def from_conda_forge(package, version):
    """The folder of the package's programs."""
    done = subprocess.run([SCRIPTS / "conda_forge", package, version], capture_output=True, text=True)
    if done.returncode:
        missing(done.stderr)
    return Path(done.stdout.strip())

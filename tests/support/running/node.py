"""Node.js and npm, for tests of JavaScript."""

import os
import shutil
import subprocess
from functools import cache

from tests.support.servers.programs import from_conda_forge


@cache
def node_path():
    """A PATH with npm and Node.js 26 or newer."""
    if (
        shutil.which("npm")
        and int(subprocess.check_output(["node", "-p", "process.versions.node"]).split(b".")[0]) >= 26
    ):
        return os.environ["PATH"]
    return f"{from_conda_forge('nodejs', '26')}:{os.environ['PATH']}"


def run_in(folder, *command, **environment):
    variables = os.environ | environment | {"PATH": f"{folder}/node_modules/.bin:{node_path()}"}
    ended = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, timeout=540)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout


def npm_install(folder, *packages):
    """Installs a copy of a package that is a folder, so that a file which its package.json leaves out is missed."""
    (folder / "package.json").write_text('{"type": "module"}')
    options = ("--install-links", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund")
    run_in(folder, "npm", "install", *options, *packages)

"""Starts `scripts/chaos --machines 3` in namespaces of its own, and removes all of it afterwards."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.support.chaos.system import children_of
from tests.support.machines.network import APART

MAX_SECONDS = 1800


def launch(count: int, seed: int, logs: Path) -> int:
    """Returns the run's exit code."""
    has_tools = all(map(shutil.which, ("ip", "unshare", "nsenter", "setpriv")))
    if not has_tools or subprocess.run([*APART, "true"], check=False).returncode:
        sys.exit("--machines needs Linux, iproute2, util-linux, and root's right to make namespaces.")
    installed = subprocess.run([Path(__file__).with_name("install.sh")], stdout=subprocess.PIPE, text=True, check=False)
    if installed.returncode:
        return installed.returncode
    with tempfile.TemporaryDirectory(prefix="machines-") as data:
        environment = {
            "PATH": installed.stdout.strip(),
            "TMPDIR": data,
            "LANG": "C.UTF-8",
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        environment["RESOLV_MULTI"] = "on"  # a name in /etc/hosts may have several addresses
        run = [sys.executable, "-um", "tests.support.machines.run", str(count), str(seed), data, logs.absolute()]
        with subprocess.Popen(
            ["setpriv", "--pdeathsig=KILL", *APART, *run], env=environment, start_new_session=True
        ) as apart:
            try:
                return apart.wait(MAX_SECONDS)
            except KeyboardInterrupt, subprocess.TimeoutExpired:
                # `unshare` then waits until all processes have ended, so none writes to the folder while it is removed.
                for first in children_of(apart.pid) or [apart.pid]:
                    os.kill(first, signal.SIGKILL)
                apart.wait()
                sys.exit("The run was stopped before its audit.")

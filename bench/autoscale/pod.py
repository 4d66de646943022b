"""A stand-in for a pod: a native gateway or worker.

It is forked, so that a few cores can start dozens.
"""

import os
import sys
from pathlib import Path

from bench import processes
from tests.support.running.forked import ForkedProcess, run_program
from tests.support.servers.sockets import free_port


def _run_with_plugins(arguments: list[str], environment: dict[str, str], log: Path) -> None:
    # Python reads this variable only when it starts.
    sys.path += filter(None, environment.get("PYTHONPATH", "").split(os.pathsep))
    run_program(arguments, environment, log)


class Pod(ForkedProcess):
    run = staticmethod(_run_with_plugins)

    def __init__(self, program: str, environment: dict[str, str], folder: Path) -> None:
        self.port = free_port()
        self.probe_url = f"http://127.0.0.1:{self.port}/health/ready"
        self.has_been_ready = False
        super().__init__(
            [program], environment | {f"{program.upper()}_PORT": str(self.port)}, folder / f"{program}-{self.port}.log"
        )

    def is_rendering(self) -> bool:
        """Returns whether one of its processes is in the step `pause`."""
        return any(map(processes.is_in_sleep_call, processes.tree(self.pid)))

"""How every peer in Python is measured: PROGRAM PICTURE RESULT COUNT STEPS → one JSON line.

No dependencies.

It waits for a line before each picture and before the JSON, and writes one after each picture.
"""

import json
import sys
import time
from collections.abc import Callable
from pathlib import Path

PICTURE = Path(sys.argv[1])
RESULT = Path(sys.argv[2])
COUNT = int(sys.argv[3])
STEPS = sys.argv[4]


def measured(work: Callable[[], object], version: str) -> None:
    """The first time does not count: it loads libraries and fills caches."""
    input("")
    work()
    cpu = []
    for _ in range(COUNT):
        input("done\n")
        cpu_before = time.process_time()
        work()
        cpu.append((time.process_time() - cpu_before) * 1000)
    input("done\n")
    json.dump({"version": version, "cpu_ms": cpu, "peak_mib": _peak_mib()}, sys.stdout)


def _peak_mib() -> float | None:
    """Returns the most memory that this process has had, on Linux.

    `getrusage` would also count the process that started it.
    """
    status = Path("/proc/self/status")
    if not status.exists():
        return None
    return int(status.read_text().split("VmHWM:")[1].split()[0]) / 1024

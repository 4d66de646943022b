"""Runs commands in forks of a process that has done the imports, whose time would hide a command's own work."""

import time
from pathlib import Path

from tests.support.running.forked import ForkedProcess, run_program

TIMEOUT_SECONDS = 300


def _run_timed(arguments: list[str], environment: dict[str, str], log: Path) -> None:
    before = time.process_time()
    try:
        run_program(arguments, environment, log)
    finally:
        log.with_suffix(".seconds").write_text(str(time.process_time() - before))


class _TimedProcess(ForkedProcess):
    run = staticmethod(_run_timed)


def cpu_seconds_of(arguments: list[str], environment: dict[str, str], log: Path) -> float:
    """Runs `image-processor` in the log's folder."""
    process = _TimedProcess(arguments, environment, log)
    try:
        if process.wait(TIMEOUT_SECONDS):
            raise RuntimeError(f"`{arguments[0]}` failed:\n{log.read_text()[-2000:]}")
    finally:
        process.kill()
    return float(log.with_suffix(".seconds").read_text())

"""This service's own engine, as a worker's child process runs it."""

from measure import PICTURE, RESULT, STEPS, measured

from bench.rendering import render_file
from common.formats import Limits
from common.runtime.distribution import installed_version
from worker.pool.render_process import keep_freed_memory

LIMITS = Limits(pixels=50_000_000, frames=300, total_pixels=200_000_000)


def work() -> None:
    render_file(PICTURE, RESULT, STEPS if "format:" in STEPS else f"{STEPS}|format:jpeg", LIMITS)


keep_freed_memory()
measured(work, f"image-processor {installed_version()}")

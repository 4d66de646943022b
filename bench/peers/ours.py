"""This service's own engine, as a worker's child process runs it."""

from measure import PICTURE, RESULT, STEPS, measured

from common.domain.processing import parse
from common.formats import Limits
from common.runtime.distribution import installed_version
from worker.imaging.rendering import render_file
from worker.imaging.shared_decode import share
from worker.pool.files import open_files, shared_beside
from worker.pool.render_process import keep_freed_memory
from worker.pool.shared_size import shared_processing

LIMITS = Limits(pixels=50_000_000, frames=300, total_pixels=200_000_000)
SIZE = 4000, 3000
FIVE = [parse(f"resize:{box}|format:webp") for box in ("2000", "1200", "800", "400", "200x200:fill")]
FORMAT = {".jpg": "jpeg", ".png": "png"}[RESULT.suffix]


def work() -> None:
    render_file(PICTURE, RESULT, f"{STEPS}|format:{FORMAT}", LIMITS)


def five_alone() -> None:
    """As five uploads."""
    for processing in FIVE:
        render_file(PICTURE, RESULT, processing.canonical, LIMITS)


def five() -> None:
    """As five renditions of one upload."""
    shared = shared_beside(PICTURE)
    with open_files(PICTURE, shared) as files:
        share(files, shared_processing(SIZE, FIVE).canonical, LIMITS)
    five_alone()
    shared.unlink()


keep_freed_memory()
measured({"five alone": five_alone, "five": five}.get(STEPS, work), f"image-processor {installed_version()}")

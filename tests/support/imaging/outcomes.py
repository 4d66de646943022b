"""A program of its own: renders every file of a folder and prints a line about each, for whoever compares two runs."""

import hashlib
import sys
import tempfile
from pathlib import Path

import numpy

from bench.rendering import render_file
from common.errors import PictureRefused
from common.formats import Limits

# Enough for every seed, so that what claims to be larger is refused quickly.
LIMITS = Limits(pixels=4_200_000, frames=50, total_pixels=8_400_000)
PROCESSINGS = (
    "format:png",
    "resize:40|grayscale",
    "format:bmp",
    "grayscale|format:tiff",
    "flip",
    "resize:30x30:fill|format:webp",
    "rotate:90|sharpen|format:gif",
)


def outcome(source: Path, target: Path, steps: str) -> str:
    try:
        render_file(source, target, steps, LIMITS)
    except (PictureRefused, MemoryError) as error:
        return f"refused: {error}"
    return hashlib.sha256(target.read_bytes()).hexdigest()


def main(folder: Path) -> None:
    print("memory:", numpy.empty(1 << 20, numpy.uint8)[0])  # noqa: T201 - its output
    with tempfile.TemporaryDirectory() as temporary:
        for source in sorted(folder.iterdir()):
            # The number of a file says what is made of it; whole ones are rendered in every way.
            number = int(source.stem)
            for steps in [PROCESSINGS[number % len(PROCESSINGS)]] if number else PROCESSINGS:
                print(source.name, steps, outcome(source, Path(temporary) / "target", steps))  # noqa: T201 - its output


if __name__ == "__main__":
    main(Path(sys.argv[1]))

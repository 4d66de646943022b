"""The real worker with a renderer that some pictures are too much for: `python -m tests.support.chaos.moody worker`.

A picture that has `DEADLY` among its bytes kills the process that renders it, each time; one that has `SLOW` takes
SLOW_SECONDS.
"""

import os
import sys
import time
from functools import partial
from pathlib import Path

from cli.main import main
from common.domain.images.rendition import Rendered
from common.domain.processings.render_options import RenderOptions
from common.formats import Limits
from tests.support.files.pictures import jpeg_segment, photo_jpeg, with_segments
from worker import app
from worker.imaging import rendering as imaging
from worker.pool.files import Files

DEADLY = b"kills its renderer"
SLOW = b"takes its time"
SLOW_SECONDS = 8.0
PROGRAM = ["env", f"PYTHONPATH={Path(__file__).parents[3]}", sys.executable, "-m", __name__]


def with_mood(mood: bytes, seed: int = 1) -> bytes:
    """A JPEG with that in a comment."""
    return with_segments(photo_jpeg(120, 90, seed), jpeg_segment(0xFE, mood))


def render(files: Files, text: str, limits: Limits, options: RenderOptions) -> Rendered:
    content = files.read_source()
    if DEADLY in content:
        os._exit(1)
    if SLOW in content:
        time.sleep(SLOW_SECONDS)
    return imaging.render(files, text, limits, options)


if __name__ == "__main__":
    app.RenderPool = partial(app.RenderPool, render="tests.support.chaos.moody:render")
    main()

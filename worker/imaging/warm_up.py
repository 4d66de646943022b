"""Renders a blank JPEG in a fork server, so that its render processes don't each pay for the first time.

The first renders fill caches, link library functions and make Python specialize its code. In a forked process, each of these writes
also copies a page.
"""

import io

from PIL import Image

from common.formats import Limits
from worker.imaging.rendering import render
from worker.pool.files import Files

# Large enough to take a photo's way through the code. Nothing here may start a thread, which would make forking unsafe.
_SIZE, _PROCESSINGS = (128, 16), ("resize:104|grayscale", "resize:104", "resize:104|format:webp")
# Python 3.11 specializes a function at its eighth call. More renders would only delay the start.
_TIMES = 3


def rehearse() -> None:
    source = io.BytesIO()
    Image.new("RGB", _SIZE).save(source, "JPEG")
    for text in _PROCESSINGS * _TIMES:
        render(Files(source, io.BytesIO()), text, Limits())

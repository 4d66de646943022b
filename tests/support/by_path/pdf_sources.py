"""A source with PDFs, which a fake measures."""

from contextlib import asynccontextmanager

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused, Unavailable
from common.ports.render_calls import MeasureRequest
from common.ports.renderer import Measured
from tests.support.by_path.sources import shop

PDF = b"%PDF-1.7 a manual"
LOCKED = b"%PDF-1.7 locked"
SLOW = b"%PDF-1.7 slow"
MANUAL = "/s/shop/manual.pdf"


async def measure(source, *_):
    content = source if isinstance(source, bytes) else source.read_bytes()
    if content == LOCKED:
        raise PictureRefused(FailureCode.CORRUPT_IMAGE, "The PDF needs a password.")
    if content == SLOW:
        raise PictureRefused(FailureCode.TIME_LIMIT, "The PDF takes too long.")
    return Measured(width=794, height=1123, pages=1000)


@asynccontextmanager
async def office(**fields):
    """Runs a shop whose requests to measure are recorded.

    `measured`: the lane of each request to measure.

    `is_down`: no worker replies to those.
    """
    async with shop(**fields) as world:
        world.renderer.measure, world.measured, world.is_down, call = measure, [], False, world.ports.renders.call

        async def noting(request):
            if isinstance(request, MeasureRequest):
                if world.is_down:
                    raise Unavailable("workers", "no worker has replied")
                world.measured.append(request.lane)
            return await call(request)

        world.ports.renders.call = noting
        world.origin.files["manual.pdf"] = PDF
        yield world

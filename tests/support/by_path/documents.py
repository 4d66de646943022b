"""A gateway whose PDFs have a few pages, with a worker that renders on fakes."""

from contextlib import asynccontextmanager

from common.ports.renderer import Measured
from tests.support.by_path.pdf_sources import office


@asynccontextmanager
async def document_office(pages=3, **settings):
    async def measure(*_):
        return Measured(width=794, height=1123, pages=pages)

    async with office(settings=settings, pdf=True) as world:
        world.renderer.measure = measure
        yield world

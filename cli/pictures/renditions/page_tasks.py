"""Lets the tasks of an image's pages start together.

Each page is a task of its own, so that it is skipped and counted as any picture. But a change locks and reads all of an
image's renditions, so the first task that starts changes all pages at once.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial

from cli.pictures.renditions.task import ImageChanged, Task
from common.domain.images.all_pages import pages_for
from common.domain.images.image import Image
from common.domain.images.page_names import number_of, pages_of
from common.domain.processings.processing import Processing
from common.errors import ImageProcessorError, TryLater
from gateway.images.add_rendition import RenditionPolicy

# Changes all pages. A removal returns the freed bytes of each.
StartPages = Callable[[], Awaitable[Mapping[str, int] | None]]


def steps_of_pages(image: Image, name: str, steps: Processing, policy: RenditionPolicy) -> dict[str, Processing]:
    """Returns the steps of each page that a command's name and steps mean, or nothing if they mean one picture.

    Steps that choose no page apply to the pages that the name has. Raises what `pages_for` does.
    """
    if steps.all_pages:
        return pages_for(name, steps, image.pages, image.named(), policy.max_pages)
    if steps.page:
        return {}
    return {page: replace(steps, page=number_of(page)) for page in pages_of(name, image.names)}


def starting_together(tasks: Mapping[str, Task], start: StartPages) -> Iterator[Task]:
    """Yields the pages' tasks with `start` in place of their own."""
    shared = _SharedStart(start)
    for page, task in tasks.items():
        yield replace(task, start=partial(shared.start, page))


class _SharedStart:
    def __init__(self, start: StartPages) -> None:
        self._start = start
        self._lock = asyncio.Lock()
        self._freed_bytes: Mapping[str, int] | None = None
        self._refusal: Exception | None = None

    async def start(self, page: str) -> int:
        """Starts all pages unless that is done, and returns this page's freed bytes. A refusal holds for all."""
        async with self._lock:
            if self._refusal:
                raise self._refusal.with_traceback(None)
            if self._freed_bytes is None:
                try:
                    self._freed_bytes = await self._start() or {}
                except TryLater:
                    raise  # this passes, so the next call tries again
                except (ImageProcessorError, ImageChanged) as refusal:
                    self._refusal = refusal
                    raise
            return self._freed_bytes.get(page, 0)

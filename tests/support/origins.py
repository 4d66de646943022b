"""An origin in memory."""

import hashlib
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from common.domain.source import NO_PICTURE
from common.errors import ImageNotFound, OriginFailed
from common.ports.origin import OriginFile


@dataclass
class FakeOrigin:
    """`opened`: the path of every call of `open`, whatever came of it."""

    files: dict[str, bytes] = field(default_factory=dict)
    failing: bool = False
    opened: list[str] = field(default_factory=list)

    @asynccontextmanager
    async def open(self, path, validator=""):
        self.opened.append(path)
        await self.check()
        if path not in self.files:
            raise ImageNotFound(NO_PICTURE)
        content = self.files[path]
        current = hashlib.sha256(content).hexdigest()[:16]
        yield None if current == validator else OriginFile(current, len(content), _Chunks(content))

    async def check(self):
        if self.failing:
            raise OriginFailed("the test has turned it off")


class _Chunks:
    """Not a generator, so that it needn't be closed."""

    def __init__(self, content):
        self._pieces = iter([content[: len(content) // 2], content[len(content) // 2 :]])

    def __aiter__(self):
        return self

    async def __anext__(self):
        if (piece := next(self._pieces, None)) is None:
            raise StopAsyncIteration
        return piece

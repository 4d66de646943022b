"""The files of the documents whose pages a worker is making, so that it fetches each only once."""

import asyncio
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from common.domain.images.image import RawObject
from common.observability.telemetry import stage
from common.ports import Ports
from common.usecases.fetch_file import fetch_file, temporary_paths

# An unused file stays this long, because other accounts' jobs may come before the document's next pages.
KEPT_SECONDS = 30.0
MAX_UNUSED_FILES = 4


class OriginalFile:
    """An image's original, which is fetched at most once, and held until `close`."""

    def __init__(self) -> None:
        self._closing = ExitStack()
        self._new_path = self._closing.enter_context(temporary_paths())
        self._fetching = asyncio.Lock()
        self._content: Path | bytes | None = None

    async def content(self, ports: Ports, file: RawObject) -> Path | bytes:
        """Returns a small file's bytes, or a large one's temporary path. Raises as `fetch_file` does."""
        async with self._fetching:
            if self._content is None:
                with stage("fetch"):
                    self._content = await fetch_file(ports, file, self._new_path)
            return self._content

    def close(self) -> None:
        self._closing.close()
        self._content = None


class DocumentFiles:
    """Shares a document's file among a worker's claims, both at the same time and one after the other."""

    def __init__(self) -> None:
        self._files: dict[RawObject, OriginalFile] = {}
        self._users: dict[RawObject, int] = {}
        self._unused: dict[RawObject, asyncio.TimerHandle] = {}  # the oldest comes first

    @contextmanager
    def using(self, file: RawObject) -> Iterator[OriginalFile]:
        if timer := self._unused.pop(file, None):
            timer.cancel()
        if file not in self._files:
            self._files[file] = OriginalFile()
        self._users[file] = self._users.get(file, 0) + 1
        try:
            yield self._files[file]
        finally:
            self._users[file] -= 1
            if not self._users[file]:
                del self._users[file]
                self._keep_unused(file)

    def close(self) -> None:
        """Frees the files that no claim is using."""
        for file in list(self._unused):
            self._forget(file)

    def _forget(self, file: RawObject) -> None:
        self._unused.pop(file).cancel()
        self._files.pop(file).close()

    def _keep_unused(self, file: RawObject) -> None:
        self._unused[file] = asyncio.get_running_loop().call_later(KEPT_SECONDS, self._forget, file)
        if len(self._unused) > MAX_UNUSED_FILES:
            self._forget(next(iter(self._unused)))

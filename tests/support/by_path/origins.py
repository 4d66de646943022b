"""An origin in memory, and a web site to be one."""

import hashlib
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from email.utils import formatdate
from pathlib import Path
from tempfile import NamedTemporaryFile
from types import SimpleNamespace
from urllib.parse import unquote

from common.domain.sources.source import NO_PICTURE
from common.errors import ImageNotFound, OriginFailed
from common.ports.origin import FilePart, LocalFile, OriginFile


@dataclass
class FakeOrigin:
    """An origin whose files are in memory.

    `opened`: the path of every call of `open`, whatever came of it.

    A file with a `target` is named by that.
    """

    files: dict[str, bytes] = field(default_factory=dict)
    failing: bool = False
    links: dict[str, str] = field(default_factory=dict)
    opened: list[str] = field(default_factory=list)

    @asynccontextmanager
    async def open(self, path, validator="", target=""):
        path = target or path
        self.opened.append(path)
        await self.check()
        if path not in self.files:
            raise ImageNotFound(NO_PICTURE)
        content = self.files[path]
        current = hashlib.sha256(content).hexdigest()[:16]
        yield None if current == validator else OriginFile(current, len(content), _Chunks(content))

    @asynccontextmanager
    async def open_part(self, request):
        async with self.open(request.path, "", request.target) as file:
            content = self.files[request.target or request.path]
            part = (request.part and request.part.within(len(content))) or None
            chunks = _Chunks(content[part.start : part.stop] if part else content)
            yield FilePart(f'"{file.validator}"', "Tue, 01 Dec 2026 10:00:00 GMT", len(content), part, True, chunks)

    @asynccontextmanager
    async def in_place(self, path):
        await self.check()
        if path not in self.files:
            raise ImageNotFound(NO_PICTURE)
        with NamedTemporaryFile(buffering=0) as file:
            file.write(self.files[path])
            yield LocalFile(Path(file.name), hashlib.sha256(self.files[path]).hexdigest()[:16])

    async def sha256_of(self, file):
        return hashlib.sha256(file.path.read_bytes()).hexdigest()

    async def resolve(self, path):
        await self.check()
        return self.links.get(path, path)

    async def has_folder(self, path):
        return any(name.startswith(f"{path}/") for name in self.files)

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


@dataclass
class WebSite:
    """For `Server`.

    `files` and `redirects` are by decoded path. `validator`: the header that says whether a file has changed.
    `status`: if set, that of every response.
    """

    files: dict[str, bytes] = field(default_factory=dict)
    redirects: dict[str, str] = field(default_factory=dict)
    validator: str | None = "etag"
    status: int | None = None
    requests: list[SimpleNamespace] = field(default_factory=list)

    async def __call__(self, reader, writer):
        while True:
            line, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            headers = {name.lower(): value for name, _, value in (each.partition(": ") for each in lines)}
            self.requests.append(SimpleNamespace(target=line.split()[1], headers=headers))
            status, header, body = self._response(unquote(line.split()[1].partition("?")[0]), headers)
            writer.write(f"HTTP/1.1 {status} -\r\n{header}Content-Length: {len(body)}\r\n\r\n".encode() + body)
            await writer.drain()

    def _response(self, path, headers):
        if path in self.redirects:
            return 302, f"Location: {self.redirects[path]}\r\n", b""
        if self.status or path not in self.files:
            return self.status or 404, "", b""
        digest = hashlib.sha256(self.files[path]).hexdigest()[:7]
        is_etag = self.validator == "etag"
        value = f'"{digest}"' if is_etag else formatdate(int(digest, 16), usegmt=True)
        if headers.get("if-none-match" if is_etag else "if-modified-since") == value:
            return 304, "", b""
        header = "Accept-Ranges: bytes\r\n" + (f"{self.validator}: {value}\r\n" if self.validator else "")
        body = self.files[path]
        if "range" not in headers:
            return 200, header, body
        first, last = headers["range"].removeprefix("bytes=").split("-")
        part = range(len(body))[int(first) : int(last or len(body)) + 1] if first else range(len(body))[-int(last) :]
        if not part:
            return 416, "", b""
        return 206, f"{header}Content-Range: bytes {part[0]}-{part[-1]}/{len(body)}\r\n", body[part.start : part.stop]

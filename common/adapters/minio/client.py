"""Signed requests to the store, sent by aiohttp on the event loop.

The timeout is for silence: to connect, to take each piece of a body, to respond, and to send each piece. A transfer that makes
progress may take longer. A request is repeated if the store responds that it is busy or has failed, and once if it closes the
connection without a response, as it may do with an idle one. After silence, only the callers know whether a retry makes sense.
"""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from contextlib import aclosing, nullcontext
from http import HTTPStatus
from ssl import SSLContext
from typing import NamedTuple, cast
from urllib.parse import SplitResult

from aiohttp import ClientResponse, ClientSession, ClientTimeout, DummyCookieJar, Payload, TCPConnector
from aiohttp.abc import AbstractStreamWriter
from aiohttp.http import StreamWriter
from minio.credentials.credentials import Credentials
from yarl import URL

from common.adapters.minio import retries
from common.adapters.minio.signing import signed_headers
from common.ports.blob_store import CHUNK_BYTES

# An error, or the result of a copy, is much shorter.
_LONGEST_DOCUMENT_BYTES = 64 * 1024
_SUCCESSES = (HTTPStatus.OK, HTTPStatus.NO_CONTENT, HTTPStatus.PARTIAL_CONTENT)


class ObjectBody(NamedTuple):
    """`pieces` starts from the beginning at each call, so that a request can be repeated. `md5` is in Base64."""

    size_bytes: int
    md5: str
    pieces: Callable[[], AsyncGenerator[bytes | memoryview, None]]


class S3Client:
    """Follows no redirect, and ignores the environment's proxies. The caller limits how many requests run at once."""

    def __init__(
        self,
        region: str,
        credentials: Callable[[], Awaitable[Credentials]],
        timeout_seconds: float,
        tls: SSLContext | None,
        proxy: str | None = None,
    ) -> None:
        self._region = region
        self._credentials = credentials
        self._timeout_seconds = timeout_seconds
        self._tls = tls
        self._proxy = proxy
        self._session: ClientSession | None = None
        self._is_closed = False

    async def close(self) -> None:
        self._is_closed = True
        if self._session:
            await self._session.close()

    async def request(
        self, method: str, url: SplitResult, headers: Mapping[str, str], body: ObjectBody | None = None
    ) -> ClientResponse:
        """Returns a successful response, which the caller releases. Raises one of `retries.FAILURES`."""
        if body:
            headers = {**headers, "Content-Length": str(body.size_bytes), "Content-MD5": body.md5}
        repeats = 0
        while (response := await self._send(method, url, headers, body)).status not in _SUCCESSES:
            document = await self.document(response)
            if response.status not in retries.BUSY or repeats == retries.MAX_RETRIES:
                raise retries.ErrorResponse(response.status, response.headers, document)
            await asyncio.sleep(retries.pause_seconds(repeats))
            repeats += 1
        return response

    async def piece(self, response: ClientResponse, max_bytes: int) -> bytes:
        """Returns the next bytes of the body, or none at its end. A body that breaks off raises an error."""
        # If the whole body has arrived, there is nothing to wait for, and a timer would cost more than the read.
        async with nullcontext() if response.content.is_eof() else asyncio.timeout(self._timeout_seconds):
            return await response.content.read(max_bytes)

    async def content(self, response: ClientResponse, max_bytes: int) -> bytes:
        """Reads up to `max_bytes` of the body and releases the response. If more is on its way, the connection is closed."""
        pieces = []
        async with response:
            while max_bytes > 0 and (piece := await self.piece(response, max_bytes)):
                pieces.append(piece)
                max_bytes -= len(piece)
        return b"".join(pieces)

    async def document(self, response: ClientResponse) -> bytes:
        """Reads a body that isn't an object, and releases the response."""
        return await self.content(response, _LONGEST_DOCUMENT_BYTES)

    async def _send(self, method: str, url: SplitResult, headers: Mapping[str, str], body: ObjectBody | None) -> ClientResponse:
        signed = signed_headers(method, url, headers, self._region, await self._credentials())
        # Without `encoded`, yarl would change the path that was signed.
        target = URL(url.geturl(), encoded=True)
        async with asyncio.timeout(self._timeout_seconds) as deadline:
            payload = _TimedPayload(body, deadline, self._timeout_seconds) if body else None
            try:
                return await self._open_session().request(method, target, headers=signed, data=payload, allow_redirects=False)
            finally:
                if payload:
                    payload.deadline = None

    def _open_session(self) -> ClientSession:
        """A session needs a running event loop, so the first request opens it."""
        if self._is_closed:
            raise ConnectionAbortedError("the client is closed")
        if self._session is None:
            self._session = ClientSession(
                # Without a cache of addresses, a store that has moved is found at once.
                connector=TCPConnector(limit=0, ssl=self._tls or True, use_dns_cache=False),
                timeout=ClientTimeout(total=None),
                headers={"Accept-Encoding": "identity"},
                auto_decompress=False,
                proxy=self._proxy,
                cookie_jar=DummyCookieJar(),
                read_bufsize=CHUNK_BYTES // 2,  # aiohttp stops reading ahead at twice this size
            )
        return self._session


class _TimedPayload(Payload):
    """aiohttp has no timeout for sending. This has one for each piece, and suspends the request's `deadline` meanwhile."""

    def __init__(self, body: ObjectBody, deadline: asyncio.Timeout, timeout_seconds: float) -> None:
        super().__init__(body)
        self.deadline: asyncio.Timeout | None = deadline
        self._body = body
        self._timeout_seconds = timeout_seconds

    @property
    def size(self) -> int:
        return self._body.size_bytes

    def decode(self, encoding: str = "utf-8", errors: str = "strict") -> str:
        raise TypeError("an object isn't text")

    async def write(self, writer: AbstractStreamWriter) -> None:
        transport = cast(StreamWriter, writer).transport
        self._move_deadline(None)
        try:
            async with aclosing(self._body.pieces()) as pieces:
                async for piece in pieces:
                    async with asyncio.timeout(self._timeout_seconds):
                        await writer.write(piece)
        except TimeoutError:
            # A normal close would keep the connection and its buffer until the store reads on.
            if transport:
                transport.abort()
            raise
        finally:
            self._move_deadline(asyncio.get_running_loop().time() + self._timeout_seconds)

    def _move_deadline(self, when: float | None) -> None:
        if self.deadline and not self.deadline.expired():
            self.deadline.reschedule(when)

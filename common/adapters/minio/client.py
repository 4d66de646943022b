"""Signed requests to the store, sent by aiohttp on the event loop.

The timeout is for silence: to connect, to take each piece of a body, to respond, and to send each piece. A transfer that makes
progress may take longer. A request is repeated if the store is busy, or its connection breaks or is silent (http_retries.py).
An abandoned write may still land, even after its object was deleted. The sweep removes such an object.
"""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from contextlib import aclosing
from functools import cached_property, partial
from http import HTTPStatus
from ssl import SSLContext
from typing import NamedTuple, cast
from urllib.parse import SplitResult

from aiohttp import ClientResponse, ClientSession, ClientTimeout, DummyCookieJar, Payload, TCPConnector
from aiohttp.abc import AbstractStreamWriter
from aiohttp.http import StreamWriter
from minio.credentials.credentials import Credentials
from yarl import URL

from common.adapters.http_retries import HttpRetries
from common.adapters.minio import retries
from common.adapters.minio.response import S3Response
from common.adapters.minio.signing import signed_headers
from common.ports.blob_store import CHUNK_BYTES

# An error, or the result of a copy, is much shorter.
_LONGEST_DOCUMENT_BYTES = 64 * 1024
# Two attempts share twice the timeout. The first ends early, so that the last can outlast a stall.
_FIRST_SHARE, _LAST_SHARE = 0.6, 1.4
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
        *,
        is_origin: bool = False,
    ) -> None:
        """Prepares a client, which connects at its first request.

        `is_origin`: the caller only reads, and waits no longer than the timeout. So a slow request is hedged, not ended."""
        self._is_origin = is_origin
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
    ) -> S3Response:
        """Returns a successful response, which the caller releases. Raises one of `retries.FAILURES`."""
        if body:
            headers = {**headers, "Content-Length": str(body.size_bytes), "Content-MD5": body.md5}
        sent = await self._retries.request(partial(self._send, method, url, headers, body))
        response = S3Response(sent, self._timeout_seconds, partial(self._get_again, url) if method == "GET" else None)
        if response.status not in _SUCCESSES:
            raise retries.ErrorResponse(response.status, response.headers, await self.document(response))
        return response

    async def content(self, response: S3Response, max_bytes: int) -> bytes:
        """Reads up to `max_bytes` of the body and releases the response. If more is on its way, the connection is closed."""
        pieces = []
        async with response:
            while max_bytes > 0 and (piece := await response.piece(max_bytes)):
                pieces.append(piece)
                max_bytes -= len(piece)
        return b"".join(pieces)

    async def document(self, response: S3Response) -> bytes:
        """Reads a body that isn't an object, and releases the response."""
        return await self.content(response, _LONGEST_DOCUMENT_BYTES)

    @cached_property
    def _retries(self) -> HttpRetries:
        return HttpRetries(self._open_session(), retries.BUSY, self._timeout_seconds if self._is_origin else None)

    async def _get_again(self, url: SplitResult, headers: Mapping[str, str]) -> ClientResponse | None:
        return await self._retries.request(partial(self._send, "GET", url, headers, None)) if self._retries.reconnect() else None

    async def _send(
        self, method: str, url: SplitResult, headers: Mapping[str, str], body: ObjectBody | None, is_last: bool
    ) -> ClientResponse:
        seconds = self._timeout_seconds * (_LAST_SHARE if is_last or self._is_origin else _FIRST_SHARE)
        signed = signed_headers(method, url, headers, self._region, await self._credentials())
        # Without `encoded`, yarl would change the path that was signed.
        target = URL(url.geturl(), encoded=True)
        async with asyncio.timeout(seconds) as deadline:
            payload = _TimedPayload(body, deadline, seconds) if body else None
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

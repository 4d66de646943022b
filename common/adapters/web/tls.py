"""TLS to servers that users chose, with everything that they send decoded in a thread.

OpenSSL decodes all of a server's certificates before it verifies one. With crafted keys that takes many seconds, and
can't be interrupted. On the event loop, it would stop everybody's pictures. Thousands of session tickets would slow
them down, too.
"""

import ssl
from collections.abc import Callable
from functools import partial

import httpcore

from common.adapters.web.owner_limits import Share

# All that is read from a server for the handshake, or for one read. Certificates usually take a fifth of it, and a
# record half.
MAX_BYTES = 32 * 1024


async def start_tls(
    below: httpcore.AsyncNetworkStream, context: ssl.SSLContext, host: str, share: Share
) -> httpcore.AsyncNetworkStream:
    """Returns a stream to read and write.

    Both raise httpcore's errors and ssl.SSLError. The caller closes `below`.
    """
    stream = _TlsStream(below, context, host, share)
    await stream.shake_hands()
    return stream


class _TlsStream(httpcore.AsyncNetworkStream):
    def __init__(self, below: httpcore.AsyncNetworkStream, context: ssl.SSLContext, host: str, share: Share) -> None:
        self._below = below
        self._share = share
        self._received = ssl.MemoryBIO()
        self._to_send = ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._received, self._to_send, server_hostname=host)

    async def shake_hands(self) -> None:
        await self._until_done(self._tls.do_handshake)

    async def read(self, max_bytes: int, timeout: float | None = None) -> bytes:
        try:
            return await self._until_done(partial(self._tls.read, max_bytes))
        except ssl.SSLEOFError:
            return b""

    async def write(self, buffer: bytes, timeout: float | None = None) -> None:
        self._tls.write(buffer)
        await self._below.write(self._to_send.read())

    async def _until_done[T](self, attempt: Callable[[], T]) -> T:
        """Repeats the attempt with more of the server's bytes until it succeeds.

        The last of a handshake is sent by `write`.
        """
        left = MAX_BYTES - self._received.pending
        while True:
            try:
                return await self._share.decode_tls(attempt)
            except ssl.SSLWantReadError:
                if not left:
                    raise httpcore.RemoteProtocolError from None
            await self._below.write(self._to_send.read())
            if piece := await self._below.read(left):
                left -= len(piece)
                self._received.write(piece)
            else:
                self._received.write_eof()

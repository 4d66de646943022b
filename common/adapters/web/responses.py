"""Reads the responses of servers that users chose, with llhttp (httptools)."""

from collections.abc import AsyncGenerator

import httpcore
from httptools import HttpParserError, HttpParserUpgrade, HttpResponseParser

from common.adapters.web.owner_limits import Share
from common.adapters.web.repeated_length import RepeatedLengthFilter
from common.ports.web_client import ResponseHead

# The limit for the status line and headers, including interim responses.
MAX_HEAD_BYTES = 64 * 1024
# How much is parsed in one turn of the event loop.
PIECE_BYTES = 8 * 1024
BODY_PIECE_BYTES = 16 * 1024


class ResponseReader:
    """Reads one response.

    Raises httpcore's errors.
    """

    def __init__(self, stream: httpcore.AsyncNetworkStream, share: Share) -> None:
        self._stream = stream
        self._share = share
        self._parsed = _Parsed()
        self._length_filter = RepeatedLengthFilter()
        self._is_malformed = False

    async def head(self) -> ResponseHead:
        """Reads up to the end of the final response's headers.

        A malformed header ends them, because the status before it still says whether the server has taken the request.
        """
        left = MAX_HEAD_BYTES
        while self._parsed.response is None and not self._is_malformed:
            size = left > 0 and await self._read(min(left, PIECE_BYTES))
            if not size and not self._is_malformed:
                raise httpcore.RemoteProtocolError
            left -= size
        self._parsed.on_headers_complete()
        if self._parsed.response is None:
            raise httpcore.RemoteProtocolError
        return self._parsed.response

    async def body(self) -> AsyncGenerator[bytes]:
        """Yields the body.

        Its framing may be about as long as its content, so a limit on the content limits both.
        """
        parsed = self._parsed
        left = MAX_HEAD_BYTES
        ends_with_connection = not (await self.head()).headers.keys() & {"content-length", "transfer-encoding"}
        while True:
            content = b"".join(parsed.body)
            parsed.body = []
            left += 2 * len(content)
            yield content
            if parsed.is_complete:
                return
            if self._is_malformed or left < 0:
                raise httpcore.RemoteProtocolError
            if not (size := await self._read(BODY_PIECE_BYTES)):
                if ends_with_connection:
                    return
                raise httpcore.ReadError("it ended before the file did")
            left -= size

    async def _read(self, max_bytes: int) -> int:
        piece = await self._stream.read(max_bytes)
        try:
            self._parsed.parser.feed_data(self._length_filter.feed(piece))
        except HttpParserError, HttpParserUpgrade:
            self._is_malformed = True
        await self._share.give_way()
        return len(piece)


class _Parsed:
    """The parser calls these methods."""

    def __init__(self) -> None:
        self.response: ResponseHead | None = None
        self.body: list[bytes] = []
        self.is_complete = False
        self.parser = HttpResponseParser(self)
        # RFC 9112, 2.2 allows lines without CR. It is dangerous only for proxies.
        self.parser.set_dangerous_leniencies(lenient_optional_cr_before_lf=True, lenient_keep_alive=True)
        self._headers: dict[str, str] = {}

    def on_header(self, name: bytes, value: bytes) -> None:
        if self.response is None:
            self._headers[name.decode("latin-1").lower()] = value.decode("latin-1").strip()

    def on_headers_complete(self) -> None:
        # Interim responses, with a status of 1xx, may come first (RFC 9110, 15.2).
        if self.response is None and (status := self.parser.get_status_code()) >= 200:
            self.response = ResponseHead(status, self._headers)
        self._headers = {}

    def on_body(self, content: bytes) -> None:
        if not self.is_complete:
            self.body.append(content)

    def on_message_complete(self) -> None:
        self.is_complete = self.response is not None

"""Reads the answers of servers that users chose, with llhttp (httptools)."""

from contextlib import suppress

import httpcore
from httptools import HttpParserError, HttpParserUpgrade, HttpResponseParser

from common.adapters.web_share import Share
from common.ports.web_client import Answer

# For the status and headers, with those of interim answers.
MOST_HEAD_BYTES = 64 * 1024
# How much is parsed in one turn of the event loop.
PIECE_BYTES = 8 * 1024


async def read_head(stream: httpcore.AsyncNetworkStream, share: Share) -> Answer:
    """Reads up to the end of the final answer's headers. Raises httpcore's errors.

    A malformed header ends them, because the status before it still says whether the server has taken the request."""
    head, left = _Head(), MOST_HEAD_BYTES
    with suppress(HttpParserError, HttpParserUpgrade):
        while head.answer is None:
            if not (piece := left > 0 and await stream.read(min(left, PIECE_BYTES))):
                raise httpcore.RemoteProtocolError
            left -= len(piece)
            head.parser.feed_data(piece)
            await share.give_way()
    head.on_headers_complete()
    if head.answer is None:
        raise httpcore.RemoteProtocolError
    return head.answer


class _Head:
    """The parser calls these methods."""

    def __init__(self) -> None:
        self.answer: Answer | None = None
        self.parser = HttpResponseParser(self)
        # RFC 9112, 2.2 allows lines without CR. It is dangerous only for those who pass messages on.
        self.parser.set_dangerous_leniencies(lenient_optional_cr_before_lf=True, lenient_keep_alive=True)
        self._headers: dict[str, str] = {}

    def on_header(self, name: bytes, value: bytes) -> None:
        self._headers[name.decode("latin-1").lower()] = value.decode("latin-1").strip()

    def on_headers_complete(self) -> None:
        # Interim answers, with a status of 1xx, may come first (RFC 9110, 15.2).
        if self.answer is None and (status := self.parser.get_status_code()) >= 200:
            self.answer = Answer(status, self._headers)
        self._headers = {}

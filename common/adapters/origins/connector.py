"""The connections to a web origin.

They accept a repeated Content-Length, for which aiohttp has no option.
"""

import asyncio
import ssl
from functools import partial
from typing import Any

from aiohttp import ClientPayloadError, TCPConnector
from aiohttp.client_proto import ResponseHandler

from common.adapters.web.repeated_length import RepeatedLengthFilter


class OriginConnector(TCPConnector):
    def __init__(self, tls: ssl.SSLContext | bool) -> None:
        # The gateway has its own limits. With one here, slow downloads would hold up the pictures.
        super().__init__(ssl=tls, limit=0)
        # Nothing public lets us see a response before the parser does.
        # it is a subclass
        self._factory = partial(_FilteringHandler, loop=asyncio.get_running_loop())  # type: ignore[assignment]


class _FilteringHandler(ResponseHandler):
    _length_filter: RepeatedLengthFilter | None = None

    def set_response_params(self, **options: Any) -> None:
        """aiohttp calls this before each request of a connection."""
        super().set_response_params(**options)
        self._length_filter = RepeatedLengthFilter()

    def connection_lost(self, exc: BaseException | None) -> None:
        """aiohttp would take a broken connection for the end of a body that has no length."""
        if exc is not None and self._payload is not None and not self._payload.is_eof():
            self._payload.set_exception(ClientPayloadError("the connection broke before the file ended"))
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        # aiohttp itself passes empty data, to resume parsing.
        super().data_received(self._length_filter.feed(data) if data and self._length_filter else data)

"""CORS for addresses that carry their own permission, so that the pages of every origin may call them."""

from starlette.datastructures import Headers, MutableHeaders
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

_ALWAYS = {"Access-Control-Allow-Origin": "*", "Access-Control-Expose-Headers": "*"}
_PREFLIGHT = {
    "Access-Control-Allow-Methods": "GET, HEAD, POST, PUT",
    # Older browsers don't know the star.
    "Access-Control-Allow-Headers": "Content-Type, Idempotency-Key, Prefer, *",
    "Access-Control-Max-Age": "600",
}
_READ_PREFLIGHT = {
    **_ALWAYS,
    **_PREFLIGHT,
    "Access-Control-Allow-Methods": "GET, HEAD",
    "Access-Control-Allow-Headers": "Range, If-Range, *",
}


class AnyOrigin:
    """Opens the paths that begin with a prefix.

    A preflight always succeeds, so that the page can read the error that follows.

    `read_only`: further prefixes, whose routes set their own CORS headers. Only their preflights are handled here.
    """

    def __init__(self, app: ASGIApp, *prefixes: str, read_only: tuple[str, ...] = ()) -> None:
        self._app = app
        self._prefixes = prefixes
        self._read_only = read_only

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or not scope["path"].startswith(self._prefixes):
            is_preflight = scope.get("method") == "OPTIONS" and "Access-Control-Request-Method" in Headers(scope=scope)
            if is_preflight and scope["path"].startswith(self._read_only):
                await Response(status_code=204, headers=_READ_PREFLIGHT)(scope, receive, send)
            else:
                await self._app(scope, receive, send)
            return

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                MutableHeaders(scope=message).update(_ALWAYS)
            await send(message)

        app = Response(status_code=204, headers=_PREFLIGHT) if scope["method"] == "OPTIONS" else self._app
        await app(scope, receive, send_with_headers)

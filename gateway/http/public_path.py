"""Serves the gateway under the path of PUBLIC_URL."""

from urllib.parse import quote, unquote, urlsplit

from starlette.datastructures import MutableHeaders
from starlette.routing import Match
from starlette.types import ASGIApp, Message, Receive, Scope, Send


def path_of(url: str) -> str:
    """Returns the percent-encoded path without a last slash.

    It never begins with two slashes, which would name a host.
    """
    path = quote(urlsplit(url).path.strip("/"), safe="/%:@!$&'()*+,;=")
    return f"/{path}" if path else ""


class PublicPath:
    """Puts `path` before a Location that has no host.

    Removes it from a request, unless the request fits a route as it is.

    `only_at_root`: routes that proxies hide by their path, and which therefore must not get a second one.
    """

    def __init__(self, app: ASGIApp, path: str, only_at_root: tuple[str, ...]) -> None:
        self._app = app
        self._path = path
        self._only_at_root = only_at_root
        self._decoded = unquote(path)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_path(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                if (location := headers.get("Location", "")).startswith("/"):
                    headers["Location"] = self._path + location
            await send(message)

        if scope["type"] == "http" and scope["path"].startswith(f"{self._decoded}/"):
            self._remove_from(scope)
        await self._app(scope, receive, send_with_path)

    def _remove_from(self, scope: Scope) -> None:
        """Changes the scope in place, because the log finds secrets by their position in its path."""
        rest = scope["path"].removeprefix(self._decoded)
        *first, raw_rest = scope["raw_path"].split(b"/", self._path.count("/") + 1)
        if unquote(b"/".join(first)) != self._decoded or rest.startswith(self._only_at_root):
            return
        if all(route.matches({**scope})[0] is Match.NONE for route in scope["app"].routes):
            scope["path"], scope["raw_path"] = rest, b"/" + raw_rest

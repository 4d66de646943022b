"""Serves one part of the gateway at the root of a host name: alone, or beside the other parts."""

from collections.abc import Mapping
from re import Pattern

from starlette.types import ASGIApp, Receive, Scope, Send


class HostRoots:
    """Puts a prefix before the path of requests to these hosts.

    `roots`: the prefix of each name, which ends with a slash.

    `except_path` stays as it is.
    """

    def __init__(self, app: ASGIApp, roots: Mapping[str, str], except_path: str) -> None:
        self._app = app
        self._roots = roots
        self._except_path = except_path

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        prefix = self._roots.get(host_name(scope)) if scope["type"] == "http" else None
        if prefix and scope["path"] != self._except_path:
            _put_before(prefix, scope)
        await self._app(scope, receive, send)


def host_name(scope: Scope) -> str:
    """Returns the name in `Host`, in lower case, and without a port or a last dot."""
    host: bytes = next((value for name, value in scope["headers"] if name == b"host"), b"")
    return host.decode("latin-1").partition(":")[0].lower().removesuffix(".")


class SharedRoot:
    """Puts `prefix` before the paths that match `shape`.

    A path stays as it is if a route of the application begins with the same segment.
    """

    def __init__(self, app: ASGIApp, prefix: str, shape: Pattern[str]) -> None:
        self._app = app
        self._prefix = prefix
        self._shape = shape
        self._taken: set[str] = set()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http" and self._shape.match(scope["path"]):
            self._taken = self._taken or {_first_segment(getattr(route, "path", "")) for route in scope["app"].routes}
            if _first_segment(scope["path"]) not in self._taken:
                _put_before(self._prefix, scope)
        await self._app(scope, receive, send)


def _first_segment(path: str) -> str:
    return path.removeprefix("/").partition("/")[0]


def _put_before(prefix: str, scope: Scope) -> None:
    scope["path"] = prefix + scope["path"].removeprefix("/")
    scope["raw_path"] = prefix.encode() + scope["raw_path"].removeprefix(b"/")

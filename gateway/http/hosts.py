"""Lets a host name serve one part of the gateway at its root, and nothing else."""

from collections.abc import Mapping

from starlette.types import ASGIApp, Receive, Scope, Send


class HostRoots:
    """Puts a prefix before the path of requests to these hosts. `roots`: the prefix of each name, which ends with a slash.

    `except_path` stays as it is."""

    def __init__(self, app: ASGIApp, roots: Mapping[str, str], except_path: str) -> None:
        self._app, self._roots, self._except_path = app, roots, except_path

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        prefix = self._roots.get(host_name(scope)) if scope["type"] == "http" else None
        if prefix and scope["path"] != self._except_path:
            scope["path"] = prefix + scope["path"].removeprefix("/")
            scope["raw_path"] = prefix.encode() + scope["raw_path"].removeprefix(b"/")
        await self._app(scope, receive, send)


def host_name(scope: Scope) -> str:
    """Returns the name in `Host`, in lower case, and without a port or a last dot."""
    host: bytes = next((value for name, value in scope["headers"] if name == b"host"), b"")
    return host.decode("latin-1").partition(":")[0].lower().removesuffix(".")

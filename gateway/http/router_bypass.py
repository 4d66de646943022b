"""Calls frequent, cheap routes directly, without FastAPI's router and dependency resolution."""

from collections.abc import Sequence

from fastapi import Request
from fastapi.routing import APIRoute
from starlette.types import ASGIApp, Receive, Scope, Send


class RouterBypass:
    """The innermost middleware.

    Each route's endpoint takes only the request, and returns a response.

    Errors go to the application's exception handlers, which must be asynchronous. Paths below `except_prefix` go the
    usual way.
    """

    def __init__(self, app: ASGIApp, routes: Sequence[APIRoute], except_prefix: str | tuple[str, ...] = ()) -> None:
        for route in routes:
            if route.dependant.dependencies:
                raise TypeError(f"{route.path} has dependencies, which the bypass would skip")
        self._app = app
        self._routes = routes
        self._except_prefix = except_prefix

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        for route in () if scope.get("path", "").startswith(self._except_prefix) else self._routes:
            if scope.get("method") in (route.methods or ()) and route.path_regex.match(scope["path"]):
                break
        else:
            await self._app(scope, receive, send)
            return
        scope["route"] = route
        request = Request(scope, receive, send)
        try:
            response = await route.endpoint(request)
        except Exception as error:
            handlers = request.app.exception_handlers
            handler = next((handlers[kind] for kind in type(error).__mro__ if kind in handlers), None)
            if handler is None:
                raise
            response = await handler(request, error)
        await response(scope, receive, send)

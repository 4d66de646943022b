"""Makes a gateway wait until its database is ready to use, which usually means migrated."""

import asyncio
from contextlib import suppress

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from common.errors import NotMigrated, Unavailable, WrongConfiguration
from common.observability.probes import PROBES
from common.usecases.guard_database import DatabaseGuard
from gateway.problems import problem_of

# Some routes work without the database, and the others wait for it themselves.
CHECK_SECONDS = 1.0


class AwaitDatabase:
    """Responds with 503 to everything but the probes, while the guard rejects the database.

    Until it is verified, each request asks the database. So none is refused after `/health/ready` has reported the
    migration.
    """

    def __init__(self, app: ASGIApp, guard: DatabaseGuard) -> None:
        self._app = app
        self._guard = guard

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if self._guard.is_verified or scope["type"] != "http" or scope["path"] in PROBES:
            await self._app(scope, receive, send)
        elif fault := await self._fault(CHECK_SECONDS) or await self._try(scope, receive, send):
            await problem_of(scope, fault)(scope, receive, send)

    async def _fault(self, seconds: float | None) -> Unavailable | None:
        """Returns the error to respond with if the guard rejects the database.

        Returns None if it is fine, or can't be checked.
        """
        try:
            with suppress(Unavailable, TimeoutError):
                async with asyncio.timeout(seconds):
                    await self._guard.check()
        except (NotMigrated, WrongConfiguration) as error:
            return Unavailable("database", error.detail)
        return None

    async def _try(self, scope: Scope, receive: Receive, send: Send) -> Unavailable | None:
        """Runs the route.

        If it fails because the database has come back without its tables, returns the guard's error instead.
        """
        has_begun = False

        async def sending(message: Message) -> None:
            nonlocal has_begun
            has_begun = True
            await send(message)

        try:
            await self._app(scope, receive, sending)
        except Exception:
            if has_begun or (fault := await self._fault(None)) is None:
                raise
            return fault
        return None

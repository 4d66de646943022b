"""Makes queued calls fail at once when the service is down.

An outage begins when one call uses up all its attempts or time, and no call has got a response meanwhile. Without this,
each call in the queue would go on to use up its own.
"""

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager

from image_processor_client.errors import Unreachable


class Outages:
    def __init__(self) -> None:
        self.responses = 0
        self._current: Unreachable | None = None

    def note_response(self) -> None:
        self.responses += 1
        self._current = None

    def note_failure(self, error: Unreachable, responses_before: int) -> None:
        """A request has reached its limit. It is an outage if nothing has responded since the request began."""
        if self.responses == responses_before:
            self._current = error

    @asynccontextmanager
    async def guard[T](self, turn: AbstractAsyncContextManager[T]) -> AsyncIterator[T]:
        """Takes a turn. Raises Unreachable if an outage was found during the wait for it."""
        earlier = self._current
        async with turn as value:
            outage = self._current
            if outage and outage is not earlier:
                raise Unreachable(str(outage)) from outage.__cause__
            yield value

"""Remember the names in callers' tokens.

A request only notes its name, and one task of the gateway writes them all.
"""

import asyncio
import time
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from common.domain.accounts.principal import Principal
from common.observability.telemetry import log
from common.ports import Ports

REWRITE_SECONDS = 24 * 60 * 60
RETRY_SECONDS = 60
# Lets the request's own writes go first, and bounds the writes for a person whose tokens have different names or
# accounts.
DELAY_SECONDS = 0.2
MAX_WAITING = 1000
MAX_WRITTEN = 50_000


@dataclass(frozen=True, slots=True)
class _Seen:
    """What a token says about its person."""

    name: str = field(repr=False)
    account: str


class NameRecorder:
    """A name that is dropped, by a full queue or a stop, is noted again with its person's next request."""

    def __init__(self, ports: Ports, clock: Callable[[], float] = time.monotonic, *, is_enabled: bool = True) -> None:
        self._ports = ports
        self._is_enabled = is_enabled
        self._clock = clock
        self._waiting: dict[str, _Seen] = {}
        self._written: OrderedDict[str, tuple[_Seen, float]] = OrderedDict()  # with when to write it again
        self._has_work = asyncio.Event()

    def note(self, caller: Principal) -> None:
        if caller.name is None or not self._is_enabled:
            return
        subject = caller.person or caller.subject
        seen = _Seen(caller.name, caller.subject)
        written, due_at = self._written.get(subject, (None, 0))
        is_due = seen != written or self._clock() >= due_at
        if subject in self._waiting or (is_due and len(self._waiting) < MAX_WAITING):
            self._waiting[subject] = seen
            self._has_work.set()

    @asynccontextmanager
    async def writing(self) -> AsyncIterator[None]:
        """Writes the noted names while the block runs."""
        task = asyncio.create_task(self._keep_writing())
        try:
            yield
        finally:
            task.cancel()
            await asyncio.wait([task])

    async def write_waiting(self) -> None:
        self._has_work.clear()
        for subject in list(self._waiting):
            seen = self._waiting.pop(subject)
            self._postpone(subject, seen, RETRY_SECONDS)
            try:
                if await self._ports.names.remember_name(subject, seen.name, seen.account):
                    self._postpone(subject, seen, REWRITE_SECONDS)
            # the task must go on, and a database's message may quote the name
            except Exception as error:  # noqa: BLE001
                log.warning("name not stored", error=type(error).__name__)

    async def _keep_writing(self) -> None:
        while await self._has_work.wait():
            await asyncio.sleep(DELAY_SECONDS)
            await self.write_waiting()

    def _postpone(self, subject: str, seen: _Seen, seconds: float) -> None:
        self._written[subject] = seen, self._clock() + seconds
        self._written.move_to_end(subject)
        if len(self._written) > MAX_WRITTEN:
            self._written.popitem(last=False)

"""Check whether the services that a program needs can do their work, for health probes.

All are asked at once, and the result comes within the time limit, even if one of them hangs. However many probes there
are, the services are asked at most once a second. So a result may be a second old.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial

from common.errors import Full, NotMigrated, Unavailable, WrongConfiguration
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.broker import JobSource
from common.usecases.guard_database import DatabaseGuard

# Uploads and reads need these. They go on without the others.
ESSENTIAL = ("database", "object_store")
FRESH_SECONDS = 1.0
READY_SECONDS = 3.0


@dataclass(frozen=True, slots=True)
class Readiness:
    """The result of checking a program's dependencies.

    `checks`: for each dependency "ok", or another word that `_word_for` returns.
    For `fitness`, the fault.
    """

    checks: dict[str, str]

    @property
    def status(self) -> str:
        """Returns "ok" if all dependencies respond, "degraded" if all essential ones do, else "unavailable"."""
        if any(self.checks.get(name, "ok") != "ok" for name in ESSENTIAL):
            return "unavailable"
        return "ok" if all(result == "ok" for result in self.checks.values()) else "degraded"

    @property
    def is_ready(self) -> bool:
        return self.status != "unavailable"


class Dependencies:
    """The services that a program needs.

    `judges_tokens`: it checks access tokens, as the gateway does. `consumes`: it receives jobs, as a worker does.
    `guard`: judges the database. `fault`: says why a worker is unfit.
    """

    def __init__(
        self,
        ports: Ports,
        *,
        judges_tokens: bool = False,
        consumes: bool = False,
        guard: DatabaseGuard | None = None,
        fault: Callable[[], str | None] | None = None,
    ) -> None:
        self._checks: dict[str, Callable[[], Awaitable[None]]] = {
            "database": guard.check if guard else lambda: ports.images.check(),
            "object_store": lambda: ports.blobs.check(),
            "queue": lambda: ports.queue.check(),
            "cache": lambda: ports.cache.check(),
        }
        if judges_tokens:
            self._checks["identity_provider"] = lambda: ports.tokens.check()
        if consumes:
            self._checks["consumer"] = partial(_check_receiving, ports.messages)
        self._asked_at = -math.inf
        self._fault = fault or ports.blobs.write_fault
        self._tasks: dict[str, asyncio.Task[str]] = {}
        self._last: dict[str, str] = {}

    async def readiness(self, time_limit_seconds: float) -> Readiness:
        """Asks all dependencies.

        Raises no error if one of them is unavailable.
        """
        tasks = self._start_checks(time_limit_seconds)
        await asyncio.wait(tasks.values(), timeout=time_limit_seconds)
        return Readiness(
            {name: task.result() if task.done() else "unavailable" for name, task in tasks.items()} | self._fitness()
        )

    async def latest_checks(self, wait_seconds: float) -> dict[str, str]:
        """Returns the checks of `readiness` within `wait_seconds`.

        One that hasn't ended keeps its last result, or is left out.
        """
        # A probe may share these checks, so they get its time limit.
        tasks = self._start_checks(READY_SECONDS)
        await asyncio.wait(tasks.values(), timeout=wait_seconds)
        return {name: self._last[name] for name in tasks if name in self._last} | self._fitness()

    def _start_checks(self, time_limit_seconds: float) -> dict[str, asyncio.Task[str]]:
        """Starts the checks that are due, and returns the latest task of each."""
        now = asyncio.get_running_loop().time()
        if now >= self._asked_at + FRESH_SECONDS:
            self._asked_at = now
            for name, check in self._checks.items():
                # A check may run on after its limit, because a thread can't be stopped. Don't start a second one
                # meanwhile.
                if name not in self._tasks or self._tasks[name].done():
                    self._tasks[name] = asyncio.create_task(self._run_check(name, check, time_limit_seconds))
        # A copy, because another request may begin the next checks meanwhile.
        return dict(self._tasks)

    def _fitness(self) -> dict[str, str]:
        fault = self._fault()
        return {"fitness": fault} if fault else {}

    async def _run_check(self, name: str, check: Callable[[], Awaitable[None]], time_limit_seconds: float) -> str:
        """Returns "ok", or what is wrong, and logs it if that has changed."""
        try:
            async with asyncio.timeout(time_limit_seconds):
                await check()
        except TimeoutError:
            word, reason = "unavailable", f"no response in {time_limit_seconds} s"
        # whatever is wrong with one dependency, the result names the others, too
        except Exception as error:  # noqa: BLE001
            word, reason = _word_for(error)
        else:
            word = "ok"
            reason = ""
        if word != self._last.get(name, "ok"):
            tell = log.info if word == "ok" else log.warning
            tell("dependency changed", dependency=name, state=word, reason=reason)
        self._last[name] = word
        return word


async def _check_receiving(jobs: JobSource) -> None:
    if not jobs.is_receiving:
        raise Unavailable("queue", "no messages are being received")


def _word_for(error: Exception) -> tuple[str, str]:
    """Returns a word that everybody may see, and the reason, which only the log shows."""
    match error:
        case Full():
            return "full", error.reason
        case Unavailable():
            return "unavailable", error.reason
        case NotMigrated():
            return "not migrated", error.detail
        case WrongConfiguration():
            return "misconfigured", error.detail
        case _:
            return "failing", repr(error)

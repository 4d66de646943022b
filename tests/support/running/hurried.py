"""Real programs whose loops skip their pauses on request, so that hours of their work take seconds."""

import asyncio
import gc
import json
import signal
import sys
import time
from collections import Counter
from datetime import timedelta
from importlib import import_module
from weakref import WeakKeyDictionary

from tests.support.polling import wait_until
from tests.support.running.census import census
from tests.support.running.forked import ForkedProcess, run_program

STEP_SECONDS = 0.05
# A shorter sleep is part of some work, and no loop's pause.
MIN_PAUSE_SECONDS = 0.5
# Intervals that are no sleep. Sleeps are found as they happen, so a new loop needs no entry here.
INTERVALS = {
    "common.adapters.api_keys.FRESH_SECONDS": 0,
    "common.adapters.api_keys.MIN_READ_INTERVAL_SECONDS": 0,
    "common.adapters.memory.CACHED_SECONDS": 0,
    "common.adapters.redis.notifier.PING_SECONDS": STEP_SECONDS,
    "common.adapters.redis.render_queue.CHECK_SECONDS": STEP_SECONDS,
    "common.adapters.sql.accounts.quotas.CACHED_SECONDS": 0,
    "common.usecases.check_dependencies.FRESH_SECONDS": 0,
    "gateway.overview.read_overview.CACHE_SECONDS": 0,
    "worker.upkeep.do_chores.EXPIRE_EVERY": timedelta(0),
}
PACKAGES = ("cli.", "common.", "gateway.", "worker.")
# It sleeps only while jobs wait, so an idle program would never use up its skips.
ON_DEMAND = "worker.jobs.dispatch_due"


class _Loops:
    """The tasks that have paused in the product's code, and how many pauses each still skips."""

    def __init__(self):
        self._skips = WeakKeyDictionary()
        self._sleep = asyncio.sleep
        asyncio.sleep = self.sleep
        for name, module in list(sys.modules.items()):
            if name.startswith(PACKAGES) and hasattr(module, "sleep_or_stop"):
                module.sleep_or_stop = self._pause
        for path, value in INTERVALS.items():
            module, _, name = path.rpartition(".")
            assert hasattr(import_module(module), name), path
            setattr(import_module(module), name, value)

    def sleep(self, seconds, result=None):
        caller = sys._getframe(1).f_globals["__name__"]
        if seconds < MIN_PAUSE_SECONDS or caller == ON_DEMAND or not caller.startswith(PACKAGES):
            return self._sleep(seconds, result)
        return self._pause(asyncio.Event(), seconds)

    async def _pause(self, stop, seconds):
        task = asyncio.current_task()
        end = time.monotonic() + seconds
        await self._sleep(0)
        while not (self._skips.setdefault(task, 0) or stop.is_set()) and time.monotonic() < end:
            await self._sleep(STEP_SECONDS)
        if self._skips[task]:
            self._skips[task] -= 1
            self._skipped_at = time.monotonic()

    def skip(self, pauses):
        self._skipped_at = time.monotonic()
        self._skips.update(dict.fromkeys(self._skips, pauses))
        return len(self._skips)

    def hurrying(self):
        """A task that has paused only once, as before a reconnection, never uses up its skips."""
        return time.monotonic() < self._skipped_at + 15 and any(
            skips and not task.done() for task, skips in self._skips.items()
        )


def _run_hurried(arguments, environment, log):
    loops = _Loops()

    def count():
        gc.unfreeze()  # a module's own containers can grow too
        held = census()
        gc.freeze()
        return held

    def respond():
        name, *values = json.loads(log.with_suffix(".request").read_text())
        result = {"census": count, "skip": loops.skip, "hurrying": loops.hurrying}[name](*values)
        log.with_suffix(".request").write_text(json.dumps(result))
        log.with_suffix(".request").rename(log.with_suffix(".response"))

    signal.signal(signal.SIGUSR1, lambda *_: asyncio.get_running_loop().call_soon_threadsafe(respond))
    run_program(arguments, environment, log)


class HurriedProcess(ForkedProcess):
    run = staticmethod(_run_hurried)

    def census(self):
        wait_until(lambda: not self._ask("hurrying"), "the loops to end their rounds", 180)
        return Counter(self._ask("census"))

    def skip(self, pauses):
        """Lets each loop skip that many pauses, and returns the number of loops."""
        return self._ask("skip", pauses)

    def _ask(self, *request):
        (response := self.log.with_suffix(".response")).unlink(missing_ok=True)
        self.log.with_suffix(".request").write_text(json.dumps(request))
        self.send(signal.SIGUSR1)
        wait_until(response.exists, f"the program's response; its log: {self.log}", 60)
        return json.loads(response.read_text())

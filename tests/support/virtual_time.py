"""Runs a test by a clock that only timers advance, so its times are the same on a busy machine."""

import asyncio
from functools import wraps

from tests.support.clock import SkippingLoop


class VirtualLoop(SkippingLoop):
    """Computing takes no time.

    Work for a thread is done at once, so that no timeout overtakes it.
    """

    def time(self):
        return self._skipping.skipped

    def run_in_executor(self, executor, function, *arguments):
        done = self.create_future()
        try:
            done.set_result(function(*arguments))
        except Exception as error:  # noqa: BLE001 - the future passes it on
            done.set_exception(error)
        return done


def run(coroutine):
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(coroutine)


def in_virtual_time(test):
    """Decorates an async test."""

    @wraps(test)
    def running(*arguments, **fixtures):
        run(test(*arguments, **fixtures))

    return running


def now():
    return asyncio.get_running_loop().time()

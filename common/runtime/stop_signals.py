"""Makes SIGTERM and SIGINT end a program at any moment of its start.

A container's first process gets only the signals that it handles, so this module is imported before any library.
A program that hasn't taken any work loses nothing by a sudden end. So a signal gives it one second to clean up, and
then a watchdog ends it. After `mark_working`, the program takes the time that its work needs.
"""

import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)
CLEANUP_SECONDS = 1.0


class Watchdog:
    """Ends the process soon after a signal.

    It has a thread, because Python runs no handler during a long call into C.
    """

    def __init__(self, *, is_server: bool) -> None:
        self._is_server = is_server
        self._is_working = False
        self._reading, self._writing = os.pipe()
        os.set_blocking(self._writing, False)
        signal.set_wakeup_fd(self._writing, warn_on_full_buffer=False)
        threading.Thread(target=self._watch, name="stop-watchdog", daemon=True).start()

    def exit_now(self, number: int) -> None:
        """A stop is a server's normal end.

        Any other command has left its task unfinished.
        """
        os._exit(0 if self._is_server else 128 + number)

    def notify(self, number: int) -> None:
        os.write(self._writing, bytes([number]))

    def mark_working(self) -> None:
        self._is_working = True

    def _watch(self) -> None:
        while True:
            [number] = os.read(self._reading, 1)
            if number in STOP_SIGNALS and not self._is_working:
                time.sleep(CLEANUP_SECONDS)
                self.exit_now(number)


# Like signal handlers, it belongs to the whole process.
_watchdog: Watchdog | None = None


def start_watchdog(*, is_server: bool) -> Watchdog:
    global _watchdog
    _watchdog = Watchdog(is_server=is_server)
    return _watchdog


def notify_watchdog(number: int) -> None:
    """Passes a signal on.

    While uvloop runs, the watchdog doesn't see signals by itself.
    """
    if _watchdog:
        _watchdog.notify(number)


def mark_working() -> None:
    """Says that the program takes work from now on, and finishes it after a signal.

    A worker calls this when it gets a job, render or delivery. Until then, it may still be waiting for a service.
    """
    if _watchdog:
        _watchdog.mark_working()


@contextmanager
def handling_stop(handle: Callable[[int], object]) -> Iterator[None]:
    """Calls `handle` with the number of each SIGTERM or SIGINT during the block."""
    before = {each: signal.signal(each, lambda number, _: handle(number)) for each in STOP_SIGNALS}
    try:
        yield
    finally:
        for each, handler in before.items():
            signal.signal(each, handler)


@contextmanager
def interrupting_on_sigterm() -> Iterator[None]:
    """Makes SIGTERM act like Ctrl-C, which lets a command cancel its running statement.

    The exit code still names SIGTERM.
    """
    is_terminated = False

    def interrupt(*_: object) -> None:
        nonlocal is_terminated
        is_terminated = True
        if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:  # as in a script's background job
            raise KeyboardInterrupt
        signal.raise_signal(signal.SIGINT)

    signal.signal(signal.SIGTERM, interrupt)
    try:
        yield
    except KeyboardInterrupt:
        raise SystemExit(128 + (signal.SIGTERM if is_terminated else signal.SIGINT)) from None
    except SystemExit as ending:
        if is_terminated and ending.code:
            ending.code = 128 + signal.SIGTERM
        raise

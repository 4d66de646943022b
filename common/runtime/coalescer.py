"""Lets concurrent requests for the same key share one task."""

import asyncio
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, Protocol


class TaskQueue(Protocol):
    """A queue in which a shared task may wait before its work begins."""

    def is_waiting(self, task: object) -> bool: ...

    def renew(self, task: object) -> None:
        """Treats a waiting task as if it had just arrived, where that helps it."""

    def note_departure(self, task: object) -> None:
        """Learns that nobody waits for the task any more, which may be a sign of overload."""


class Coalescer[Key, Value]:
    """Runs `work(key)` once for all callers that overlap.

    They get the same result or error, and the next caller starts a new task.

    `cancel_abandoned`: cancel a task when its last caller leaves. Otherwise it runs to its end, unless it still waits
    in one of the `queues`. There, it has the place of its latest caller.
    """

    def __init__(
        self,
        work: Callable[[Key], Coroutine[Any, Any, Value]],
        *,
        cancel_abandoned: bool = False,
        queues: Sequence[TaskQueue] = (),
    ) -> None:
        self._work = work
        self._cancel_abandoned = cancel_abandoned
        self._queues = queues
        self._tasks: dict[Key, asyncio.Task[Value]] = {}
        self._callers: Counter[asyncio.Task[Value]] = Counter()

    @property
    def tasks(self) -> list[asyncio.Task[Value]]:
        """The tasks that are running."""
        return list(self._tasks.values())

    async def run(self, key: Key) -> Value:
        """Returns the shared task's result.

        Cancelling one caller doesn't affect the others.
        """
        with self.join(key) as task:
            await asyncio.wait([task])
            return task.result()

    @contextmanager
    def join(self, key: Key) -> Iterator[asyncio.Task[Value]]:
        """Yields the shared task, for callers that also wait for something else.

        Pass it to `asyncio.wait`. A plain `await` would cancel it for everybody when one caller is cancelled.
        """
        task = self._tasks.get(key)
        if task is None or task.done():
            task = self._tasks[key] = asyncio.create_task(self._work(key))
            task.add_done_callback(partial(self._remove, key))
        else:
            for queue in self._queues:
                queue.renew(task)
        self._callers[task] += 1
        try:
            yield task
        finally:
            self._callers[task] -= 1
            if not self._callers[task]:
                del self._callers[task]
                if not task.done():
                    self._abandon(key, task)

    def _abandon(self, key: Key, task: asyncio.Task[Value]) -> None:
        if self._cancel_abandoned or any(queue.is_waiting(task) for queue in self._queues):
            self._remove(key, task)
            task.cancel()
        else:
            for queue in self._queues:
                queue.note_departure(task)

    def _remove(self, key: Key, task: asyncio.Task[Value]) -> None:
        if self._tasks.get(key) is task:
            del self._tasks[key]
        if task.done() and not task.cancelled():
            # asyncio would log an error that no caller stayed for; the next caller will cause it again
            task.exception()

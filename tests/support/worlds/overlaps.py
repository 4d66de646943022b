"""Counts how many calls run at the same time."""

import asyncio


class Overlaps:
    """Wraps an async function, and lets other tasks run before each call, as a distant service does."""

    def __init__(self, call):
        self._call = call
        self.calls = self.running = self.peak = 0

    async def __call__(self, *arguments, **options):
        self.calls += 1
        self.running += 1
        self.peak = max(self.peak, self.running)
        try:
            await let_others_run()
            return await self._call(*arguments, **options)
        finally:
            self.running -= 1


async def let_others_run():
    for _ in range(100):
        await asyncio.sleep(0)

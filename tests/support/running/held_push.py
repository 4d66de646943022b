"""`image-processor push` that can't end too early.

It sends the picture last.jpg only once its working folder has a file `go`.
"""

import asyncio
import os
from contextlib import contextmanager

from image_processor_client import AsyncClient
from tests.support.running.forked import ForkedProcess, run_program

LAST = "last.jpg"
GO = "go"
_upload = AsyncClient.upload


@contextmanager
def held_push(folder, *arguments, environment=None):
    """Yields the process, which works in that folder and has its log there."""
    process = _HeldProcess(["push", *arguments], environment or {}, folder / "log")
    try:
        yield process
    finally:
        process.kill()


async def _upload_when_allowed(client, picture, **options):
    # another process writes it
    while picture.name == LAST and not await asyncio.to_thread(os.path.exists, GO):  # noqa: ASYNC110
        await asyncio.sleep(0.05)
    return await _upload(client, picture, **options)


def _run_held(arguments, environment, log):
    AsyncClient.upload = _upload_when_allowed
    run_program(arguments, environment, log)


class _HeldProcess(ForkedProcess):
    run = staticmethod(_run_held)

"""`image-processor push` that can't end too early.

It sends the picture last.jpg only once its working folder has a file `go`.
"""

import asyncio
import os
import sys
from contextlib import contextmanager

from cli import start
from image_processor_client import AsyncClient
from tests.support.stack import Process

LAST = "last.jpg"
GO = "go"
_upload = AsyncClient.upload


@contextmanager
def held_push(folder, *arguments, environment=None):
    """Yields the process, which works in that folder and has its log there."""
    # -P keeps this folder out of the import path, as it has a module named gateway.
    process = Process(["push", *arguments], environment or {}, folder / "log", (sys.executable, "-P", __file__))
    try:
        yield process
    finally:
        process.kill()


async def _upload_when_allowed(client, picture, **options):
    # another process writes it
    while picture.name == LAST and not await asyncio.to_thread(os.path.exists, GO):  # noqa: ASYNC110
        await asyncio.sleep(0.05)
    return await _upload(client, picture, **options)


if __name__ == "__main__":
    AsyncClient.upload = _upload_when_allowed
    start()

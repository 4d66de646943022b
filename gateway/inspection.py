"""Checks an upload's header: its format and size, before the upload is accepted."""

import asyncio
import mmap
import time
from pathlib import Path

from common.errors import UnsupportedMedia
from common.formats import Limits
from common.formats.header import Header
from common.formats.reading import read_header

# After a file whose inspection took more CPU time than this, its caller pauses for so many times as long.
QUICK_SECONDS = 0.005
PAUSE_FACTOR = 4


def inspect(path: Path, limits: Limits) -> Header:
    """Returns what the picture is. Raises UnsupportedMedia or TooLarge. Blocks, so call it in a thread."""
    with path.open("rb") as file:
        if not path.stat().st_size:
            raise UnsupportedMedia("The file is empty. Send the whole picture.")
        with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
            return read_header(content, limits)


async def inspect_in_thread(path: Path, limits: Limits) -> Header:
    """Does what `inspect` does, and pauses if that took long. While a thread runs Python code, other requests wait for it."""
    seconds = 0.0

    def timed() -> Header:
        nonlocal seconds
        began = time.thread_time()
        try:
            return inspect(path, limits)
        finally:
            seconds = time.thread_time() - began

    try:
        return await asyncio.to_thread(timed)
    finally:
        if seconds > QUICK_SECONDS:
            await asyncio.sleep(PAUSE_FACTOR * seconds)

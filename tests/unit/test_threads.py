import asyncio
import threading
from contextlib import AsyncExitStack
from io import BytesIO
from pathlib import Path
from unittest.mock import Mock

import pytest

from common.adapters.files import FileBlobStore
from common.adapters.threads import run_to_end
from common.ports import Bucket


async def test_a_cancelled_caller_waits_for_the_end_of_its_thread() -> None:
    begun, may_end, ended = threading.Event(), threading.Event(), threading.Event()

    def work() -> None:
        begun.set()
        may_end.wait(10)
        ended.set()

    caller = asyncio.create_task(run_to_end(None, work))
    await asyncio.to_thread(begun.wait, 10)
    caller.cancel()
    done, _ = await asyncio.wait([caller], timeout=0.05)
    assert not done

    may_end.set()
    with pytest.raises(asyncio.CancelledError):
        await caller
    assert ended.is_set()


async def test_a_cancelled_caller_is_cancelled_whatever_its_thread_raises() -> None:
    begun, may_end = threading.Event(), threading.Event()

    def fail() -> None:
        begun.set()
        may_end.wait(10)
        raise OSError("too late to matter")

    caller = asyncio.create_task(run_to_end(None, fail))
    await asyncio.to_thread(begun.wait, 10)
    caller.cancel()
    may_end.set()

    with pytest.raises(asyncio.CancelledError):
        await caller


async def test_a_download_takes_few_calls_and_stalled_ones_little_memory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    store, content = FileBlobStore(tmp_path), bytes(range(251)) * 12_000
    *stalled, whole = files = [Mock(wraps=BytesIO(content)) for _ in range(101)]
    monkeypatch.setattr(store, "_opened", Mock(side_effect=[(file, len(content)) for file in files]))

    async with AsyncExitStack() as downloads:
        for _ in stalled:
            blob = await downloads.enter_async_context(store.open(Bucket.RAW, "a"))
            await anext(blob.chunks)
            await anext(blob.chunks)
        assert sum(file.tell() for file in stalled) < 30 << 20

    async with store.open(Bucket.RAW, "a") as blob:
        assert b"".join([chunk async for chunk in blob.chunks]) == content
    assert whole.read.call_count < 10

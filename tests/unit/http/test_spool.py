"""Small files stay in memory, within one budget.

Others go to temporary files.
"""

import asyncio
import hashlib
import tempfile
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import Mock

import pytest

from common.domain.accounts.payer import Payer
from common.errors import TooLarge
from common.ports.blob_store import IN_MEMORY_BYTES
from gateway.http.spool import BudgetedSpool, MemoryBudget
from gateway.limits import FILES_IN_MEMORY_BYTES
from gateway.uploads.accept_upload import receive_file
from tests.support.api.gateway import ALICE, PICTURE, running


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    yield tmp_path
    assert list(tmp_path.iterdir()) == []


async def received(spool, content, chunk_bytes=65536):
    async def chunks():
        for start in range(0, len(content), chunk_bytes):
            await asyncio.sleep(0)
            yield content[start : start + chunk_bytes]

    file = await receive_file(spool, chunks(), None, len(content))
    assert (file.content.read_bytes() if isinstance(file.content, Path) else file.content) == content
    assert (file.size_bytes, file.sha256) == (len(content), hashlib.sha256(content).hexdigest())
    return file


@pytest.mark.parametrize(("size", "in_memory"), [(IN_MEMORY_BYTES, True), (IN_MEMORY_BYTES + 1, False)])
async def test_only_small_files_stay_in_memory(size, in_memory):
    budget = MemoryBudget(FILES_IN_MEMORY_BYTES)
    with BudgetedSpool(budget) as spool:
        file = await received(spool, bytes(size))

        assert isinstance(file.content, bytes) == in_memory
        assert FILES_IN_MEMORY_BYTES - budget.free_bytes == (size if in_memory else 0)


async def test_files_beyond_the_budget_go_to_the_disk():
    budget = MemoryBudget(10_000)
    with ExitStack() as stack:
        spools = [stack.enter_context(BudgetedSpool(budget)) for _ in range(200)]

        files = await asyncio.gather(*(received(spool, bytes([n]) * 1000, 600) for n, spool in enumerate(spools)))

        in_memory = sum(file.size_bytes for file in files if isinstance(file.content, bytes))
        assert 0 < in_memory <= 10_000
        assert budget.free_bytes == 10_000 - in_memory
    assert budget.free_bytes == 10_000
    assert not any(file.content for file in files)


async def test_a_chunk_beyond_the_limit_is_refused_before_it_is_written():
    async def chunks():
        yield b"1234"
        yield b"5"

    async with running() as world:
        with world.app.state.gateway.limits.spool(Payer("alice"), None) as spool:
            with pytest.raises(TooLarge):
                await receive_file(spool, chunks(), None, 4)
            assert spool.size_bytes == 4


async def test_a_file_announced_as_large_takes_no_budget():
    budget = MemoryBudget(1000)
    with BudgetedSpool(budget, expected_bytes=IN_MEMORY_BYTES + 1) as spool:
        spool.write(b"pixels")
        await spool.drain()

        assert budget.free_bytes == 1000


@pytest.mark.parametrize("memory", [0, 1000])
async def test_a_cleared_spool_takes_another_file(memory):
    with BudgetedSpool(MemoryBudget(memory)) as spool:
        await received(spool, b"the first, longer file")
        spool.clear()

        assert (await received(spool, b"second")).size_bytes == 6


@pytest.mark.parametrize(("content", "status"), [(PICTURE, 202), (b"no picture", 415)], ids=["accepted", "refused"])
async def test_an_upload_returns_its_memory(content, status):
    async with running() as world:
        assert (await world.upload(content)).status_code == status

        assert world.app.state.gateway.limits.memory.free_bytes == FILES_IN_MEMORY_BYTES


async def test_small_uploads_need_no_disk_and_no_thread(monkeypatch):
    files = {"image": ("a.jpg", PICTURE + bytes(3 << 20))}
    async with running() as world:
        ticket = (await world.http.post("/api/v1/tickets", headers=ALICE)).json()["url"]
        announced = {"size_bytes": len(PICTURE), "sha256": hashlib.sha256(PICTURE).hexdigest()}
        direct = (await world.http.post("/api/v1/uploads", headers=ALICE, json=announced)).json()
        monkeypatch.setattr(tempfile, "tempdir", "/nonexistent")
        monkeypatch.setattr(asyncio, "to_thread", Mock(side_effect=AssertionError))

        responses = [
            await world.http.post("/upload", headers=ALICE, files=files),
            await world.http.post(ticket, files=files),
            await world.http.put(direct["upload"]["url"], content=PICTURE),
            await world.http.post(direct["links"]["complete"], headers=ALICE),
        ]

    assert [response.status_code for response in responses] == [202, 202, 200, 202]

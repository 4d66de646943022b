"""The chaos audit allows an old status and an undone deletion only as far as the manual does."""

import asyncio
from contextlib import closing, nullcontext
from datetime import UTC, datetime
from types import SimpleNamespace

import httpx
import pytest

from tests.support.chaos.ledger import Ledger, Row, judge
from tests.support.chaos.load import Load
from tests.support.chaos.samples import CORRUPT, CORRUPT_IMAGE, Sample

SAMPLE = Sample(name="cut", kind=CORRUPT, content=b"", codes=CORRUPT_IMAGE)
ROW = Row(
    image_id="one",
    filename="1.jpg",
    status="failed",
    failure_code=min(CORRUPT_IMAGE),
    result_key=None,
    result_sha256=None,
    result_size=None,
    attempts=1,
    deleted=False,
    is_settled=True,
    created_at=datetime.now(UTC),
    updated_at=datetime.now(UTC),
)
SEEN = "seen as failed after it was deleted"
STILL_THERE = "answered 404, and its row is there"


def status(code, version=2):
    return httpx.Response(code, headers={"ETag": f'W/"{version}"'}, json={"status": "failed"})


class Client:
    """The clients of one image.

    The test chooses their responses and the time.
    """

    def __init__(self, ledger):
        self.now = 0
        self.ledger = ledger
        self.entry = ledger.accept(ROW.image_id, ROW.filename, SAMPLE)
        self.responses = []
        self.cached_until = {}
        self.http = httpx.AsyncClient(transport=httpx.MockTransport(self.respond))
        self.load = Load(["http://localhost:1", "http://localhost:2"], ledger, self.http)

    def respond(self, request):
        if self.responses:
            return self.responses.pop(0)
        return status(200 if self.now <= self.cached_until.get(request.url.port, -1) else 404)

    async def sleep(self, seconds):
        self.now += seconds

    async def read(self, code, *, at=0, version=2):
        self.now = at
        self.responses.append(status(code, version))
        await self.load.read(self.entry)

    async def fetch(self, code):
        self.responses.append(httpx.Response(code))
        await self.load.fetch(self.entry)

    async def delete(self, *codes):
        self.responses.extend(map(httpx.Response, codes))
        await self.load.delete_later(self.entry, 0)

    def wrong(self, *, has_row):
        return judge([self.entry], {ROW.image_id: ROW} if has_row else {}).wrong.get(ROW.image_id, [])


@pytest.fixture
async def client(tmp_path, monkeypatch):
    with closing(Ledger(tmp_path / "accepted.jsonl")) as ledger:
        client = Client(ledger)
        monkeypatch.setattr("tests.support.chaos.ledger.time", SimpleNamespace(monotonic=lambda: client.now))
        monkeypatch.setattr(
            "tests.support.chaos.load.asyncio", SimpleNamespace(sleep=client.sleep, gather=asyncio.gather)
        )
        async with client.http:
            yield client


async def test_deleted_image_may_be_seen_for_five_seconds(client):
    await client.delete(200)
    await client.read(404, at=4)
    await client.read(200, at=5)
    assert client.wrong(has_row=False) == []
    await client.read(200, at=5.01)
    assert client.wrong(has_row=False) == [SEEN]


@pytest.mark.parametrize(("cached_until", "wrong"), [({1: 6}, [SEEN]), ({2: 6}, [SEEN]), ({1: 5, 2: 5}, [])])
async def test_each_gateway_is_asked_once_its_cache_must_know_of_a_deletion(client, cached_until, wrong):
    client.cached_until = cached_until
    await client.delete(200)
    assert client.wrong(has_row=False) == wrong


async def test_read_after_a_deletion_is_repeated_until_a_gateway_responds(client):
    client.cached_until = {1: 60, 2: 60}
    await client.delete(200, 503, 503)
    assert SEEN in client.wrong(has_row=False)


async def test_older_version_may_be_seen_for_five_seconds(client):
    await client.read(200, version=2)
    await client.read(200, version=1, at=5)
    assert client.wrong(has_row=True) == []
    await client.read(200, version=1, at=5.01)
    assert len(client.wrong(has_row=True)) == 1


@pytest.mark.parametrize(
    ("failover", "wrong"),
    [("before", [SEEN, STILL_THERE]), ("during", []), ("after", []), ("never", [SEEN, STILL_THERE])],
)
async def test_only_a_failover_may_undo_an_unconfirmed_deletion(client, failover, wrong):
    client.entry.delete_sent = True
    for when, code, at in ("before", 200, 0), ("during", 404, 10), ("after", 200, 60):
        with client.ledger.failovers.one() if failover == when else nullcontext():
            await client.read(code, at=at)
    assert client.wrong(has_row=True) == wrong


@pytest.mark.parametrize("code", [200, 404])
async def test_confirmed_deletion_must_not_be_undone(client, code):
    with client.ledger.failovers.one():
        await client.delete(code)
        await client.read(200, at=1)
    assert client.wrong(has_row=True) == [STILL_THERE]


async def test_deletion_is_repeated_although_a_reader_saw_it(client):
    client.entry.delete_sent = True
    await client.read(404)
    await client.delete(200)
    assert not client.responses


async def test_image_must_be_found_again_after_an_undone_deletion(client):
    client.entry.delete_sent = True
    await client.fetch(404)
    assert client.wrong(has_row=True) == [STILL_THERE]
    with client.ledger.failovers.one():
        await client.fetch(409)
    assert client.wrong(has_row=True) == []

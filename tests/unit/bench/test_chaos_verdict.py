"""The chaos audit allows an old status and an undone deletion only as far as the manual does."""

from contextlib import closing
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
SEEN, STILL_THERE = "seen as failed after it was deleted", "answered 404, and its row is there"


class Client:
    """The clients of one image. The test chooses their responses and the time."""

    def __init__(self, ledger):
        self.now = 0
        self.entry = ledger.accept(ROW.image_id, ROW.filename, SAMPLE)
        self.responses = []
        self.http = httpx.AsyncClient(transport=httpx.MockTransport(lambda _: self.responses.pop(0)))
        self.load = Load(["http://localhost"], ledger, self.http)

    async def read(self, code, *, at=0, version=2):
        self.now = at
        self.responses.append(httpx.Response(code, headers={"ETag": f'W/"{version}"'}, json={"status": "failed"}))
        await self.load.read(self.entry)

    async def fetch(self, code):
        self.responses.append(httpx.Response(code))
        await self.load.fetch(self.entry)

    async def delete(self, code):
        self.responses.append(httpx.Response(code))
        await self.load.delete_later(self.entry, 0)

    def wrong(self, *, has_row):
        return judge([self.entry], {ROW.image_id: ROW} if has_row else {}).wrong.get(ROW.image_id, [])


@pytest.fixture
def has_replicas():
    return True


@pytest.fixture
async def client(tmp_path, monkeypatch, has_replicas):
    with closing(Ledger(tmp_path / "accepted.jsonl", has_replicas=has_replicas)) as ledger:
        client = Client(ledger)
        monkeypatch.setattr("tests.support.chaos.ledger.time", SimpleNamespace(monotonic=lambda: client.now))
        async with client.http:
            yield client


async def test_deleted_image_may_be_seen_for_five_seconds(client):
    await client.delete(200)
    await client.read(404, at=4)
    await client.read(200, at=5)
    assert client.wrong(has_row=False) == []
    await client.read(200, at=5.01)
    assert client.wrong(has_row=False) == [SEEN]


async def test_older_version_may_be_seen_for_five_seconds(client):
    await client.read(200, version=2)
    await client.read(200, version=1, at=5)
    assert client.wrong(has_row=True) == []
    await client.read(200, version=1, at=5.01)
    assert len(client.wrong(has_row=True)) == 1


@pytest.mark.parametrize(("has_replicas", "wrong"), [(True, []), (False, [SEEN, STILL_THERE])])
async def test_only_a_failover_may_undo_an_unconfirmed_deletion(client, wrong):
    client.entry.delete_sent = True
    await client.read(404)
    await client.read(200, at=60)
    assert client.wrong(has_row=True) == wrong


@pytest.mark.parametrize("code", [200, 404])
async def test_confirmed_deletion_must_not_be_undone(client, code):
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
    await client.fetch(409)
    assert client.wrong(has_row=True) == []

"""Many originals as one ZIP."""

import asyncio
import io
import random
import struct
import zipfile
import zlib
from contextlib import asynccontextmanager
from datetime import UTC, datetime

import pytest
from structlog.testing import capture_logs

from common.domain.accounts.api_key import ApiKey, hash_of
from common.domain.accounts.principal import Role
from common.domain.ids import uuid7
from common.ports.blob_store import Bucket
from gateway.http import zip_stream
from gateway.http.zip_stream import ZipEntry, zip_chunks, zip_size
from gateway.images.fetch_content import PART_BYTES
from tests.support.api.archives import ARCHIVES, ask, files_in, url_of
from tests.support.api.gateway import ADMIN, ALICE, BOB, PICTURE, slug, unavailable
from tests.support.rows.stored_rows import set_image_columns
from tests.support.worlds.overlaps import Overlaps, let_others_run


async def test_a_folder_downloads_without_a_token_and_its_secret_is_not_logged(world):
    first = await world.uploaded(name="Poster", key="shop/Käfer/1.jpg")
    await world.uploaded(name="poster.png", key="shop/Käfer/2.jpg", content=PICTURE + b"2")
    await world.uploaded(name="ü.jpg", key="shop/Käfer/red/3.jpg")
    await world.uploaded(key="shop/other.jpg")

    with capture_logs() as logs:
        issued = (await ask(world, key_prefix="shop/Käfer/")).json()
        response = await world.http.get(issued["url"])

    assert files_in(response.content) == {"Poster.jpg": PICTURE, "poster (2).jpg": PICTURE + b"2", "red/ü.jpg": PICTURE}
    assert (issued["count"], issued["size_bytes"]) == (3, len(response.content))
    assert response.headers["Content-Length"] == str(len(response.content))
    assert response.headers["Content-Disposition"].endswith("''K%C3%A4fer.zip")
    assert (response.headers["Cache-Control"], response.headers["X-Accel-Buffering"]) == ("no-store", "no")
    entry = zipfile.ZipFile(io.BytesIO(response.content)).infolist()[0]
    assert entry.date_time[:5] == world.images.rows[first].job.created_at.timetuple()[:5]
    assert [each["path"] for each in logs if each["event"] == "request"] == [ARCHIVES, f"{ARCHIVES}/..."]


async def test_a_selection_has_each_image_once_below_their_common_folder(world):
    ids = [str(await world.uploaded(key=key)) for key in ("a/b/1", "a/c/2", "a/3")]
    for who in (ALICE, ADMIN):
        response = await world.http.get(await url_of(world, who, ids=[ids[0], ids[1], ids[0]]))
        assert list(files_in(response.content)) == ["b/cat.jpg", "c/cat.jpg"]


async def test_a_download_reads_no_renditions_and_leaves_the_cache_alone(world):
    url = await url_of(world, ids=[str(await world.uploaded())])
    calls = []

    async def count(*arguments):
        calls.append(arguments)

    world.ports.cache.get = world.ports.cache.put = world.ports.images.get = count

    response = await world.http.get(url)

    assert (calls, response.status_code) == ([], 200)
    assert files_in(response.content) == {"cat.jpg": PICTURE}


async def test_the_filters_are_those_of_a_list(world):
    trashed = await world.uploaded(name="red.jpg", key="a/1")
    await world.http.patch(f"/api/v1/images/{trashed}", headers=ALICE, json={"trashed": True})
    await world.uploaded(name="blue.jpg", key="b/2")
    await world.uploaded(name="green.jpg")

    for filters, names in (
        ({"earlier": False}, ["b/blue.jpg", "green.jpg"]),
        ({"q": "GRE"}, ["green.jpg"]),
        ({"trashed": True}, ["a/red.jpg"]),
    ):
        assert list(files_in((await world.http.get(await url_of(world, **filters))).content)) == names


async def test_another_users_image_looks_nonexistent(world):
    for image_id in (str(await world.uploaded()), str(uuid7())):
        response = await ask(world, BOB, ids=[image_id])
        assert slug(response) == (404, "not-found")
        assert response.json()["detail"].startswith(f"There is no image with the id {image_id}")
    assert slug(await ask(world, BOB, owner="alice")) == (403, "forbidden")
    assert slug(await ask(world, BOB)) == (404, "not-found")


@pytest.mark.parametrize(
    "body", [{"ids": []}, {"ids": None}, {"ids": [str(uuid7())], "name": "a"}, {"folder": "a"}, {"tag": [""]}]
)
async def test_an_unclear_selection_is_refused(world, body):
    assert slug(await ask(world, **body)) == (422, "validation")


async def test_the_count_is_limited(world, monkeypatch):
    assert slug(await ask(world, ids=[str(uuid7())] * 10_001)) == (422, "validation")
    monkeypatch.setattr("gateway.archives.collect_files.MAX_IMAGES", 2)
    monkeypatch.setattr("gateway.archives.collect_files.BATCH", 1)
    for _ in range(2):
        await world.uploaded()
    assert (await ask(world)).json()["count"] == 2
    await world.uploaded()
    assert slug(await ask(world)) == (413, "too-large")


async def test_one_account_cannot_fill_the_handover(world, monkeypatch):
    monkeypatch.setattr("gateway.archives.create_archive.ACCOUNT_BYTES", 32 * 1024)
    await world.uploaded()
    assert [(await ask(world, who)).status_code for who in (ALICE, ALICE, ALICE, ADMIN)] == [201, 201, 429, 201]


async def guest_key(world, secret):
    key = ApiKey(
        name="guest", secret_hash=hash_of(secret), account="alice", role=Role.READER, created_at=datetime.now(UTC)
    )
    await world.ports.api_keys.add_api_key(key)
    world.tokens.principals[secret] = key.principal()
    return {"Authorization": f"Bearer {secret}"}


async def trash(world, image_id):
    assert (await world.http.patch(f"/api/v1/images/{image_id}", headers=ALICE, json={"trashed": True})).is_success


async def test_the_url_is_checked_when_it_is_read(world):
    image_id = await world.uploaded()
    readers = await url_of(world, await guest_key(world, "first"))
    owners = await url_of(world)
    assert (await world.http.get(readers)).status_code == 200

    await world.ports.api_keys.remove_api_key("guest")
    assert slug(await world.http.get(readers)) == (404, "not-found")
    await guest_key(world, "second")
    assert slug(await world.http.get(readers)) == (404, "not-found")
    assert slug(await world.http.get(owners[:-2])) == (404, "not-found")
    assert (await world.http.head(owners)).status_code == 200
    await world.http.delete(f"/api/v1/images/{image_id}", headers=ALICE)
    assert slug(await world.http.get(owners)) == (404, "not-found")


async def test_an_image_that_was_trashed_since_is_not_delivered(world):
    before = await world.uploaded()
    since = await world.uploaded()
    await trash(world, before)
    urls = [await url_of(world), await url_of(world, ids=[str(before), str(since)])]
    assert [(await world.http.get(url)).status_code for url in urls] == [200, 200]

    await trash(world, since)

    for url in urls:
        response = await world.http.get(url)
        assert (response.status_code, f"{since} is in the trash" in response.text) == (404, True)


async def test_replaced_versions_are_left_out_unless_they_are_asked_for(world):
    old = await world.uploaded(name="old.jpg", tag="red")
    row = world.images.rows[old]
    await set_image_columns(world.images, old, former_key="a.jpg")
    await world.uploaded(name="new.jpg", tag="red", content=PICTURE + b"2")

    for filters, count in (
        ({"tag": ["red"]}, 1),
        ({}, 1),
        ({"earlier": True}, 2),
        ({"sha256": row.job.original.sha256}, 1),
    ):
        assert (await ask(world, **filters)).json()["count"] == count
    await trash(world, old)
    assert (await ask(world, trashed=True)).json()["count"] == 1


async def test_an_unavailable_handover_is_not_an_expired_address(world):
    await world.uploaded()
    url = await url_of(world)
    world.handover.read = unavailable

    assert (await world.http.get(url)).status_code == 503


async def served(world, url, on_body):
    """Returns the messages of a response.

    The client leaves once `on_body` returns True.
    """
    sent = []
    left = asyncio.Event()

    async def receive():
        await left.wait()
        return {"type": "http.disconnect"}

    async def send(message):
        sent.append(message)
        if "body" in message and await on_body():
            left.set()
        await asyncio.sleep(0)

    path = url[url.index(ARCHIVES) :]
    scope = {"type": "http", "method": "GET", "path": path, "query_string": b"", "headers": [(b"host", b"gateway")]}
    await world.app(scope, receive, send)
    return sent


@pytest.mark.parametrize("fault", ["lost", "changed", "unavailable", "left", "trashed", "revoked"])
async def test_a_download_that_breaks_off_is_no_zip_and_frees_its_slots(world, fault, monkeypatch):
    monkeypatch.setattr("gateway.archives.create_archive.RECHECK_SECONDS", 0)
    # A file that was read ahead is whole, whatever happens to its object afterwards.
    ids = [await world.uploaded() for _ in range(10 if fault in ("lost", "changed") else 3)]
    last = Bucket.RAW, str(ids[-1])

    async def on_body():
        if fault == "trashed":
            await trash(world, ids[-1])
        if fault == "revoked":
            await world.ports.api_keys.remove_api_key("guest")
        if fault == "lost":
            world.blobs.objects.pop(last, None)
        if fault == "changed":
            world.blobs.objects[last] = PICTURE[::-1]
        if fault == "unavailable":
            world.ports.images.upload = unavailable
        return fault == "left"

    start, *parts = await served(world, await url_of(world, await guest_key(world, "first")), on_body)

    assert start["status"] == 200
    assert parts[-1]["more_body"]
    assert not zipfile.is_zipfile(io.BytesIO(b"".join(part["body"] for part in parts)))
    limits = world.app.state.gateway.limits
    assert (limits.archives.running, limits.downloads.running, limits.transfers.running) == (0, 0, 0)


@pytest.mark.parametrize(("count", "extra_bytes"), [(12, 1), (4, 2 * PART_BYTES)])
async def test_parts_are_read_ahead_but_only_eight_for_a_stalled_client(world, count, extra_bytes):
    files = [PICTURE + random.Random(number).randbytes(extra_bytes) for number in range(count)]
    for file in files:
        await world.uploaded(content=file)
    requests = Overlaps(asyncio.sleep)
    open_object = world.blobs.open
    while_stalled = []

    @asynccontextmanager
    async def open_far_away(*arguments):
        await requests(0)
        async with open_object(*arguments) as blob:
            yield blob

    async def stall():
        for _ in range(3):
            await let_others_run()
        while_stalled.append((requests.calls, world.app.state.gateway.limits.transfers.running))

    world.blobs.open = open_far_away
    _, *parts = await served(world, await url_of(world), stall)

    assert list(files_in(b"".join(part["body"] for part in parts)).values()) == files
    assert (requests.peak, requests.calls) == (8, 12)
    assert while_stalled[:2] == [(8, 0), (9, 0)]


def read_as_a_stream(content):
    """Returns the files without reading the directory, as Java's ZipInputStream does.

    Only deflated data show where they end.
    """
    files = {}
    while content.startswith(b"PK\x03\x04"):
        method, name_bytes, extra_bytes = struct.unpack_from("<8xH16xHH", content)
        assert method == zipfile.ZIP_DEFLATED
        start = 30 + name_bytes + extra_bytes
        inflater = zlib.decompressobj(-15)
        file = files[content[30 : 30 + name_bytes].decode()] = inflater.decompress(content[start:])
        deflated_bytes = len(content) - start - len(inflater.unused_data)
        layout = "<4sLQQ" if deflated_bytes >= zip_stream.ZIP64_FROM else "<4sLLL"
        assert struct.unpack_from(layout, inflater.unused_data) == (
            b"PK\x07\x08",
            zlib.crc32(file),
            deflated_bytes,
            len(file),
        )
        content = inflater.unused_data[struct.calcsize(layout) :]
    return files


@pytest.mark.parametrize("has_zip64", [False, True])
@pytest.mark.parametrize("chunk_bytes", [1000, 65_535, 200_000])
async def test_the_size_is_known_beforehand_and_a_stream_can_be_read(monkeypatch, has_zip64, chunk_bytes):
    if has_zip64:
        monkeypatch.setattr(zip_stream, "ZIP64_FROM", 1000)
    files = {f"ü/{size}": random.Random(size).randbytes(size) for size in (10, 0, 995, 65_535, 65_536, 140_000, 5)}
    entries = [ZipEntry(name, len(file), datetime.now(UTC)) for name, file in files.items()]

    async def read(number):
        file = files[entries[number].name]
        for start in range(0, len(file), chunk_bytes):
            yield file[start : start + chunk_bytes]

    content = b"".join([chunk async for chunk in zip_chunks(entries, read)])

    assert (b"PK\x06\x06" in content) == has_zip64
    assert len(content) == zip_size(entries)
    assert files_in(content) == read_as_a_stream(content) == files

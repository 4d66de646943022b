"""A large variant is sent from a checked temporary file, so what happens to its object doesn't reach a visitor."""

import asyncio
import random
import tempfile
from unittest.mock import patch

import httpx
import pytest

from common.ports.blob_store import Bucket
from gateway.images import variant_files
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import CAT
from tests.support.by_path.variants import another_gateway, objects, watched
from tests.support.polling import eventually

URL = f"{CAT}?w=32"
PICTURE = random.Random(2).randbytes(1_500_000)
MIDDLE = {"Range": "bytes=5000-5009"}


async def downloaded(world, headers=None, meanwhile=None):
    """Returns the status and the bytes that were sent, also of a response that is cut.

    `meanwhile` runs after the status.
    """
    messages = []

    async def recording(scope, receive, send):
        async def record(message):
            messages.append(message)
            if meanwhile and len(messages) == 1:
                await meanwhile()
            await send(message)

        await world.app(scope, receive, record)
        if messages[-1].get("more_body"):
            await send({"type": "http.response.body"})

    await httpx.ASGITransport(recording).handle_async_request(
        httpx.Request("GET", f"http://gateway{URL}", headers=headers)
    )
    return messages[0]["status"], b"".join(each.get("body", b"") for each in messages)


async def store_damaged(world):
    await world.http.head(URL)
    await another_gateway(world)
    ((key, whole),) = objects(world).items()
    world.blobs.objects[Bucket.PROCESSED, key] = whole[:4096] + bytes(4096) + whole[8192:]


@pytest.mark.parametrize("change", ["purged", "evicted", "replaced"])
@pytest.mark.parametrize(("headers", "status", "start"), [({}, 200, 0), ({"Range": "bytes=9-"}, 206, 9)])
async def test_running_download_finishes(change, headers, status, start):
    async with watched(PICTURE) as world:

        async def meanwhile():
            ((key, whole),) = objects(world).items()
            if change == "purged":
                await world.http.post("/api/v1/purges", json={"key": "shop/cat.jpg"}, headers=ALICE)
                del world.origin.files["cat.jpg"]
                assert (objects(world), (await world.http.get(URL)).status_code) == ({}, 404)
            elif change == "evicted":
                del world.blobs.objects[Bucket.PROCESSED, key]
            else:
                world.blobs.objects[Bucket.PROCESSED, key] = whole[::-1]

        assert await downloaded(world, headers, meanwhile) == (status, PICTURE[start:])


@pytest.mark.parametrize(
    ("headers", "expected"), [({}, (200, PICTURE)), (MIDDLE, (206, PICTURE[5000:5010]))], ids=["all", "range"]
)
async def test_damaged_variant_is_made_again_for_the_same_request(headers, expected):
    async with watched(PICTURE) as world:
        await store_damaged(world)

        assert await downloaded(world, headers) == expected
        assert ([each[: len(PICTURE)] for each in objects(world).values()], len(world.calls)) == ([PICTURE], 2)


async def test_many_ranges_read_the_object_once():
    async with watched(PICTURE) as world:
        await world.http.head(URL)
        with patch.object(world.blobs, "open", wraps=world.blobs.open) as opened:
            for _ in range(2):
                assert set(await asyncio.gather(*(downloaded(world, MIDDLE) for _ in range(5)))) == {
                    (206, PICTURE[5000:5010])
                }

        assert sum(len(call.args[2]) for call in opened.call_args_list) < 2 * len(PICTURE)


@pytest.mark.parametrize("lacking", ["budget", "disk"])
async def test_without_room_a_range_is_ignored_and_a_damaged_variant_is_cut(lacking, monkeypatch, tmp_path):
    async with watched(PICTURE) as world:
        await store_damaged(world)
        if lacking == "budget":
            monkeypatch.setattr(variant_files, "MAX_BYTES", len(PICTURE))
        else:
            monkeypatch.setattr(variant_files, "_append", lambda *_: (tmp_path / "no/folder").touch())

        status, sent = await downloaded(world, MIDDLE)
        assert (status, len(sent) < len(PICTURE)) == (200, True)
        response = await world.http.get(URL, headers=MIDDLE)
        assert (response.status_code, response.content, response.headers.get("Content-Range")) == (200, PICTURE, None)


async def test_file_is_removed_only_after_its_last_download(monkeypatch, tmp_path):
    monkeypatch.setattr(variant_files, "KEEP_SECONDS", 0)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))

    async def is_removed():
        return not list(tmp_path.glob("variant-*"))

    async def meanwhile():
        assert not await is_removed()

    async with watched(PICTURE) as world:
        assert await downloaded(world, meanwhile=meanwhile) == (200, PICTURE)
        await eventually(is_removed, "the file to be removed")

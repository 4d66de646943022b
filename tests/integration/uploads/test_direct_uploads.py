"""Direct uploads behave the same on every way that the file takes.

It goes to MinIO, through nginx to MinIO, and to the gateway.
"""

import asyncio
import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from unittest.mock import AsyncMock, patch
from uuid import uuid4

import httpx
import pytest
from aiohttp import ClientSession
from sqlalchemy import update

from common.adapters.files.store import FileBlobStore
from common.adapters.minio import MinioBlobStore
from common.adapters.sql.accounts.tables import TICKETS
from common.ports.blob_store import Bucket
from gateway.tickets.direct_upload import LONG_HEAD_BYTES
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.api.gateway import ALICE, BOB, ORIGINAL, PICTURE, running, slug
from tests.support.deployment.nginx import nginx_before
from tests.support.files.pictures import jpeg_segment, photo_png, with_segments
from tests.support.servers.sockets import Server, free_port, http_response
from worker.upkeep.sweep import sweep

OTHER = PICTURE[:-3] + b"abc"
on_minio = pytest.mark.parametrize("client", ["minio"], indirect=True)


class Client:
    def __init__(self, world, blobs, outside):
        self.world = world
        self.blobs = blobs
        self._outside = outside
        self.ports = world.app.state.gateway.ports = replace(world.ports, blobs=blobs)

    async def announce(self, content=PICTURE, **options):
        response = await self.world.http.post(UPLOADS, headers=ALICE, json=announcement(content, **options))
        assert response.status_code == 201, response.text
        return response.json()

    async def put(self, upload, content=PICTURE, **changes):
        http = self.world.http if isinstance(self.blobs, FileBlobStore) else self._outside
        return await http.request(**(upload["upload"] | changes), content=content)

    async def sent(self, content=PICTURE, **options):
        upload = await self.announce(content, **options)
        response = await self.put(upload, content)
        assert response.status_code == 200, response.text
        return upload

    async def complete(self, upload, caller=ALICE):
        return await self.world.http.post(upload["links"]["complete"], headers=caller)

    async def stored(self):
        return [key async for key in self.blobs.keys(Bucket.RAW)]


@pytest.fixture(scope="module")
def nginx(settings, tmp_path_factory):
    address = settings.minio_endpoint.replace("localhost", "127.0.0.1")
    with nginx_before(free_port(), tmp_path_factory.mktemp("nginx"), STORE_ADDRESS=address) as nginx:
        yield nginx


@pytest.fixture(params=["minio", pytest.param("nginx", marks=pytest.mark.slow), "gateway"])
async def client(request, settings, tmp_path):
    if request.param == "gateway":
        blobs = FileBlobStore(tmp_path)
    else:
        address = request.getfixturevalue("minio_endpoint").replace("localhost", "127.0.0.1")
        keys = settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value()
        own = {bucket: (bucket.value, f"tests ü {uuid4()}/") for bucket in Bucket}
        proxy = request.getfixturevalue("nginx").url if request.param == "nginx" else None
        blobs = MinioBlobStore(
            address, *keys, settings.minio_region, 30, locations=own, upload_endpoint=address, upload_proxy=proxy
        )
    await blobs.check()
    async with (
        running() as world,
        httpx.AsyncClient(trust_env=False, timeout=30, headers={"Connection": "close"}) as outside,
    ):
        yield (client := Client(world, blobs, outside))
    for key in await client.stored():
        await blobs.delete(Bucket.RAW, key)
    if request.param != "gateway":
        await blobs.close()


async def test_any_number_of_completions_make_one_image(client):
    upload = await client.sent(filename="a/Kätzchen.jpg", renditions={"thumb": "resize:20"})
    assert slug(await client.complete(upload, BOB)) == (404, "not-found")

    responses = [*await asyncio.gather(*(client.complete(upload) for _ in range(3))), await client.complete(upload)]

    image = responses[0].json()
    assert {(response.status_code, response.json().get("id")) for response in responses} == {(202, image.get("id"))}
    assert (image["filename"], image["width"], image["rendition"]) == ("Kätzchen.jpg", 64, "thumb")
    assert await client.stored() == [image["id"]]


async def test_only_the_announced_bytes_are_taken(client):
    upload = await client.announce()
    others = (await client.announce(OTHER))["upload"]["headers"]

    responses = [await client.put(upload, content) for content in (OTHER, PICTURE[:-1], PICTURE + b"x")]
    responses += [await client.put(upload, OTHER, headers=headers) for headers in ({}, others)]
    responses += [await client.put(await client.announce(size_bytes=10))]

    assert {response.status_code for response in responses} <= {400, 403}
    assert slug(await client.complete(upload)) == (409, "not-uploaded")
    assert await client.stored() == []


async def test_an_address_that_is_used_again_changes_no_image_and_brings_none_back(client):
    upload = await client.sent()
    image = (await client.complete(upload)).json()

    await client.put(upload, OTHER)
    assert (await client.world.get(ORIGINAL, image["id"])).content == PICTURE
    await client.world.get(image["links"]["self"], method="DELETE")
    await client.put(upload)
    assert slug(await client.complete(upload)) == (404, "not-found")
    await sweep(client.ports, timedelta(0), AsyncMock(return_value=True))
    assert await client.stored() == []


async def test_an_upload_that_is_not_completed_in_time_is_swept(client):
    late = await client.sent()
    await client.world.images.database.execute(
        update(TICKETS).values(expires_at=datetime.now(UTC) - timedelta(seconds=1))
    )
    in_time = await client.sent()

    assert slug(await client.complete(late)) == (404, "not-found")
    await sweep(client.ports, timedelta(0), AsyncMock(return_value=True))
    assert await client.stored() == [f"uploads/{in_time['id']}"]


@on_minio
async def test_the_checks_are_those_of_an_upload(client):
    for content, options in (
        (b"text" * 30_000, {}),
        (photo_png(400, 300)[:-9000], {}),
        (PICTURE, {"processing": "crop:99x99+0+0"}),
    ):
        assert slug(await client.complete(await client.sent(content, **options))) == slug(
            await client.world.upload(content, **options)
        )
    assert await client.stored() == []
    for change, status in (({"size_bytes": 51 << 20}, 413), ({"size_bytes": 0}, 415), ({"sha256": "abc"}, 422)):
        assert (
            slug(await client.world.http.post(UPLOADS, headers=ALICE, json=announcement(PICTURE, **change)))[0]
            == status
        )


@on_minio
@pytest.mark.parametrize(("comments", "reads"), [(0, 0), (3, 1), (20, 2)])
async def test_a_jpeg_is_read_only_as_far_as_its_metadata_need(client, comments, reads):
    content = with_segments(PICTURE, *[jpeg_segment(0xFE, bytes(60_000))] * comments) + bytes(1 << 20)
    upload = await client.sent(content)

    with patch.object(client.blobs, "open", wraps=client.blobs.open) as opening:
        image = (await client.complete(upload)).json()

    assert [call.args[2] for call in opening.call_args_list] == [range(LONG_HEAD_BYTES), None][:reads]
    assert image.items() >= announcement(content).items()
    assert (await client.world.get(ORIGINAL, image["id"])).content == content


@on_minio
async def test_a_jpeg_or_a_small_file_takes_three_requests_and_no_temporary_file(client):
    for content in (PICTURE + bytes(1 << 20), photo_png(40, 30)):
        upload = await client.sent(content)
        with (
            patch.object(ClientSession, "request", autospec=True, side_effect=ClientSession.request) as requests,
            patch("tempfile.NamedTemporaryFile", side_effect=OSError),
        ):
            assert (await client.complete(upload)).status_code == 202
        assert [call.args[1] for call in requests.call_args_list] == ["GET", "PUT", "DELETE"]


@on_minio
@pytest.mark.parametrize("padding", [b"", bytes(200_000)], ids=["small", "large"])
async def test_the_gateway_checks_a_file_that_the_store_has_not(client, tmp_path, padding):
    upload = await client.announce(PICTURE + padding)
    for content, status in ((OTHER, 409), (PICTURE, 202)):
        (tmp_path / "file").write_bytes(content + padding)
        await client.blobs.put(Bucket.RAW, f"uploads/{upload['id']}", tmp_path / "file", "image/jpeg")
        assert (await client.complete(upload)).status_code == status


@pytest.mark.slow
async def test_nginx_passes_nothing_else_to_the_store(tmp_path):
    heads = []

    async def store(reader, writer):
        heads.append((await reader.readuntil(b"\r\n\r\nx")).decode().lower().split("\r\n")[1:-2])
        writer.write(http_response("200 OK"))

    async with (
        Server(store) as server,
        httpx.AsyncClient(trust_env=False, timeout=30, headers={"Connection": "close"}) as http,
    ):
        with nginx_before(free_port(), tmp_path, STORE_ADDRESS=server.address) as nginx:
            blobs = MinioBlobStore(
                server.address, "a", "b", "us-east-1", 1, upload_endpoint=server.address, upload_proxy=nginx.url
            )
            url, headers = blobs.upload_link(Bucket.RAW, f"uploads/{uuid4()}", 1, "00" * 32, 60)
            response = await http.put(
                url, content=b"x", headers=headers | {"X-Amz-Copy-Source": "a/b", "Authorization": "x"}
            )
            for other in (
                url.replace("uploads/", ""),
                f"{url}&tagging=",
                url.partition("?")[0],
                f"{nginx.url}/.upload",
            ):
                await http.put(other, content=b"x")
            for method in ("GET", "POST", "DELETE", "OPTIONS"):
                await http.request(method, url, content=b"x")

    assert (response.status_code, response.headers["Access-Control-Allow-Origin"]) == (200, "*")
    names = [{line.partition(":")[0] for line in head} - {"connection"} for head in heads]
    assert names == [{"host", "content-length", "x-amz-checksum-sha256"}]


async def test_a_page_can_read_the_etag_of_its_put(client):
    upload = await client.announce()

    response = await client.put(upload, headers=upload["upload"]["headers"] | {"Origin": "https://shop.example"})

    assert re.fullmatch(r'"[0-9a-f]+"', response.headers["ETag"])
    assert {"etag", "*"} & set(response.headers["Access-Control-Expose-Headers"].lower().split(", "))


async def test_two_uploads_with_one_idempotency_key_give_one_image(client):
    once = ALICE | {"Idempotency-Key": "once"}

    first, second, other = [
        await client.complete(await client.sent(content), once) for content in (PICTURE, PICTURE, OTHER)
    ]

    assert (second.json()["id"], other.status_code) == (first.json()["id"], 409)


async def test_a_file_over_the_limit_of_forms_goes_to_an_origin_that_the_page_may_reach(client):
    content = PICTURE.ljust(11 << 20, b"\0")
    upload = await client.sent(content)

    assert (await client.complete(upload)).json()["size_bytes"] == len(content)
    is_outside = upload["upload"]["url"].startswith(f"{client.blobs.upload_origin(Bucket.RAW)}/")
    assert is_outside == (not isinstance(client.blobs, FileBlobStore) and client.blobs._upload_proxy is None)


@on_minio
async def test_a_hidden_file_is_refused(client):
    image = (await client.complete(await client.sent())).json()
    await client.world.http.put(f"/api/v1/hidden-files/{image['id']}", headers=ALICE)

    response = await client.complete(await client.sent())

    assert slug(response) == (409, "hidden-file")

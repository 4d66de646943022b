"""The service works on stores that differ from S3, and `doctor` says what to set."""

import random
from contextlib import suppress
from dataclasses import replace

import httpx
import pytest

from cli.server.doctor.examine import examine
from cli.server.doctor.examine_uploads import examine_upload_link
from cli.server.doctor.finding import Grade
from cli.server.doctor.try_store import try_store
from common.adapters.minio import MinioBlobStore
from common.errors import BlobNotFound, Unavailable, WrongConfiguration
from common.ports.blob_store import Bucket
from tests.contract.other_stores import CHECKSUM_MODE, Backblaze, Ceph, FakeS3, Hetzner, Stored, digest, error, store_on
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.api.gateway import ALICE, PICTURE, running
from tests.support.servers.sockets import http_response
from tests.support.worlds.world import World

# Several pieces, all different.
CONTENT = random.Random(0).randbytes(700_000)
SOURCE = "/raw-images/source"
COPY = "/raw-images/copy"


class WithoutChecksumMode(FakeS3):
    """Takes a checksum with an object, but refuses to return it."""

    def get(self, request):
        return Backblaze().respond(request) if CHECKSUM_MODE in request.headers else super().get(request)


@pytest.mark.parametrize(
    ("store", "has_upload_links"), [(Hetzner, True), (Hetzner, False), (Backblaze, False), (WithoutChecksumMode, True)]
)
async def test_a_direct_upload_is_completed(store, has_upload_links):
    fake = store()
    content = PICTURE + CONTENT
    async with (
        store_on(fake, has_upload_links=has_upload_links) as blobs,
        running() as world,
        httpx.AsyncClient(trust_env=False, timeout=60) as outside,
    ):
        world.app.state.gateway.ports = replace(world.ports, blobs=blobs)
        upload = (await world.http.post(UPLOADS, headers=ALICE, json=announcement(content))).json()
        (
            await (outside if has_upload_links else world.http).request(**upload["upload"], content=content)
        ).raise_for_status()

        response = await world.http.post(upload["links"]["complete"], headers=ALICE)

    assert response.status_code == 202, response.text
    assert fake.objects == {f"/raw-images/{response.json()['id']}": Stored(content, "image/jpeg")}
    if not has_upload_links and store is Backblaze:
        assert not any(CHECKSUM_MODE in request.headers for request in fake.requests)


async def test_a_head_asks_for_no_checksum_by_default():
    fake = Backblaze()
    fake.objects[SOURCE] = Stored(b"content")
    async with store_on(fake) as store:
        assert await store.head(Bucket.RAW, "source", 3) == (b"con", 7, None)

    assert len(fake.requests) == 1


class ChangingHetzner(Hetzner):
    """Gives these responses to downloads, in order.

    None stands for the usual response.
    """

    def __init__(self, *responses):
        super().__init__()
        self.objects[SOURCE] = Stored(CONTENT)
        self._responses = list(responses)

    def get(self, request):
        return (request.method == "GET" and self._responses and self._responses.pop(0)) or super().get(request)


DAMAGED = http_response("200 OK", CONTENT[::-1])
GONE = error("404 Not Found", "NoSuchKey")


@pytest.mark.parametrize(
    ("responses", "raised"),
    [
        ([GONE], BlobNotFound),
        ([None, GONE], BlobNotFound),
        ([DAMAGED], Unavailable),
        ([None, DAMAGED], Unavailable),
        ([None, http_response("200 OK", b"shorter")], Unavailable),
        ([http_response(f"200 OK\r\nx-amz-checksum-sha256: {digest('sha256', b'other')}", CONTENT)], Unavailable),
    ],
    ids=["missing", "deleted meanwhile", "damaged", "replaced meanwhile", "cut meanwhile", "not its checksum"],
)
async def test_a_copy_by_download_has_the_right_bytes_or_does_not_exist(responses, raised):
    fake = ChangingHetzner(*responses, *responses[1:] * 10)  # a retry finds the same change
    async with store_on(fake) as store:
        with pytest.raises(raised):
            await store.copy(Bucket.RAW, "source", "copy", "image/png")

    assert COPY not in fake.objects
    assert "GET" in [request.method for request in fake.requests]


async def test_a_copy_by_download_is_sent_again_if_the_store_is_busy():
    fake = ChangingHetzner()
    responses = [error("503 Slow Down", "SlowDown")]
    fake.put = lambda request: responses.pop() if responses else FakeS3.put(fake, request)
    async with store_on(fake) as store:
        await store.copy(Bucket.RAW, "source", "copy", "image/png")

    assert fake.objects[COPY] == Stored(CONTENT, "image/png")


async def finding_on(fake, folder, **options):
    async with store_on(fake, **options) as blobs:
        found = await examine(replace(World(folder).ports, blobs=blobs), 60, without=["pictures"])
    assert fake.objects == {}
    return next(finding for finding in found if finding.what == "object store")


@pytest.mark.parametrize(("store", "region"), [(Hetzner, "fsn1"), (Backblaze, "us-west-004"), (Ceph, "default")])
async def test_doctor_accepts_the_store(store, region, tmp_path):
    assert (await finding_on(store(), tmp_path, region=region)).level is Grade.OK


@pytest.mark.parametrize(
    ("announced", "sent"), [("image/jpeg", "image/jpeg"), ("ä\r\nx: y", "application/octet-stream")]
)
async def test_ceph_takes_the_upload_of_a_browser(announced, sent):
    async with (
        store_on(fake := Ceph(), has_upload_links=True) as blobs,
        running() as world,
        httpx.AsyncClient(trust_env=False) as browser,
    ):
        world.app.state.gateway.ports = replace(world.ports, blobs=blobs)
        browser.headers["Content-Type"] = "image/jpeg"  # the file's, unless the page sets another
        upload = (
            await world.http.post(UPLOADS, headers=ALICE, json=announcement(PICTURE, content_type=announced))
        ).json()

        (await browser.request(**upload["upload"], content=PICTURE)).raise_for_status()

    assert [each.content_type for each in fake.objects.values()] == [sent]


def test_a_link_to_aws_leaves_the_type_to_the_client():
    blobs = MinioBlobStore(
        "127.0.0.1:1", "access", "secret-key", "us-east-1", 1, upload_endpoint="https://s3.amazonaws.com"
    )
    assert "content-type" not in blobs.upload_link(Bucket.RAW, "a", 1, "00" * 32, 60, "image/png").url


class ListsNothing(FakeS3):
    def list(self, request):
        return FakeS3().list(request)


class DeletesNothing(FakeS3):
    def respond(self, request):
        return http_response("204 No Content") if request.method == "DELETE" else super().respond(request)


class KeepsNothing(FakeS3):
    def put(self, request):
        return http_response("200 OK")


@pytest.mark.parametrize(("store", "call"), [(ListsNothing, "keys"), (DeletesNothing, "delete")])
async def test_doctor_checks_what_a_call_has_done(store, call):
    async with store_on(store()) as blobs:
        with pytest.raises(Unavailable) as raised:
            await try_store(blobs)

    assert f"`{call}`" in raised.value.reason


async def test_doctor_notices_an_upload_link_that_leads_elsewhere():
    async with store_on(KeepsNothing(), has_upload_links=True) as blobs:
        found = await examine_upload_link(blobs, None, 60)

    assert (found.level, "doesn't arrive" in found.detail) == (Grade.FAILED, True)


@pytest.mark.parametrize(("store", "level"), [(FakeS3, Grade.OK), (Backblaze, Grade.FAILED)])
async def test_doctor_tries_an_upload_link(store, level):
    async with store_on(fake := store(), has_upload_links=True) as blobs:
        found = await examine_upload_link(blobs, None, 60)

    assert (found.level, fake.objects) == (level, {})
    if level is Grade.FAILED:
        assert "Unsupported header 'x-amz-checksum-sha256'" in found.detail
        assert "MINIO_UPLOAD_ENDPOINT=off" in found.advice


@pytest.mark.parametrize("store", [FakeS3, Ceph])
async def test_only_ceph_gets_a_signed_type(store):
    async with store_on(store(), has_upload_links=True) as blobs:
        with suppress(Unavailable, WrongConfiguration):  # any response shows what the store is
            await blobs.allow_uploads_from(Bucket.RAW, ["https://shop.example"])

        assert ("content-type" in blobs.upload_link(Bucket.RAW, "a", 1, "00" * 32, 60, "image/png").url) == (
            store is Ceph
        )

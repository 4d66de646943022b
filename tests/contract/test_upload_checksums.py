"""A store refuses damaged bytes, whichever checksum it gets, and gets no MD5 if it checks a CRC32."""

from uuid import uuid4

import pytest

from common.adapters.minio import MinioBlobStore, transfers
from common.adapters.minio.client import S3Client
from common.errors import BlobNotFound, Unavailable
from common.ports.blob_store import Bucket
from tests.contract.other_stores import Backblaze, FakeS3, store_on
from tests.support.repeats import repeats
from tests.support.servers import garage
from tests.support.servers.seaweedfs import running_seaweedfs

MD5 = "Content-MD5"
CRC32 = "x-amz-checksum-crc32"
CONTENT = b"content" * transfers.PIECE_BYTES
ONE_BUCKET = {bucket: ("shared", f"{bucket}/") for bucket in Bucket}


class OlderMinio(FakeS3):
    """Ignores a CRC32."""

    def respond(self, request):
        return super().respond(request).replace(b"\r\n", b"\r\nServer: MinIO\r\n", 1)


class Line:
    """Notes the checksums of each upload, and changes its bytes while `is_faulty`."""

    def __init__(self):
        self.checksums = []
        self.is_faulty = False

    def carry(self, headers, body):
        self.checksums.append(headers.keys() & {MD5, CRC32})

        async def damaged():
            async for piece in body.pieces():
                yield bytes(piece).upper()

        return body._replace(pieces=damaged) if self.is_faulty else body


@pytest.fixture
def line(monkeypatch):
    line = Line()
    send = S3Client._send

    def send_on_line(client, method, url, headers, body, is_last):
        return send(client, method, url, headers, body and line.carry(headers, body), is_last)

    monkeypatch.setattr(S3Client, "_send", send_on_line)
    return line


@pytest.fixture
def minio(minio_endpoint):
    return MinioBlobStore(minio_endpoint, "minioadmin", "minioadmin", "us-east-1", 60)


@pytest.fixture
def on_garage(tmp_path):
    with garage.running_garage(tmp_path) as (port, create_bucket):
        create_bucket("shared")
        keys = garage.ACCESS_KEY, garage.SECRET_KEY
        yield MinioBlobStore(f"127.0.0.1:{port}", *keys, "garage", 60, locations=ONE_BUCKET)


@pytest.fixture
def on_seaweedfs(tmp_path):
    with running_seaweedfs(tmp_path, "access", "secret-key") as endpoint:
        yield MinioBlobStore(endpoint, "access", "secret-key", "us-east-1", 60, locations=ONE_BUCKET)


@pytest.fixture
async def store(real_store):
    yield real_store
    await real_store.close()


@pytest.fixture(params=["minio", *repeats("on_garage"), *repeats("on_seaweedfs")])
def real_store(request):
    return request.getfixturevalue(request.param)


async def assert_refuses_damage(store, line, source):
    """Tries four uploads, because the first responses decide which checksums the later ones have."""
    for _ in range(4):
        key = f"checksums-{uuid4()}"
        line.is_faulty = True
        with pytest.raises(Unavailable, match="object store") as refused:
            await store.put(Bucket.RAW, key, source, "image/png")
        assert any(word in refused.value.reason for word in ("Digest", "Checksum"))
        with pytest.raises(BlobNotFound):
            await store.read(Bucket.RAW, key, 1)

        line.is_faulty = False
        await store.put(Bucket.RAW, key, source, "image/png")
        assert await store.read(Bucket.RAW, key, len(CONTENT) + 1) == CONTENT
        await store.delete(Bucket.RAW, key)


async def test_a_real_store_keeps_no_damaged_bytes(store, line, tmp_path):
    file = tmp_path / "file"
    file.write_bytes(CONTENT)

    await assert_refuses_damage(store, line, CONTENT)
    await assert_refuses_damage(store, line, file)


@pytest.mark.parametrize("fake", [OlderMinio, Backblaze])
async def test_a_store_without_crc32_keeps_no_damaged_bytes(fake, line):
    async with store_on(fake()) as store:
        await assert_refuses_damage(store, line, CONTENT)


@pytest.mark.parametrize("real_store", ["minio"], indirect=True)
async def test_minio_gets_no_md5_once_it_has_checked_a_crc32(store, line):
    key = f"checksums-{uuid4()}"
    await store.check()

    for content in (b"first", b"second", b"", b"fourth"):
        await store.put(Bucket.RAW, key, content, "image/png")
    await store.delete(Bucket.RAW, key)

    assert line.checksums == [{MD5}, {MD5, CRC32}, {CRC32}, {CRC32}]

"""The readiness of one server that can read its store, but not write to it."""

import errno
import shutil
from contextlib import asynccontextmanager
from unittest.mock import Mock

import pytest

from common.config.settings import Settings
from common.errors import Unavailable
from common.ports.blob_store import Bucket
from common.usecases.check_dependencies import Dependencies
from common.wiring import open_ports
from tests.contract.scripted_s3 import DONE, s3_error
from tests.support.servers.databases import sqlite_database
from tests.support.servers.sockets import Server, request_line


@pytest.fixture(autouse=True)
def awaited_trials(monkeypatch):
    monkeypatch.setattr("common.adapters.watched_writes.TRIAL_WAIT_SECONDS", 30)


@asynccontextmanager
async def server_ports(folder, **options):
    settings = Settings(mode="server", data_dir=folder, **options)
    sqlite_database(folder)
    async with open_ports(settings) as ports:
        yield ports


async def status_of(ports):
    return (await Dependencies(ports).readiness(30)).status


@pytest.mark.parametrize("bucket", Bucket)
async def test_a_bucket_that_refuses_writes_is_degraded_until_it_takes_them(tmp_path, bucket):
    async def serve(reader, writer):
        while True:
            line = await request_line(reader)
            requests.append(line)
            writer.write(
                s3_error("403 Forbidden", "AccessDenied")
                if refuses and line.startswith("PUT") and bucket in line
                else DONE
            )
            await writer.drain()

    requests = []
    refuses = True
    s3 = {"storage_type": "s3", "minio_access_key": "access", "minio_secret_key": "secret-key"}
    async with Server(serve) as server, server_ports(tmp_path, minio_endpoint=server.address, **s3) as ports:
        with pytest.raises(Unavailable):
            await ports.blobs.put(bucket, "key", b"content", "image/png")
        assert await status_of(ports) == "degraded"

        requests = []
        refuses = False
        assert [await status_of(ports), await status_of(ports)] == ["ok", "ok"]
        assert [each.split()[0] for each in requests if not each.startswith("HEAD")] == ["PUT", "DELETE"]


async def test_a_read_only_folder_is_degraded_and_a_missing_one_unavailable(tmp_path, monkeypatch):
    async with server_ports(tmp_path, storage_type="local", storage_path=tmp_path / "blobs") as ports:
        assert await status_of(ports) == "ok"
        with monkeypatch.context() as patch:
            patch.setattr(
                "common.adapters.files.store.FileBlobStore._new_file", Mock(side_effect=OSError(errno.EROFS, "no"))
            )
            assert await status_of(ports) == "degraded"
        assert await status_of(ports) == "ok"

        shutil.rmtree(tmp_path / "blobs" / Bucket.PROCESSED)
        assert await status_of(ports) == "unavailable"

"""A promoted copy of PostgreSQL's files beside its original, on a real MinIO."""

import asyncio
from contextlib import asynccontextmanager
from datetime import timedelta
from uuid import uuid4

import pytest

from cli.server.doctor.examine_marker import examine_marker
from common.config.settings import load
from common.domain import sign_of_life
from common.domain.sign_of_life import Hold
from common.ports.blob_store import Bucket
from common.usecases.mark_store import check_store_at_start, claim_store
from common.wiring import open_blobs, open_ports
from tests.support.running.commands import run_command
from tests.support.servers.replicas import replicated_database

pytestmark = pytest.mark.slow


@pytest.fixture
def replicated():
    with replicated_database() as servers:
        yield servers


@pytest.fixture
async def prefix(minio_endpoint):
    prefix = f"test-{uuid4().hex}"
    yield prefix
    async with open_blobs(load(s3_prefix=prefix)) as blobs:
        for key in [key async for key in blobs.keys(Bucket.RAW)]:
            await blobs.delete(Bucket.RAW, key)


@asynccontextmanager
async def started(server, prefix):
    async with open_ports(load(postgres_url=server.url, s3_prefix=prefix)) as ports:
        await ports.blobs.check()
        await check_store_at_start(ports)
        await ports.blobs.renew_sign()
        yield ports


async def deletes(ports):
    await ports.blobs.put(Bucket.RAW, "pictures/one", b"original", "image/jpeg")
    await ports.blobs.delete(Bucket.RAW, "pictures/one")
    return not [key async for key in ports.blobs.keys(Bucket.RAW, "pictures")]


async def test_a_promoted_copy_deletes_nothing_until_it_claims(replicated, prefix, monkeypatch, tmp_path):
    primary, replica = replicated
    async with started(primary, prefix) as production:
        replica.part_from(primary)
        async with started(replica, prefix) as staging:
            assert (await deletes(staging), await deletes(production)) == (False, True)
            assert await staging.blobs.deletion_hold() is Hold.WATCHING

            monkeypatch.setattr(sign_of_life, "SIGN_EVERY", timedelta(0))
            monkeypatch.setattr(sign_of_life, "LATE_SIGN", timedelta(0))
            await production.blobs.renew_sign()
            await staging.blobs.renew_sign()
            assert await staging.blobs.deletion_hold() is Hold.OTHER_IS_ALIVE
            assert "claim-bucket" in (await examine_marker(staging)).advice
            environment = {"POSTGRES_URL": replica.url, "S3_PREFIX": prefix}
            status = await asyncio.to_thread(run_command, "status", environment=environment, cwd=tmp_path)
            assert "signs of life" in status.stdout

            await claim_store(staging)
            await production.blobs.renew_sign()
            assert (await deletes(staging), await deletes(production)) == (True, False)


async def test_a_failover_that_lost_commits_takes_over_by_itself(replicated, prefix, monkeypatch):
    primary, replica = replicated
    async with started(primary, prefix) as lost:
        replica.part_from(primary)
        monkeypatch.setattr(sign_of_life, "SIGN_EVERY", timedelta(0))
        await lost.blobs.renew_sign()

    async with started(replica, prefix) as ports:
        assert not await deletes(ports)
        monkeypatch.setattr(sign_of_life, "TAKE_OVER_AFTER", timedelta(0))
        assert await ports.blobs.renew_sign() is None
        assert await deletes(ports)

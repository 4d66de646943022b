# ruff: noqa: S608 - the statements have only the tests' own values
"""A copy of a PostgreSQL database removes nothing from its original's store, until it has claimed the store."""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from uuid import UUID

import pytest

from common.adapters.sql.connections.database import Database
from common.config.settings import load
from common.domain.accounts.principal import pseudonym
from common.domain.ids import uuid7
from common.domain.images.set_aside import set_aside_key
from common.ports.blob_store import Bucket
from common.usecases import guard_database
from common.usecases.finish_deletion import finish_due_deletions
from common.usecases.free_results import delete_expired_results
from common.usecases.mark_store import check_store_at_start, claim_store, is_marker
from common.wiring import open_ports
from gateway.images.delete_image import delete_image
from tests.support.polling import eventually
from tests.support.rows.builders import image as built
from tests.support.servers.databases import execute, postgres_database
from tests.support.servers.replicas import own_server, replicated_database, unrelated_server
from tests.support.worlds.world import ADMIN, World
from worker.upkeep.erase_accounts import erase_accounts
from worker.upkeep.expire_images import empty_trash, expire_images
from worker.upkeep.sweep import sweep

LONG_AGO = "'2020-01-01'"
IMAGE = UUID("016f5e66-e800-7000-8000-000000000001")


@asynccontextmanager
async def started(url, store):
    """Yields the ports of a program that has started on this database and store."""
    async with open_ports(load(postgres_url=url, storage_type="local", storage_path=store / "objects")) as real:
        fakes = World(store).ports
        ports = replace(real, cache=fakes.cache, notifier=fakes.notifier)
        await check_store_at_start(ports)
        yield ports


async def add_image(ports, image_id):
    image = built(id=image_id, owner="alice")
    await ports.blobs.put(Bucket.RAW, image.raw_key, b"original", image.content_type)
    await ports.images.add(image, timedelta(hours=1))


async def objects(ports):
    keys = [(bucket, key) for bucket in Bucket async for key in ports.blobs.keys(bucket)]
    return {each for each in keys if not is_marker(*each)}


async def deletes_objects(ports):
    await ports.blobs.put(Bucket.RAW, str(IMAGE), b"original", "image/jpeg")
    await ports.blobs.delete(Bucket.RAW, str(IMAGE))
    return not await objects(ports)


@pytest.fixture
async def production(postgres_url, postgres_template, tmp_path):
    async with postgres_database(postgres_url, copy_of=postgres_template) as url:
        async with started(url, tmp_path) as ports:
            await add_image(ports, IMAGE)
        yield url


@pytest.fixture
async def staging(postgres_url, production):
    async with postgres_database(postgres_url, copy_of=production) as url:
        yield url


async def a_deletion(ports, _url):
    await delete_image(ports, ADMIN, IMAGE)
    return Bucket.RAW, str(IMAGE)


async def retention(ports, url):
    await execute(url, "DELETE FROM renditions")
    await execute(url, f"UPDATE images SET created_at = {LONG_AGO}")
    assert await expire_images(ports, timedelta(days=1)) == 1
    return Bucket.RAW, str(IMAGE)


async def the_trash(ports, url):
    await execute(url, f"UPDATE images SET trashed_at = {LONG_AGO}")
    await empty_trash(ports, timedelta(days=1))
    return Bucket.RAW, str(IMAGE)


async def a_retired_result(ports, url):
    key = f"{IMAGE}/1"
    await ports.blobs.put(Bucket.PROCESSED, key, b"result", "image/jpeg")
    await execute(url, f"INSERT INTO retired_results VALUES ('{key}', '{IMAGE}', {LONG_AGO})")
    return Bucket.PROCESSED, key


async def an_erasure(ports, url):
    key = set_aside_key(pseudonym("bob"), datetime.now(UTC), str(uuid7()))
    await ports.blobs.put(Bucket.RAW, key, b"original", "image/jpeg")
    await ports.accounts.begin_erasure("bob")
    await execute(url, f"UPDATE erasures SET began_at = {LONG_AGO}")
    return Bucket.RAW, key


async def a_later_upload(ports, _url):
    key = str(uuid7())
    await ports.blobs.put(Bucket.RAW, key, b"original", "image/jpeg")
    return Bucket.RAW, key


async def a_file_that_was_set_aside(ports, _url):
    key = set_aside_key(pseudonym("alice"), datetime.now(UTC), str(IMAGE))
    await ports.blobs.put(Bucket.RAW, key, b"original", "image/jpeg")
    return Bucket.RAW, key


async def do_due_work(ports, url):
    await execute(url, f"UPDATE deletions SET due_at = {LONG_AGO}; DELETE FROM chores WHERE name NOT LIKE 'claim %'")
    await finish_due_deletions(ports)
    await delete_expired_results(ports)
    await erase_accounts(ports, asyncio.Event())


async def do_sweep(ports, _url):
    await sweep(ports, timedelta(0), partial(asyncio.sleep, result=True), however_many=True)


@pytest.mark.parametrize(
    ("cause", "work"),
    [
        (a_deletion, do_due_work),
        (retention, do_due_work),
        (the_trash, do_due_work),
        (a_retired_result, do_due_work),
        (an_erasure, do_due_work),
        (a_later_upload, do_sweep),
        (a_file_that_was_set_aside, do_sweep),
    ],
)
async def test_a_removal_stays_due_until_the_copy_claims_the_store(cause, work, staging, tmp_path):
    async with started(staging, tmp_path) as ports:
        target = await cause(ports, staging)
        before = await objects(ports)
        await work(ports, staging)
        assert await objects(ports) == before
        assert target in before

        async with started(staging, tmp_path) as command:
            await claim_store(command)
        await work(ports, staging)
        assert target not in await objects(ports)


async def test_the_original_deletes_beside_its_copy_without_a_further_query(production, staging, tmp_path, monkeypatch):
    async with started(staging, tmp_path) as copy, started(production, tmp_path) as ports:
        assert not await deletes_objects(copy)
        monkeypatch.delattr(Database, "execute")
        assert await deletes_objects(ports)


async def test_only_the_database_that_claimed_last_deletes(production, staging, tmp_path):
    async with started(production, tmp_path) as original, started(staging, tmp_path) as copy:
        for claimant, other in [(copy, original), (original, copy), (copy, original)]:
            await claim_store(claimant)

            assert await other.blobs.is_shared(refresh=True)
            assert not await deletes_objects(other)
            assert await deletes_objects(claimant)


async def test_a_claim_stops_the_original_of_a_copy_in_the_same_place(production, postgres_url, tmp_path):
    async with started(production, tmp_path) as ports:
        await claim_store(ports)
    async with postgres_database(postgres_url, copy_of=production) as clone:
        # Like a disk's snapshot, it then can't be told from its original.
        await execute(clone, "UPDATE database_id SET place = NULL")
        async with started(clone, tmp_path) as ports:
            await claim_store(ports)

    async with started(production, tmp_path) as ports:
        assert not await deletes_objects(ports)


async def test_an_upgraded_database_needs_no_claim_and_its_copy_does(production, postgres_url, tmp_path):
    await execute(production, "UPDATE database_id SET place = NULL")
    async with started(production, tmp_path) as ports:
        assert await deletes_objects(ports)
    async with postgres_database(postgres_url, copy_of=production) as copy, started(copy, tmp_path) as ports:
        assert not await deletes_objects(ports)


async def test_a_running_gateway_notices_that_a_dump_was_loaded(production, tmp_path):
    async with started(production, tmp_path) as ports:
        await execute(production, "UPDATE database_id SET place = '1/16384'")
        watch = asyncio.create_task(guard_database.watch_for_clone(ports))
        await eventually(ports.blobs.is_shared, "the gateway to notice the copy")
        watch.cancel()
        assert not await deletes_objects(ports)


@pytest.fixture
def server():
    with own_server() as running:
        yield running


@pytest.fixture
def another_server():
    with unrelated_server() as running:
        yield running


@pytest.fixture
def replicated():
    with replicated_database() as servers:
        yield servers


@pytest.mark.slow
async def test_a_promoted_standby_needs_no_claim_and_another_server_does(replicated, another_server, tmp_path):
    primary, replica = replicated
    async with started(primary.url, tmp_path):
        pass
    replica.part_from(primary)
    async with started(replica.url, tmp_path) as ports:
        assert await deletes_objects(ports)

    # On both servers, the database has the same OID.
    dump = primary.run("pg_dump", "--data-only", "--inserts", "--table=database_id", primary.url)
    [row] = [line for line in dump.splitlines() if line.startswith("INSERT")]
    another_server.ask(row)
    async with started(another_server.url, tmp_path) as ports:
        assert not await deletes_objects(ports)


@pytest.mark.slow
@pytest.mark.parametrize("is_revoked", [False, True])
async def test_an_ordinary_role_tells_a_copy_even_without_the_system_identifier(is_revoked, server, tmp_path):
    server.ask("CREATE ROLE app LOGIN; GRANT ALL ON ALL TABLES IN SCHEMA public TO app")
    if is_revoked:
        server.ask("REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC")
    url = server.url.replace("test@", "app@")
    async with started(url, tmp_path) as ports:
        assert await deletes_objects(ports)
    assert server.ask("SELECT place LIKE 'unknown/%' FROM database_id") == ("t" if is_revoked else "f")

    server.ask("CREATE DATABASE staging TEMPLATE postgres")
    async with started(url.removesuffix("postgres") + "staging", tmp_path) as ports:
        assert not await deletes_objects(ports)

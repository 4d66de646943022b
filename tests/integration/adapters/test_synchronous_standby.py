"""A primary that is cut off from its synchronous standby shows commits that the standby lacks.

Nothing may rest on those.
"""

import asyncio
from contextlib import asynccontextmanager, nullcontext
from dataclasses import replace
from datetime import timedelta
from unittest.mock import AsyncMock, patch
from uuid import UUID, uuid4

import asyncpg
import httpx
import pytest

from cli.access.keys.add_api_key import add_api_key
from cli.installation import run_with_ports
from common.domain.accounts.principal import Role
from common.domain.confirmed_reads import confirmed_reads
from common.errors import Unavailable
from common.ports.blob_store import Bucket
from common.usecases.finish_deletion import finish_due_deletions
from gateway.app import create_app
from gateway.uploads.restore_original import restore_original
from tests.support.api import gateway
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.rows.store_image import file_of
from tests.support.servers.databases import execute, opened, poll
from tests.support.servers.replicas import replicated_database
from worker.upkeep.erase_accounts import erase_accounts
from worker.upkeep.sweep import sweep

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("synchronous_standby")]
WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"


@pytest.fixture(scope="module")
def primary():
    with replicated_database() as (server, _):
        yield server


class Site:
    """A gateway on the primary."""

    def __init__(self, url, store, http, ports):
        self.url = url
        self.store = store
        self.http = http
        self.ports = ports

    async def upload(self, headers=None, **form):
        return await self.http.post(
            "/api/v1/images", headers=headers, files={"image": ("cat.jpg", gateway.PICTURE)}, data=form
        )

    async def wait_for(self, standby):
        await execute(self.url, f"ALTER SYSTEM SET synchronous_standby_names = '{standby}'")
        await execute(self.url, "SELECT pg_reload_conf()")
        await poll(self.url, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'", int(standby == "*"))

    @asynccontextmanager
    async def cut_off(self, time_limit_seconds=1):
        await self.wait_for("unreachable")
        try:
            with patch.object(self.store.database, "time_limit_seconds", time_limit_seconds):
                yield
        finally:
            await self.wait_for("*")

    async def commit_locally(self, statement):
        """Leaves what a commit leaves whose wait for the standby was cancelled."""
        await execute(self.url, f"SET synchronous_commit = local; {statement}")


@pytest.fixture
async def site(primary):
    await execute(primary.url, "TRUNCATE renditions, images, deletions, idempotency_keys, chores CASCADE")
    async with opened(primary.url, 4, 30) as store:
        ports = replace(gateway.World().ports, **store.ports)
        transport = httpx.ASGITransport(create_app(gateway.DEFAULTS, ports))
        async with httpx.AsyncClient(
            transport=transport, base_url="http://gateway", headers=gateway.ALICE, trust_env=False
        ) as http:
            site = Site(primary.url, store, http, ports)
            await site.wait_for("*")
            yield site


@pytest.mark.parametrize(
    "how", [{}, {"key": "cat.jpg"}, {"headers": {"Idempotency-Key": "one"}}], ids=["plain", "key", "repeat"]
)
async def test_upload_is_accepted_only_once_the_standby_has_it(site, how):
    await site.upload(key="connects")
    async with site.cut_off():
        for _ in range(2 if how else 1):
            assert (await site.upload(**how)).status_code == 503

    accepted = await site.upload(**how)
    assert accepted.status_code == 202
    assert (Bucket.RAW, accepted.json()["id"]) in site.ports.blobs.objects


async def with_cancelled_waits(site, call):
    async with site.cut_off(30):
        running = asyncio.create_task(call)
        operator = await asyncpg.connect(site.url)
        while not (await asyncio.wait([running], timeout=0.05))[0]:
            await operator.execute(f"SELECT pg_cancel_backend(pid) {WAITING}")
        await operator.close()
    return running.result()


async def test_commit_whose_wait_an_operator_cancels_is_no_success(site):
    assert (await with_cancelled_waits(site, site.upload())).status_code == 503


async def test_read_whose_confirmation_an_operator_cancels_is_no_success(site):
    # One read only, because the connection's next call would notice the cancellation too.
    with confirmed_reads(), pytest.raises(Unavailable) as failed:
        await with_cancelled_waits(site, site.ports.images.get(uuid4()))
    assert "was cancelled" in failed.value.reason


async def test_neither_an_upload_nor_a_stranger_costs_a_confirmation(site):
    with patch("common.adapters.sql.connections.standby.Standby.confirm") as confirm:
        assert (await site.upload({"Idempotency-Key": "one", "Prefer": "wait=1"})).status_code == 202
        assert (await site.http.put("/t/unknown/file")).status_code == 403
    confirm.assert_not_called()


@pytest.mark.parametrize("query", ["", "?trashed=true"])
async def test_repeated_deletion_is_not_told_that_the_image_is_gone(site, query):
    path = f"/api/v1/images/{(await site.upload()).json()['id']}"
    async with site.cut_off():
        await site.commit_locally("DELETE FROM renditions; UPDATE images SET deleted = true")
        assert (await site.http.delete(path + query)).status_code == 503
        with patch.object(site.store.database, "time_limit_seconds", 30):
            assert (await site.http.get("/api/v1/images")).status_code == 200
    assert (await site.http.delete(path + query)).status_code == 404


async def test_repeated_revocation_is_not_told_that_the_key_is_gone(site):
    await add_api_key(site.ports.api_keys, "shop", "shop", Role.USER, None)

    def revoke(seconds):
        @asynccontextmanager
        async def open_ports(_settings, **_options):
            async with opened(site.url, 1, seconds) as store:
                yield replace(site.ports, **store.ports)

        with patch("common.wiring.open_ports", open_ports):
            return run_with_ports(gateway.DEFAULTS, lambda ports: ports.api_keys.remove_api_key("shop"))

    async with site.cut_off():
        await site.commit_locally("DELETE FROM api_keys")
        with pytest.raises(Unavailable):
            await asyncio.to_thread(revoke, 2)
    assert await asyncio.to_thread(revoke, 30) is False


async def test_no_file_goes_for_a_deletion_that_the_standby_lacks(site):
    for key in ("first", "second"):
        image_id = (await site.upload(key=key)).json()["id"]
    site.ports.blobs.objects[Bucket.PROCESSED, f"{image_id}/1"] = b"result"
    before = dict(site.ports.blobs.objects)
    async with site.cut_off():
        await site.commit_locally(
            """DELETE FROM renditions USING images WHERE images.id = image_id AND key = 'second';
            INSERT INTO deletions (id, due_at, is_image, must_list, owner)
            SELECT id, now(), true, true, owner FROM images WHERE key = 'second';
            UPDATE images SET deleted = true WHERE key = 'second'"""
        )
        await finish_due_deletions(site.ports)
        await site.commit_locally("DELETE FROM images WHERE deleted; DELETE FROM deletions")
        with pytest.raises(Unavailable):
            await sweep(site.ports, timedelta(0), AsyncMock(return_value=True))
    assert site.ports.blobs.objects == before

    assert len((await sweep(site.ports, timedelta(0), AsyncMock(return_value=True))).superfluous) == 2


async def test_no_file_goes_for_an_erasure_that_the_standby_lacks(site, monkeypatch):
    monkeypatch.setattr("worker.upkeep.erase_accounts.MIN_DURATION", timedelta(0))
    direct = await site.http.post(UPLOADS, json=announcement(gateway.PICTURE))
    site.ports.blobs.objects[Bucket.RAW, f"uploads/{direct.json()['id']}"] = gateway.PICTURE
    async with site.cut_off():
        await site.commit_locally("INSERT INTO erasures VALUES ('alice', now())")
        await erase_accounts(site.ports, asyncio.Event())
    assert site.ports.blobs.objects

    await erase_accounts(site.ports, asyncio.Event())
    assert not site.ports.blobs.objects


async def test_restored_original_stays_for_a_deletion_that_the_standby_lacks(site):
    image = await site.ports.images.get(UUID((await site.upload()).json()["id"]))
    site.ports.blobs.objects.clear()
    async with site.cut_off():
        await site.commit_locally("DELETE FROM renditions; UPDATE images SET deleted = true")
        with pytest.raises(Unavailable):
            await restore_original(site.ports, image, file_of(image, gateway.PICTURE), timedelta(0), nullcontext())
    assert site.ports.blobs.objects == {(Bucket.RAW, image.raw_key): gateway.PICTURE}

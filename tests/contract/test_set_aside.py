"""A restore costs no later original, and a deletion or an erasure leaves none. On both databases."""

import asyncio
from datetime import UTC, datetime, timedelta
from unittest.mock import AsyncMock
from uuid import UUID

import pytest
from sqlalchemy import delete

from cli.server.doctor.examine_set_aside import examine_set_aside
from cli.server.doctor.finding import Grade
from common.adapters.sql.events.tables import EVENTS
from common.config.settings import load
from common.domain.accounts.principal import pseudonym
from common.domain.ids import uuid7
from common.domain.images.set_aside import set_aside_key
from common.domain.wrong_clock import RetentionClock
from common.errors import Full, Unavailable
from common.ports.blob_store import Bucket
from tests.support.api.gateway import ADMIN, ALICE, BOB, PICTURE
from tests.support.rows.stored_rows import put_back, take_out
from tests.support.worlds.disturbed import Down
from worker.app import upkeep_policy
from worker.upkeep.do_chores import do_chores, sweep_if_due
from worker.upkeep.erase_accounts import erase_accounts
from worker.upkeep.sweep import sweep

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)


async def swept(ports, **options):
    return await sweep(ports, timedelta(0), AsyncMock(return_value=True), **options)


async def upload(world, who=ALICE):
    files = {"image": ("cat.jpg", PICTURE)}
    response = await world.http.post("/api/v1/upload", headers=who, files=files, data={"processing": "none"})
    return UUID(response.json()["id"])


async def forget(world, image_id):
    """Does to an image what restoring an earlier backup does, and returns its row."""
    row = await take_out(world.images, image_id)
    await world.images.execute(delete(EVENTS).where(EVENTS.c.image_id == image_id))
    return row


async def erase_alice(world, monkeypatch):
    monkeypatch.setattr("worker.upkeep.erase_accounts.MIN_DURATION", timedelta(0))
    assert (await world.http.delete("/api/v1/accounts/alice", headers=ADMIN)).status_code == 202
    await erase_accounts(world.ports, asyncio.Event())
    assert await world.images.erasures() == {}


def keys_of(world, image_id):
    return [key for _, key in world.blobs.objects if str(image_id) in key]


def put_aside(world, days_ago):
    image_id = uuid7()
    key = set_aside_key("", datetime.now(UTC) - timedelta(days=days_ago), str(image_id))
    world.blobs.objects[Bucket.RAW, key] = PICTURE
    return image_id


async def test_an_original_that_is_newer_than_the_database_is_set_aside(world, images):
    later = await upload(world)
    await forget(world, later)
    assert (await swept(world.ports, dry_run=True)).set_aside == {str(later)}
    assert keys_of(world, later) == [str(later)]

    found = await swept(world.ports)

    [key] = keys_of(world, later)
    assert key.startswith(f"set-aside/{pseudonym('alice')}/")
    assert key.endswith(f"/{later}.jpg")
    assert world.blobs.objects[Bucket.RAW, key] == PICTURE
    assert (found.set_aside, found.kept_aside) == ({str(later)}, 1)
    again = await swept(world.ports)
    assert (again.superfluous, again.kept_aside, again.foreign, again.unknown) == ([], 1, 0, 0)
    finding = await examine_set_aside(load(), world.blobs)
    assert (finding.level, finding.detail[:11]) == (Grade.WARNING, "1 original ")


async def test_a_move_that_is_cut_short_loses_nothing(world, images):
    for call in range(1, 100):
        later = await upload(world)
        row = await forget(world, later)

        cut = Down(world.ports, call)
        try:
            await swept(cut.ports)
            await put_back(images, row)
            await swept(cut.ports)
        except Unavailable:
            assert keys_of(world, later), cut.at
        if await images.upload(later) is None:
            await put_back(images, row)
        await swept(world.ports)

        assert keys_of(world, later) == [str(later)], cut.at
        if cut.at is None:
            break
        # Each stored key costs the sweep a call, so the loop would never reach the last one.
        await forget(world, later)
        await world.blobs.delete(Bucket.RAW, str(later))
    assert cut.calls.count("blobs.copy") == 2


async def test_workers_put_it_back_when_the_newer_database_returns(world, images):
    later = await upload(world)
    row = await forget(world, later)
    await swept(world.ports)
    await put_back(images, row)

    await do_chores(world.ports, upkeep_policy(load()))

    assert (await world.get(f"/api/v1/images/{later}/original")).content == PICTURE
    assert keys_of(world, later) == [str(later)]
    assert await world.blobs.owner_hash(Bucket.RAW, str(later)) == pseudonym("alice")


async def test_it_goes_if_the_newer_database_has_deleted_its_image(world, images):
    later = await upload(world)
    row = await forget(world, later)
    await swept(world.ports)
    await put_back(images, row)
    await world.http.delete(f"/api/v1/images/{later}", headers=ALICE)
    assert keys_of(world, later)

    await do_chores(world.ports, upkeep_policy(load()))

    assert keys_of(world, later) == []


async def test_a_deleted_images_file_is_not_set_aside(world, images):
    deleted = await upload(world)
    await world.http.delete(f"/api/v1/images/{deleted}", headers=ALICE)
    world.blobs.objects[Bucket.RAW, str(deleted)] = PICTURE  # a stalled write has landed

    found = await swept(world.ports)

    assert (keys_of(world, deleted), found.set_aside) == ([], set())


async def test_an_erasure_removes_its_accounts_files_even_if_it_has_nothing_else(world, images, monkeypatch):
    of_alice, of_bob = [await upload(world, who) for who in (ALICE, BOB)]
    for each in (of_alice, of_bob):
        await forget(world, each)
    assert (await swept(world.ports)).kept_aside == 2

    await erase_alice(world, monkeypatch)

    assert keys_of(world, of_alice) == []
    assert keys_of(world, of_bob)


async def test_only_files_from_before_an_erasure_are_not_set_aside(world, images, monkeypatch):
    await upload(world)
    before = await upload(world)
    await forget(world, before)
    await erase_alice(world, monkeypatch)
    after = uuid7()
    await world.blobs.put(Bucket.RAW, str(after), PICTURE, "image/jpeg", owner_hash=pseudonym("alice"))

    found = await swept(world.ports)

    assert (keys_of(world, before), found.set_aside) == ([], {str(after)})


async def test_files_expire_after_trash_days(world, images):
    old, young = put_aside(world, days_ago=3.1), put_aside(world, days_ago=2.9)

    await sweep_if_due(world.ports, upkeep_policy(load(trash_days=3)), AsyncMock(return_value=True))

    assert keys_of(world, old) == []
    assert keys_of(world, young)


@pytest.mark.parametrize("reason", ["clock", "doubt", "dry run"])
async def test_nothing_expires_while_something_may_be_wrong(world, images, reason):
    old = put_aside(world, days_ago=400)
    if reason == "clock":
        await images.set_retention_clock(RetentionClock(datetime.now(UTC) - timedelta(days=399)))
    if reason == "doubt":
        world.blobs.objects |= {(Bucket.RAW, str(uuid7())): PICTURE for _ in range(101)}

    await swept(world.ports, dry_run=reason == "dry run")

    assert keys_of(world, old)


async def test_on_a_full_disk_the_original_stays_and_the_rest_goes(world, images):
    unknown = uuid7()
    await upload(world)
    later = await upload(world)
    await forget(world, later)
    world.blobs.objects[Bucket.PROCESSED, f"{unknown}/1"] = PICTURE
    world.blobs.copy = AsyncMock(side_effect=Full("object store", "no room"))

    found = await swept(world.ports)

    assert (keys_of(world, later), keys_of(world, unknown), found.set_aside) == ([str(later)], [], set())

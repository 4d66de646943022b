"""What the doctor finds: each trouble has a line that names it and says what to do."""

import asyncio
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from cli.server.doctor.advice import advice_on
from cli.server.doctor.examine import examine
from cli.server.doctor.finding import Finding, Grade
from common.adapters.memory import MemoryQueue
from common.domain.diagnosis import Diagnosis
from common.domain.images.rendition import ImageStatus
from common.errors import FolderNotMigrated, Full, NotMigrated, Unavailable
from common.ports.blob_store import Bucket
from tests.support.rows.stored_rows import take_out
from tests.support.worlds.world import World

Break = Callable[[World, pytest.MonkeyPatch], None]


@pytest.fixture
def world(tmp_path: Path) -> World:
    world = World(tmp_path)
    began = world.now
    # `doctor` compares the database's clock with the real one, so it must run.
    world.images.database.clock = lambda: datetime.now(UTC) + (world.now - began)
    return world


async def found_in(world: World, seconds: float = 5) -> dict[str, Finding]:
    return {finding.what: finding for finding in await examine(world.ports, seconds)}


async def test_where_all_is_well_nothing_is_advised_and_nothing_left(world: World) -> None:
    found = await found_in(world)

    assert {finding.level for finding in found.values()} == {Grade.OK}
    assert not any(finding.advice for finding in found.values())
    assert set(found) == {
        "database",
        "clock",
        "object store",
        "pictures",
        "queue",
        "cache",
        "identity provider",
        "backlog",
    }
    assert world.blobs.objects == {}
    assert not world.images.rows


async def unavailable(*_: Any, **__: Any) -> None:
    raise Unavailable("something", "connection refused")


async def hang(*_: Any) -> None:
    await asyncio.Event().wait()


CALLS = [
    ("images", "check", "database", "POSTGRES_URL"),
    ("blobs", "put", "object store", "MINIO_ENDPOINT"),
    ("queue", "check", "queue", MemoryQueue.advice),
    ("cache", "check", "cache", "REDIS_URL"),
    ("tokens", "check", "identity provider", "KEYCLOAK_URL"),
]


@pytest.mark.parametrize(("port", "call", "what", "variable"), CALLS)
async def test_what_is_unavailable_is_named_with_its_setting(
    world: World, monkeypatch: pytest.MonkeyPatch, port: str, call: str, what: str, variable: str
) -> None:
    monkeypatch.setattr(getattr(world.ports, port), call, unavailable)

    found = await found_in(world, 60)

    assert (found[what].level, found[what].detail) == (Grade.FAILED, "connection refused")
    assert variable in found[what].advice
    alone = {what} if what != "database" else {what, "backlog"}
    assert {finding.what for finding in found.values() if finding.level is not Grade.OK} == alone


@pytest.mark.parametrize(("port", "call", "what", "variable"), CALLS)
async def test_what_times_out_is_named_with_its_setting(
    world: World, monkeypatch: pytest.MonkeyPatch, port: str, call: str, what: str, variable: str
) -> None:
    monkeypatch.setattr(getattr(world.ports, port), call, hang)

    found = await found_in(world, 0.05)

    assert (found[what].level, found[what].detail) == (Grade.FAILED, "no response in 0.05 s")
    assert variable in found[what].advice
    # On a busy machine, others may time out as well.
    assert len(found.keys() - {"pictures"}) == 7


@pytest.mark.parametrize("call", ["head", "fetch", "open", "keys", "copy"])
async def test_a_call_that_the_store_refuses_is_named_and_leaves_nothing(world, monkeypatch, call):
    monkeypatch.setattr(world.blobs, call, Mock(side_effect=Unavailable("object store", "AccessDenied: no")))

    found = (await found_in(world, 60))["object store"]

    assert (found.level, found.detail) == (Grade.FAILED, f"AccessDenied: no (in the call `{call}`)")
    assert world.blobs.objects == {}


async def test_a_write_whose_response_is_lost_leaves_nothing(world, monkeypatch):
    put = world.blobs.put

    async def put_and_fail(*arguments):
        await put(*arguments)
        await unavailable()

    monkeypatch.setattr(world.blobs, "put", put_and_fail)

    assert (await found_in(world, 60))["object store"].level is Grade.FAILED
    assert world.blobs.objects == {}


async def test_a_store_whose_copy_has_other_bytes_fails(world, monkeypatch):
    monkeypatch.setattr(world.blobs, "copy", lambda bucket, _, key, kind: world.blobs.put(bucket, key, b"", kind))

    assert "other bytes" in (await found_in(world, 60))["object store"].detail


@pytest.mark.parametrize(("port", "what"), [("blobs", "object store"), ("queue", "queue")])
async def test_a_full_store_gets_the_advice_to_make_room(
    world: World, monkeypatch: pytest.MonkeyPatch, port: str, what: str
) -> None:
    async def full() -> None:
        raise Full(what, "1000 bytes free")

    monkeypatch.setattr(getattr(world.ports, port), "check", full)

    found = (await found_in(world))[what]

    assert (found.level, found.detail) == (Grade.FAILED, "1000 bytes free")
    assert found.advice.startswith("Make room")


async def test_a_database_that_is_not_migrated(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    async def old() -> None:
        raise NotMigrated("The database is not migrated.")

    monkeypatch.setattr(world.images, "check", old)

    assert (await found_in(world))["database"].advice == "Run: image-processor migrate"


async def test_an_unmigrated_folder_gets_its_advice_once(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    error = FolderNotMigrated(f"The database is not migrated; {FolderNotMigrated.advice}")
    monkeypatch.setattr(world.images, "check", Mock(side_effect=error))

    assert str(await found_in(world)).lower().count(error.advice) == 1


@pytest.mark.parametrize(("seconds", "words"), [(5.0, "5.0 s ahead of"), (-7200.0, "7200.0 s behind")])
async def test_clocks_that_differ(world: World, seconds: float, words: str) -> None:
    world.let_pass(timedelta(seconds=seconds))

    clock = (await found_in(world))["clock"]

    assert clock.level is Grade.WARNING
    assert words in clock.detail
    assert "NTP" in clock.advice


async def test_messages_of_failed_images_are_a_warning(world: World) -> None:
    await world.image_in(ImageStatus.FAILED)

    queue = (await found_in(world))["queue"]

    assert (queue.level, queue.detail.split(" (")[0]) == (
        Grade.WARNING,
        "images.dead holds 1 messages of failed images",
    )
    assert "image-processor failed list" in queue.advice


async def test_images_that_nobody_dispatches_are_a_warning(world: World) -> None:
    await world.image_in(ImageStatus.UPLOADED)
    world.let_pass(timedelta(minutes=2))

    backlog = (await found_in(world))["backlog"]

    assert backlog.level is Grade.WARNING
    assert "worker" in backlog.advice
    # and it says since when the image has waited
    assert re.search(r"1 uploaded since 20\d\d-\d\d-\d\d \d\d:\d\d:\d\d UTC", backlog.detail)


@pytest.mark.parametrize("port", ["cache", "queue"])
async def test_redis_is_checked_before_other_checks_block_the_event_loop(world, monkeypatch, port):
    order = []

    async def respond():
        for _ in range(10):
            await asyncio.sleep(0)
        order.append("responded")

    async def block():
        order.append("blocked")

    monkeypatch.setattr(getattr(world.ports, port), "check", respond)
    monkeypatch.setattr(world.ports.tokens, "check", block)

    await found_in(world)

    assert order == ["responded", "blocked"]


@pytest.mark.slow
@pytest.mark.parametrize("bucket", Bucket)
async def test_a_store_that_lacks_the_files_of_the_rows_fails(world, bucket):
    for status in ImageStatus:
        await world.image_in(status)
    assert (await found_in(world))["pictures"].level is Grade.OK
    for key in [key for key in world.blobs.objects if key[0] == bucket]:
        del world.blobs.objects[key]

    found = (await found_in(world))["pictures"]

    assert found.level is Grade.FAILED
    assert "verify --repair" in found.advice


@pytest.mark.slow
async def test_the_sample_is_small(world):
    for _ in range(60):
        await world.image_in(ImageStatus.COMPLETED)
    world.blobs.objects.clear()

    lost, sampled = map(int, re.search(r"(\d+) of (\d+)", (await found_in(world))["pictures"].detail).groups())

    assert 0 < lost == sampled <= 24


async def test_pictures_beside_an_empty_database_get_a_warning(world):
    await take_out(world.images, (await world.image_in(ImageStatus.COMPLETED)).id)

    assert (await found_in(world))["pictures"].level is Grade.WARNING


def test_every_diagnosis_has_advice_whatever_the_reason_says():
    assert all(advice_on("any words", diagnosis) for diagnosis in Diagnosis)

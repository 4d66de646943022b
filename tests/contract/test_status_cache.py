"""The promises of StatusCache, over every adapter."""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from decimal import Decimal
from uuid import UUID

import pytest
from redis.asyncio import Redis

from common.adapters.memory import MemoryStatusCache, MemoryStatusNotifier
from common.adapters.redis import RedisClient, RedisStatusCache, RedisStatusNotifier
from common.domain.images.image import Image, OriginCopy
from common.domain.images.key_state import Awaits, Holds, KeyState, Superseded, Trashed, TrashedVersion, Unkeyed
from common.domain.images.rendition import Failure, FailureCode, ImageStatus, Result
from common.ports.status_cache import CACHED_SECONDS, DELETED_VERSION, StatusCache, StatusNotifier
from tests.support.rows.builders import image
from tests.support.rows.caches import until_heard

THEN = "2026-01-02T03:04:05Z"
STORED_FORMS = [
    (Unkeyed(), {}),
    (Holds("a"), {"key": "a"}),
    (Awaits("a"), {"wanted_key": "a"}),
    (Superseded("a"), {"former_key": "a"}),
    (Trashed(None, datetime.fromisoformat(THEN)), {"trashed_at": THEN}),
    (Trashed("a", datetime.fromisoformat(THEN)), {"trashed_key": "a", "trashed_at": THEN}),
    (TrashedVersion("a", datetime.fromisoformat(THEN)), {"former_key": "a", "trashed_at": THEN}),
    (
        TrashedVersion("a", datetime.fromisoformat(THEN), UUID(int=1)),
        {"former_key": "a", "trashed_at": THEN, "trashed_with": str(UUID(int=1))},
    ),
]


@dataclass
class Cache:
    """A status cache whose entries a test can age.

    `let_pass`: makes what is known of the image so many seconds older.
    """

    port: StatusCache
    notifier: StatusNotifier
    let_pass: Callable[[UUID, float], Awaitable[None]]


@pytest.fixture(params=["memory", "redis"])
async def cache(request: pytest.FixtureRequest) -> AsyncIterator[Cache]:
    if request.param == "memory":
        yield in_memory()
        return
    url = request.getfixturevalue("redis_url")
    async with RedisClient(url, 5) as client, Redis.from_url(url) as redis:

        async def let_pass(image_id: UUID, seconds: float) -> None:
            key = f"image:{image_id}"
            await redis.pexpire(key, await redis.pttl(key) - round(seconds * 1000))

        notifier = RedisStatusNotifier(client)
        yield Cache(RedisStatusCache(client), notifier, let_pass)
        await notifier.close()
        await client.connection_pool.disconnect()


def in_memory() -> Cache:
    now = 1000.0
    notifier = MemoryStatusNotifier()

    async def let_pass(_: UUID, seconds: float) -> None:
        nonlocal now
        now += seconds

    return Cache(MemoryStatusCache(notifier, lambda: now), notifier, let_pass)


def versions(*numbers: int) -> list[Image]:
    first = image()
    return [replace(first, version=number, width=number) for number in numbers]


async def test_put_and_notify_wakes_readers_and_keeps_the_newer_version(cache: Cache) -> None:
    older, newer = versions(1, 2)
    await until_heard(cache.notifier, cache.notifier)

    for announced in (newer, older):
        with cache.notifier.subscribe(newer.id) as notified:
            await cache.port.put_and_notify(announced)
            await asyncio.wait_for(notified.wait(), 30)
        assert await cache.port.get(newer.id) == newer


async def test_an_entry_keeps_focus_copy_and_replacement(cache: Cache) -> None:
    copy = OriginCopy(validator='W/"1"', checked_at=datetime.now(UTC))
    put = image(
        focus=(Decimal("0.3"), Decimal(1)), copy=copy, replaces=image().id, key_state=Awaits("a"), processing="none"
    )
    await cache.port.put(put)
    assert await cache.port.get(put.id) == put


@pytest.mark.parametrize(("state", "fields"), STORED_FORMS)
async def test_releases_read_each_others_key_states(redis_url: str, state: KeyState, fields: dict[str, str]) -> None:
    """Release 2.0 has these six fields, and would take an entry without them for an image outside the trash."""
    put = image(key_state=state)
    names = ("key", "wanted_key", "former_key", "trashed_at", "trashed_key", "trashed_with")

    async with RedisClient(redis_url, 5) as client, Redis.from_url(redis_url) as redis:
        await RedisStatusCache(client).put(put)
        stored = json.loads((await redis.get(f"image:{put.id}")).partition(b" ")[2])
        await redis.set(f"image:{put.id}", "1 " + json.dumps(stored | {"asks_to_replace": False}), ex=60)
        found = await RedisStatusCache(client).get(put.id)
        await client.connection_pool.disconnect()

    assert {name: stored[name] for name in names} == dict.fromkeys(names) | fields
    assert "key_state" not in stored
    assert found == put


async def test_an_image_that_was_never_put_is_unknown(cache: Cache) -> None:
    assert await cache.port.get(image().id) is None


@pytest.mark.parametrize(
    "state",
    [
        {},
        {"filename": "猫 \u2028 \"'\\ \0.jpg", "owner": ""},
        {"status": ImageStatus.FAILED, "failure": Failure(code=FailureCode.CORRUPT_IMAGE, detail="no picture")},
        {
            "status": ImageStatus.COMPLETED,
            "result": Result(key="a/1", content_type="image/png", size_bytes=1, sha256="f" * 64, width=800, height=600),
            "completed_at": datetime(2026, 1, 2, 3, 4, 5, 678901, tzinfo=UTC),
            "version": 2**31,
        },
        {"deleted": True},
    ],
    ids=["uploaded", "odd text", "failed", "completed", "deleted"],
)
async def test_an_image_comes_back_as_it_was_put(cache: Cache, state: dict[str, object]) -> None:
    put = replace(image(), **state) if "deleted" in state else image(**state)

    await cache.port.put(put)

    assert await cache.port.get(put.id) == put
    assert await cache.port.get(image().id) is None


async def test_an_older_version_never_replaces_a_newer_one(cache: Cache) -> None:
    second, third, tenth = versions(2, 3, 10)

    for put, expected in ((third, third), (second, third), (tenth, tenth), (third, tenth), (tenth, tenth)):
        await cache.port.put(put)
        assert await cache.port.get(put.id) == expected


async def test_of_versions_put_at_once_the_newest_stays(cache: Cache) -> None:
    every = versions(*range(1, 51))

    await asyncio.gather(*(cache.port.put(version) for version in (*every[::2], *every[::-2])))

    assert await cache.port.get(every[0].id) == every[-1]


@pytest.mark.parametrize("status", [ImageStatus.PROCESSING, ImageStatus.COMPLETED])
async def test_an_entry_is_forgotten_after_some_seconds(
    cache: Cache, status: ImageStatus, monkeypatch: pytest.MonkeyPatch
) -> None:
    # A hundred times as long, because Redis' own clock runs too.
    for adapter in ("memory", "redis.status_cache"):
        monkeypatch.setattr(f"common.adapters.{adapter}.CACHED_SECONDS", 100 * CACHED_SECONDS)
    put = image(status=status)
    await cache.port.put(put)

    await cache.let_pass(put.id, 100 * (CACHED_SECONDS - 1))
    assert await cache.port.get(put.id) == put

    await cache.let_pass(put.id, 100)
    assert await cache.port.get(put.id) is None


async def test_it_is_ready(cache: Cache) -> None:
    await cache.port.check()


async def test_no_version_replaces_the_entry_of_a_deleted_image(cache: Cache) -> None:
    cached, late = versions(1, 1000)
    await cache.port.put(cached)
    await cache.port.put_deleted(cached.id)
    await cache.port.put(late)
    assert (await cache.port.get(cached.id), await cache.port.version(cached.id)) == (None, DELETED_VERSION)
    await cache.let_pass(cached.id, CACHED_SECONDS)
    assert await cache.port.version(cached.id) == 0

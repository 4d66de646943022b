"""The totals that triggers keep equal the sums over the images, whoever writes, and make no writer wait."""

import asyncio
import json
from collections import Counter
from datetime import UTC, datetime, timedelta
from random import Random

import pytest
from sqlalchemy import delete, insert, select, text, update

from common.adapters.sql.images.conversions import new_image_row, new_rendition_row
from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.adapters.sql.schema.migrate import upgrade
from common.domain.ids import uuid7
from common.domain.images.image import Usage
from common.domain.jobs.job import jobs_of
from migrations import online
from tests.support.rows.builders import image
from tests.support.rows.earlier_rows import COMPLETED, insert_row, old_row, on
from tests.support.servers.databases import execute, opened, transaction
from tests.support.servers.old_databases import add_images

OWNERS = ["alice", "owner-1"]
NOW = datetime(2026, 1, 1, tzinfo=UTC)
on_postgres = pytest.mark.parametrize("database_at", [pytest.param("postgres", marks=pytest.mark.slow)], indirect=True)


@pytest.fixture
async def url(database_at):
    """A database from before the totals."""
    return await database_at("0041")


def random_upload(random):
    tags = random.sample(["a", "b", "é", "f", f"c{random.randrange(30)}"], random.randrange(4))
    return {
        "size_bytes": random.randint(1, 2**33),
        "by_source": random.random() < 0.4,
        "deleted": random.random() < 0.2,
        "trashed_at": random.choice([None, None, NOW]),
        "former_key": random.choice([None, "a"]),
        "tags": json.dumps(tags),
    }


def random_rendition(random):
    return {
        "result_size_bytes": random.choice([None, random.randint(1, 2**33)]),
        "reserved_bytes": random.randrange(2**33),
        "by_source": random.random() < 0.4,
    }


def write_old_rows(connection):
    random = Random(0)
    for number in range(12):
        first = old_row(owner=random.choice(OWNERS), **random_upload(random), **COMPLETED, has_more=True)
        first["due_at"] = NOW if first["deleted"] else None
        insert_row(connection, first)
        further = {"id": uuid7(), "upload_id": first["id"], "processing": "flop", "tags": None}
        insert_row(connection, first | further | {"asked_by": ("upload", "name", "link")[number % 3]})


async def add_at_random(connection, random):
    new = image(owner=random.choice(OWNERS))
    upload = new_image_row(new) | random_upload(random) | {"is_original_only": random.random() < 0.3}
    await connection.execute(insert(IMAGES).values(upload))
    if random.random() < 0.8:
        rendition = (
            new_rendition_row(jobs_of(new)[0], new.own_version) | random_rendition(random) | {"due_at": NOW, "cost": 1}
        )
        rendition["is_check"] = random.random() < 0.2
        if not rendition["is_check"] and random.random() < 0.5:
            rendition |= {"outcome": "completed", "result_key": "a/1"}
        await connection.execute(insert(RENDITIONS).values(rendition))
    return new.id


async def change_at_random(connection, random, image_id):
    if (chance := random.random()) < 0.2:
        await connection.execute(delete(RENDITIONS).where(RENDITIONS.c.id == image_id))
        if chance < 0.1:
            await connection.execute(delete(IMAGES).where(IMAGES.c.id == image_id))
        return
    table, values = random.choice([(IMAGES, random_upload(random)), (RENDITIONS, random_rendition(random))])
    name = random.choice(list(values))
    await connection.execute(update(table).where(table.c.id == image_id).values({name: values[name]}))


async def write_at_random(store, seed):
    random = Random(seed)
    ids = []
    for _ in range(12):
        async with store.transaction() as connection:
            for _ in range(3):
                if random.random() < 0.3 or not ids:
                    ids.append(await add_at_random(connection, random))
                else:
                    await change_at_random(connection, random, random.choice(ids))


def usage_of(images, renditions):
    charged_images = [row for row in images if not row.by_source]
    charged = [row for row in renditions if not row.by_source]
    size = sum(row.size_bytes for row in charged_images)
    size += sum(row.reserved_bytes + (row.result_size_bytes or 0) for row in charged)
    # A remake counts, even of what a source has stored.
    size += sum(row.reserved_bytes for row in renditions if row.by_source and row.outcome == "completed")
    jobs = sum(row.is_original_only for row in charged_images) + sum(not row.is_check for row in charged)
    return Usage.of(images=len(images), renditions=jobs, picture_bytes=size)


async def assert_tags(store, owner, rows, *, earlier):
    tags = sorted(Counter(tag for row in rows for tag in json.loads(row.tags or "[]")).items())
    for start in range(0, len(tags) + 1, 3):
        after = tags[start - 1][0] if start else None
        assert await store.tag_counts(owner=owner, after=after, limit=3, earlier=earlier) == tags[start : start + 3]


async def assert_exact(store):
    everybodys = (await store.execute(select(IMAGES).where(~IMAGES.c.deleted))).all()
    for owner in (*OWNERS, None):
        rows = [row for row in everybodys if owner in (None, row.owner)]
        listed = [row for row in rows if not row.trashed_at]
        await assert_tags(store, owner, listed, earlier=True)
        await assert_tags(store, owner, [row for row in listed if not row.former_key], earlier=False)
        if owner:
            renditions = (await store.execute(select(RENDITIONS).where(RENDITIONS.c.owner == owner))).all()
            assert await store.usage(owner) == usage_of(rows, renditions)


async def test_totals_equal_the_sums_after_random_writes_and_go_with_an_erasure(url):
    await on(url, write_old_rows)
    await asyncio.to_thread(upgrade, url)
    async with opened(url, 4) as store:
        for seeds in ([1], [2, 3, 4, 5], [6]):
            await asyncio.gather(*(write_at_random(store, seed) for seed in seeds))
            await assert_exact(store)
        assert (await store.execute(text("SELECT count(*) FROM total_changes"))).scalar_one() < 64

        await store.begin_erasure("alice")
        for table in (RENDITIONS, IMAGES):
            await store.execute(delete(table).where(table.c.owner == "alice"))
        await store.end_erasure("alice", (await store.erasures())["alice"])

        names = await store.execute(text("SELECT owner FROM totals UNION SELECT owner FROM total_changes"))
        assert names.scalars().all() == ["owner-1"]
        await assert_exact(store)


@on_postgres
async def test_writes_between_the_steps_of_the_migration_count_once(url, monkeypatch):
    await add_images(url, 50)
    loop = asyncio.get_running_loop()
    commit = online.commit

    def commit_and_write():
        commit()
        change = "UPDATE images SET size_bytes = size_bytes + 1, tags = json_build_array('t' || size_bytes)"
        asyncio.run_coroutine_threadsafe(execute(url, change), loop).result()

    monkeypatch.setattr(online, "commit", commit_and_write)
    await asyncio.to_thread(upgrade, url)

    async with opened(url) as store:
        await assert_exact(store)


@pytest.mark.slow
async def test_writers_do_not_wait_for_an_open_transaction_that_has_folded(database):
    async with opened(database) as store, transaction(database) as slow:
        for number in range(50):
            await store.add(image(owner=f"owner-{number % 7}"), timedelta(0))
        await slow.execute("""UPDATE images SET size_bytes = 7, tags = '["a"]'; SET CONSTRAINTS ALL IMMEDIATE""")
        assert await slow.fetchval("SELECT count(*) FROM total_changes") == 0

        await store.add(image(owner="owner-1"), timedelta(0))
        await write_at_random(store, 1)
        await assert_exact(store)

        await slow.execute("COMMIT")
        await assert_exact(store)

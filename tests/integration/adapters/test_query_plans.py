"""How the databases come to the rows: every statement of the stores, as they send it, finds what it needs in an index.

On PostgreSQL the plan is the one that a connection comes to keep, over 100,000 rows with statistics, run with EXPLAIN
ANALYZE: what is held against a limit is how many rows were read, so that a sort or a filter over many rows is found
out, too.
"""

import re
import sqlite3
from collections.abc import AsyncIterator, Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta
from functools import partial
from hashlib import md5
from itertools import product
from operator import methodcaller
from typing import Any
from uuid import UUID

import asyncpg
import pytest
from sqlalchemy import select

from common.adapters.sql.events.log import BEGINNING
from common.adapters.sql.images.keys.image_keys import finish_replacements
from common.adapters.sql.images.listing.folders import FEW_KEYS, NEXT_IMAGES
from common.adapters.sql.jobs.claim import trading_turns
from common.adapters.sql.jobs.scheduler import NEXT_TURNS, OF_LANE, ONE, lane_name, new_turn
from common.domain.accounts.audit_filter import AuditFilter
from common.domain.events.webhook import Webhook
from common.domain.ids import uuid7
from common.domain.images.change import Change
from common.domain.images.image import IdempotencyKey
from common.domain.images.image_selection import ImageSelection
from common.domain.images.list_filter import AnyOf, ListFilter
from common.domain.images.rendition import Failure, FailureCode, ImageStatus, Result
from common.domain.images.retention_rule import AnnouncedRule, Expiring, RetentionRule
from common.domain.jobs.completion import MAX_BATCH
from common.domain.jobs.job import Lane
from common.domain.jobs.job_selection import JobPosition, JobSelection
from common.domain.jobs.report import ListedState
from common.domain.sources.variant import VariantId, VariantUse
from tests.support.rows.builders import cause, image, job, rendition_of, several
from tests.support.rows.plans import Call, explained
from tests.support.rows.stored_rows import END_JOB
from tests.support.rows.stores import SqlStores
from tests.support.servers.databases import OTHERS as SESSIONS
from tests.support.servers.databases import execute, opened, poll, postgres_database, recorded
from tests.support.servers.replicas import own_server

pytestmark = pytest.mark.slow

HOUR = timedelta(hours=1)
RESULT = Result(key="a/1", content_type="image/jpeg", size_bytes=1, sha256="0" * 64, width=1, height=1)
FAILURE = Failure(code=FailureCode.CORRUPT_IMAGE, detail="It ends before its end.")


# 100,000 images of 200 owners, one a second, of which 3 failed and 100 wait; 50 of these are due.
_MANY_ROWS = """
WITH numbered AS (
    SELECT (lpad(to_hex(1700000000000 + n * 1000), 12, '0') || '70008' || left(md5(n::text), 15))::uuid AS id,
           n, 'owner-' || n % 200 AS owner, to_timestamp(1700000000 + n) AS at,
           CASE WHEN n IN (1000, 2000, 3001) THEN 'failed' WHEN n % 1000 = 7 THEN 'queued'
           ELSE 'completed' END AS status
    FROM generate_series(1, 100000) AS n
), uploads AS (
    INSERT INTO images (id, owner, filename, content_type, size_bytes, sha256, width, height, priority, version,
                        created_at, updated_at, request_id)
    SELECT id, owner, 'cat.jpg', 'image/jpeg', 1, repeat('0', 64), 1, 1, 'normal', 0, at, at, '' FROM numbered
)
INSERT INTO renditions (id, image_id, owner, processing, priority, fence, attempts, reserved_bytes, cost, outcome,
                        result_key, failure_code, created_at, updated_at, asked_by,
                        state, account, urgency, turn, due_at, queued_at, image_version)
SELECT id, id, owner, '', 'normal', 1, 1, 0, 1, nullif(status, 'queued'),
       CASE WHEN status = 'completed' THEN 'a/1' END, CASE WHEN status = 'failed' THEN 'corrupt-image' END,
       at, at, 'upload', state, account, urgency, turn, due_at, at, 0
FROM numbered LEFT JOIN LATERAL (
    SELECT 'queued' AS state, 0 AS turn, 'images of ' || owner AS account, 1 AS urgency,
           now() + (n - 50000) * interval '1 s' AS due_at
    WHERE status = 'queued'
) AS job ON true
"""
# Gives each image a second rendition, which is completed.
_SECOND_RENDITIONS = """
INSERT INTO renditions (id, image_id, owner, processing, priority, reserved_bytes, cost, outcome, result_key,
                        created_at, updated_at, asked_by)
SELECT md5(id::text)::uuid, id, owner, 'flip', priority, 0, 1, 'completed', 'b/1', created_at, created_at, 'upload'
FROM images
"""
# The same, but the jobs pause before a retry.
_MANY_RETRIES = _MANY_ROWS.replace("'queued' AS state, 0 AS turn", "'delayed' AS state, NULL::bigint AS turn")


# 20,000 idempotency keys of the last 25 hours, of which those of the last 24 are alive.
_MANY_DELETIONS = """
INSERT INTO deletions (id, due_at, is_image, must_list, owner)
SELECT gen_random_uuid(), now() - n * interval '1 s', false, false, 'gone' FROM generate_series(1, 5000) AS n
"""
_MANY_KEYS = """
INSERT INTO idempotency_keys (owner, key, fingerprint, image_id, created_at)
SELECT 'owner-' || n % 200, n::text, '1', gen_random_uuid(), now() - n * interval '4.5 s' \
FROM generate_series(1, 20000) AS n
"""


def id_of(number: int) -> UUID:
    """Of the image of that number."""
    # as in the rows above
    return UUID(f"{1_700_000_000_000 + number * 1000:012x}70008{md5(str(number).encode()).hexdigest()[:15]}")  # noqa: S324


async def set_triggers(url: str, action: str, *names: str) -> None:
    """Enables or disables triggers of `images`.

    Those for texts and totals take most of the time of a bulk insert.
    """
    await execute(url, "ALTER TABLE images " + ", ".join(f"{action} TRIGGER images_{name}" for name in names))


@pytest.fixture(scope="module")
def template() -> Iterator[str]:
    """A migrated database on a server that does nothing else.

    Autovacuum's snapshots, which other databases' transactions make older, would keep a test's VACUUM from marking
    pages as visible. The planner then avoids index-only scans.
    """
    with own_server("autovacuum=off") as server:
        yield server.url


@pytest.fixture(scope="module")
async def large(template: str) -> AsyncIterator[str]:
    async with postgres_database(template, template) as url:
        await set_triggers(url, "DISABLE", "texts_added")
        await execute(url, _MANY_ROWS)
        await execute(url, _MANY_KEYS)
        await execute(url, _MANY_DELETIONS)
        await execute(url, "VACUUM ANALYZE images, renditions, idempotency_keys, total_changes, deletions")
        yield url


@pytest.fixture
async def empty(template: str) -> AsyncIterator[str]:
    """A migrated database for one test, which needs rows and statistics of its own.

    It keeps no texts and no usage.
    """
    async with postgres_database(template, template) as url:
        await set_triggers(url, "DISABLE", "texts_added", "texts_changed", "counted")
        await execute(url, "ALTER TABLE renditions DISABLE TRIGGER renditions_counted")
        yield url


WAITING = id_of(90_007)

OF_ONE_IMAGE: dict[str, Call] = {
    "get": lambda store: store.get(id_of(500)),
    "mark_queued": lambda store: store.mark_queued(WAITING, 1, HOUR),
    "claim": lambda store: store.claim(WAITING, HOUR),
    "renew": lambda store: store.renew(WAITING, 1, HOUR),
    "complete": lambda store: store.complete(WAITING, 1, RESULT),
    "requeue": lambda store: store.requeue(WAITING, 1, HOUR, cause("away"), outage=True),
    "fail": lambda store: store.fail(WAITING, 1, FAILURE, HOUR),
    "finish": lambda store: store.finish(id_of(2000), 1),
}


@pytest.mark.parametrize("call", OF_ONE_IMAGE.values(), ids=OF_ONE_IMAGE)
async def test_what_concerns_one_image_reads_only_its_rows(large: str, call: Call) -> None:
    statements = await explained(large, call)
    # If these two change nothing, they ask whether the job is a replacement's.
    assert 1 <= len(statements) <= 1 + (call in (OF_ONE_IMAGE["complete"], OF_ONE_IMAGE["fail"]))
    for found in statements:
        assert re.search("using (images|renditions)_pkey", found.plan), found.plan
        # A job's statement also looks whether its image has another rendition.
        assert 1 <= found.rows_read <= 2, found.plan


async def test_a_retry_reads_only_its_page_of_30000_failed_jobs(empty: str) -> None:
    await execute(empty, _MANY_ROWS.replace("100000", "30000").replace("n IN (1000, 2000, 3001)", "true"))
    await execute(empty, "ANALYZE images, renditions")

    failed = JobSelection(state="failed", code=FAILURE.code)
    _, page = await explained(empty, lambda store: store.job_ids(failed, before=id_of(15_000), limit=1000))
    retrying = await explained(empty, lambda store: store.retry_failed(*map(id_of, range(1, 101))))

    assert page.rows_read <= 1001, page.plan
    # Each is locked, read from the locked ones, and changed.
    assert [each.plan for each in retrying if each.rows_read > 300] == []


async def test_a_page_of_a_cancellation_reads_a_bounded_part_of_the_backlog(empty: str, monkeypatch) -> None:
    monkeypatch.setattr("common.adapters.sql.jobs.selection.MAX_READ", 500)
    await execute(empty, _MANY_ROWS.replace("100000", "10000").replace("n % 1000 = 7", "n > 3500"))
    await execute(empty, "ANALYZE images, renditions")
    rare = JobSelection(state="cancellable", owner="owner-1", tag="rare")

    async def cancel(store):
        # The second page ends where the completed jobs begin.
        for before in (None, id_of(3600)):
            await store.job_ids(rare, before=before, limit=100)
        await store.cancel(*map(id_of, range(5000, 5010)))

    for found in await explained(empty, cancel):
        assert found.rows_read <= 510, found.plan


async def test_an_idempotency_key_is_looked_up_by_its_owner_and_text(large: str) -> None:
    key = IdempotencyKey(text="a key", fingerprint="1")
    async with opened(large, 1) as store:
        await store.add(image(owner="alice"), HOUR, key)
    *_, taking, looking_up, reading = await explained(large, lambda store: store.add(image(owner="alice"), HOUR, key))
    assert "Conflict Arbiter Indexes: idempotency_keys_pkey" in taking.plan
    assert "using idempotency_keys_pkey" in looking_up.plan
    assert "using images_pkey" in reading.plan
    assert max(looking_up.rows_read, reading.rows_read) <= 1


async def test_a_deletion_finds_the_image_and_its_key(large: str) -> None:
    found = await explained(large, lambda store: store.mark_deleted(id_of(700), None, HOUR))
    plans = "\n".join(each.plan for each in found)
    assert "using images_pkey" in plans
    assert "using idempotency_keys_image" in plans
    assert max(each.rows_read for each in found) <= 1, plans


async def test_a_finished_deletion_is_removed_by_its_id(large: str) -> None:
    [found] = await explained(large, lambda store: store.remove(id_of(500)))
    assert "using images_pkey" in found.plan
    assert "using deletions_pkey" in found.plan
    assert found.rows_read <= 1


async def test_without_the_index_of_what_is_due_everything_would_be_read(large: str) -> None:
    # so that the tests here are known to see it
    [found] = await explained(
        large,
        lambda store: store.take_due(10, HOUR),
        without="jobs_dispatch, jobs_owner_dispatch, jobs_state",
    )
    assert found.rows_read > 90_000


async def test_due_work_is_found_in_the_first_rows_of_two_indexes(large: str) -> None:
    [found] = await explained(large, lambda store: store.due_work())
    assert "using jobs_dispatch" in found.plan
    assert found.rows_read <= 3, found.plan  # a job, a deletion and a turn


async def test_taking_what_is_due_reads_the_partial_index(large: str) -> None:
    [found] = await explained(large, lambda store: store.take_due(10, HOUR))
    assert "Index Scan using jobs_dispatch" in found.plan
    assert found.rows_read < 100


@pytest.mark.parametrize("before", [None, uuid7()], ids=["first", "later"])
async def test_a_page_of_an_owner_reads_that_ones_index(large: str, before: UUID | None) -> None:
    page, whole = await explained(large, methodcaller("page", ListFilter(owner="owner-7"), before=before, limit=21))
    assert "Index Scan Backward using images_owner" in page.plan
    assert max(page.rows_read, whole.rows_read) <= 21, whole.plan


async def test_what_an_owner_has_stored_is_read_from_the_totals(large: str) -> None:
    [found] = await explained(large, lambda store: store.usage("owner-8"))
    assert not re.search(" on (images|renditions)", found.plan)
    assert found.rows_read <= 201, found.plan


async def test_a_sources_bytes_are_added_up_and_freed_by_their_index(empty: str) -> None:
    rows = _MANY_ROWS.replace("100000", "20000").replace("request_id)", "request_id, by_source, charged_to, use_score)")
    await execute(empty, rows.replace("'' FROM numbered", "'', true, 'shop-' || n % 2, n % 30 FROM numbered"))
    await execute(empty, "UPDATE renditions SET by_source = true")
    await execute(empty, "VACUUM ANALYZE images, renditions")

    [added_up] = await explained(empty, lambda store: store.charged_bytes("shop-0"))
    freeing = await explained(empty, lambda store: store.free_bytes("shop-0", 10**9, 20))

    assert "Index Only Scan using images_charged" in added_up.plan
    assert max(each.rows_read for each in freeing) <= 60


async def test_variants_are_recorded_added_up_and_freed_by_their_indexes(large: str) -> None:
    many = (
        "SELECT id, 'v' || n, 'shop-' || get_byte(uuid_send(id), 15) % 4, n, 1, now() "
        "FROM images, generate_series(1, 2) AS n"
    )
    await execute(large, f"INSERT INTO variants (image_id, name, source, size_bytes, use_score, made_at) {many}")
    await execute(large, "VACUUM ANALYZE variants")
    uses = {VariantId(id_of(number), "v3"): VariantUse(1, datetime.now(UTC)) for number in range(500, 505)}

    [added_up] = await explained(large, lambda store: store.charged_bytes("shop-0"))
    assert "Index Only Scan using variants_by_use" in added_up.plan
    for call in (
        lambda store: store.record("shop-0", uses, 2, 2),
        lambda store: store.of_image(id_of(500)),
        lambda store: store.mark_used("shop-0", [id_of(500)], 2),
        lambda store: store.lend_placeholders({id_of(500): (True, RESULT)}),
        lambda store: store.free_bytes("shop-0", 5, 20),
    ):
        for each in await explained(large, call):
            assert each.rows_read <= 60, each.plan


async def test_keys_and_replacements_are_found_by_their_indexes(empty: str) -> None:
    await execute(empty, _MANY_ROWS.replace("100000", "20000").replace("n % 200", "0"))
    await execute(empty, "UPDATE images SET key = id::text, sha256 = md5(id::text)")
    await execute(empty, "VACUUM ANALYZE images, renditions")
    upload = job(id=id_of(500), owner="owner-0")

    [by_key] = await explained(empty, lambda store: store.by_key("owner-0", str(upload.id)))
    [ended] = await explained(empty, lambda store: finish_replacements(store.database))

    assert ("using images_key" in by_key.plan, by_key.rows_read) == (True, 1)
    assert ("images_replacing" in ended.plan, ended.rows_read) == (True, 0)

    # A repeat inserts nothing, so its statements can run again.
    checksum = md5(str(upload.id).encode(), usedforsecurity=False).hexdigest()
    repeat = image(owner="owner-0", key=str(upload.id), sha256=checksum)
    adding = await explained(empty, lambda store: store.add(repeat, HOUR, asks_to_replace=True, has_default_steps=True))

    [waiting] = [each for each in adding if "images_replacing" in each.plan]
    assert waiting.rows_read <= 1


async def test_the_trash_and_earlier_versions_are_found_by_their_indexes(large: str) -> None:
    async def move(store: SqlStores) -> None:
        await store.change(id_of(900), None, Change(key="a", sets_key=True))
        await store.change(id_of(900), None, Change(trashed=True))
        await store.trashed_with(id_of(900))
        await store.change(id_of(900), None, Change(trashed=False))
        await store.change(id_of(900), None, Change(key=None, sets_key=True))

    [old] = await explained(large, lambda store: store.trashed_before(datetime.now(UTC), 100))
    [linked] = await explained(large, lambda store: store.rendition(id_of(500), ""))
    # the test's own id
    await execute(large, f"UPDATE images SET key = 'before' WHERE id = '{id_of(900)}'")  # noqa: S608
    moving = await explained(large, move)

    assert re.search("using images_(trashed|to_purge) ", old.plan), old.plan
    assert any("images_former_key" in each.plan for each in moving)
    assert any("images_trashed_with" in each.plan for each in moving)
    assert [each.plan for each in (old, linked, *moving) if each.rows_read > 5] == []


@pytest.mark.parametrize(("tag", "key_prefix"), [("user:4", None), (None, "users/4/"), (None, "a/" * 9)])
async def test_a_deletion_reads_only_what_matches(large: str, tag: str | None, key_prefix: str | None) -> None:
    selection = ImageSelection(owner="owner-0", tag=tag, key_prefix=key_prefix, with_trash=True)

    reads = await explained(large, lambda store: store.candidate_ids(selection, before=id_of(90_000), limit=200))

    assert [each.plan for each in reads if each.rows_read > 5] == []
    assert any("images_other_key" in each.plan for each in reads) == (tag is None)


# Of 20,000 images, the oldest 5,000 are in `archive/`, and a few others have the tag `rare`.
_MANY_FOLDERS = """
UPDATE images SET sha256 = md5(id::text) || md5(''), tags = CASE WHEN n % 2000 = 1 THEN '["common","rare"]' \
ELSE '["common"]' END,
    key = CASE WHEN n <= 5000 THEN 'archive/' || n WHEN n % 2000 = 0 THEN 'small/' || n \
WHEN n % 2000 = 2 THEN 'photos/z/' || n
               WHEN n % 2 = 0 THEN 'photos/IMG_' || n ELSE 'products/' || n || '/front' END
FROM (SELECT id AS its_id, row_number() OVER (ORDER BY id) AS n FROM images) AS numbered WHERE id = its_id
"""
# Filters, and how many rows a page may read.
BY_FOLDER: list[tuple[dict[str, Any], int]] = [
    *(
        ({"key_prefix": prefix}, 50)
        for prefix in ("small/", "photos/", "archive/", "nothing/", "products/", "sm", "photos/IMG_600")
    ),
    *(({"key_prefix": prefix}, FEW_KEYS + 100) for prefix in ("arch", "products")),
    ({"key_prefix": "p"}, FEW_KEYS + 2 * NEXT_IMAGES + 100),
    # and the sample
    ({"key_prefix": "archive/", "status": ImageStatus.COMPLETED, "name": "cat"}, 50 + 5 * 21),
    ({"key_prefix": "archive/", "status": ImageStatus.FAILED}, 50),
    ({"key_prefix": "archive/", "tags": ["common"]}, 300),
    ({"key_prefix": "products/", "tags": ["rare"]}, 300),
    ({"sha256": "f" * 64}, 5),
    ({"sha256": "f" * 64, "key_prefix": "photos/", "tags": ["common"]}, 5),
    # The page, and then each of its images with its renditions.
    ({}, 2 * 21),
]


async def test_folders_and_hashes_are_found_without_reading_other_images(empty: str) -> None:
    await execute(empty, _MANY_ROWS.replace("100000", "20000").replace("n % 200", "(n % 100 = 0)::int"))
    await set_triggers(empty, "ENABLE", "texts_changed")
    await execute(empty, _MANY_FOLDERS)
    await execute(empty, "VACUUM ANALYZE")
    calls: list[tuple[Call, int]] = []
    for owner, oldest_first in (("owner-0", False), (None, True)):
        for filters, most in BY_FOLDER:
            wanted = ListFilter(**{"owner": owner, "oldest_first": oldest_first} | filters)
            # At the old end of the top level, no image begins with `p`, so all that do are sorted.
            if not (oldest_first and filters == {"key_prefix": "p"}):
                calls.append((methodcaller("page", wanted, before=None, limit=21), most))
        for prefix in ("", "products/", "products/1", "photos/"):
            calls.append((methodcaller("folders", owner=owner, key_prefix=prefix, after=None, limit=101), 310))
    any_of = AnyOf(keys=[f"archive/{n}" for n in range(100)], sha256s=[f"{n:064}" for n in range(100)])
    wanted = ListFilter(owner="owner-0", any_of=any_of, earlier=False, oldest_first=True)
    calls.append((methodcaller("page", wanted, before=None, limit=101), 500))

    many = []
    for call, most in calls:
        found = await explained(empty, call)
        if sum(each.rows_read for each in found) > most:
            many += [str(call), *(each.plan for each in found)]
    assert not many, "\n".join(many)


OF_THE_TRASH: list[Call] = [
    methodcaller("page", ListFilter(owner=owner, status=status, trashed=True), before=before, limit=21)
    for owner, status, before in (
        ("owner-0", None, None),
        ("owner-0", ImageStatus.COMPLETED, uuid7()),
        (None, None, uuid7()),
    )
]
COUNTING = methodcaller("tag_counts", owner="owner-0", after=None, limit=101, earlier=False)


async def test_the_trash_and_earlier_versions_are_found_without_reading_other_images(empty: str) -> None:
    await execute(empty, _MANY_ROWS.replace("100000", "10000").replace("n % 200", "0"))
    # a constant
    await execute(empty, f"UPDATE images SET trashed_at = now(), tags = '[\"a\"]' WHERE id < '{id_of(500)}'")  # noqa: S608
    # a constant
    await execute(empty, f"UPDATE images SET former_key = 'a', tags = '[\"a\"]' WHERE id > '{id_of(9500)}'")  # noqa: S608
    await execute(empty, "VACUUM ANALYZE")
    for call in (*OF_THE_TRASH, COUNTING):
        found = await explained(empty, call)
        assert [each.plan for each in found if each.rows_read >= 100] == []


RARE: list[tuple[str, dict[str, Any]]] = [
    ("renditions_failed", {"status": ImageStatus.FAILED}),
    ("jobs_state", {"status": ImageStatus.UPLOADED}),
    ("images_former_key", {"only_earlier": True}),
]


async def test_rare_images_are_listed_without_reading_those_with_renditions(empty: str, sqlite_url: str) -> None:
    await execute(empty, _MANY_ROWS.replace("100000", "4000").replace("n % 200", "0"))
    await execute(
        empty, "UPDATE images SET former_key = 'a' WHERE id IN (SELECT id FROM renditions WHERE outcome = 'failed')"
    )
    await execute(empty, _SECOND_RENDITIONS)
    await execute(empty, "VACUUM ANALYZE images, renditions")
    for (index, filters), owner in product(RARE, (None, "owner-0")):
        call = methodcaller("page", ListFilter(owner=owner, **filters), before=None, limit=21)
        for found in await explained(empty, call):
            assert found.rows_read < 100, found.plan
        async with opened(sqlite_url, 1) as store:
            ran = recorded(store)
            await call(store)
            steps = await _steps(store, *ran[-1])
        assert (steps[0].endswith("id=?)"), index in str(steps)) == (True, True), steps


async def test_a_backlog_is_listed_without_reading_the_completed_images(empty: str, monkeypatch) -> None:
    monkeypatch.setattr("common.adapters.sql.images.listing.rare_images.MAX_RARE_ROWS", 50)
    monkeypatch.setattr("common.adapters.sql.images.listing.catalog.NEXT_IMAGES", 50)
    rows = _MANY_ROWS.replace("100000", "6000").replace("n % 1000 = 7", "n > 4000")
    await execute(empty, rows.replace("'queued' AS state", "'new' AS state"))
    await execute(empty, "ANALYZE images, renditions")

    uploaded = methodcaller("page", ListFilter(status=ImageStatus.UPLOADED), before=None, limit=21)
    for found in await explained(empty, uploaded):
        assert found.rows_read <= 200, found.plan


async def test_a_former_key_is_found_in_its_index(empty: str, sqlite_url: str) -> None:
    await execute(empty, _MANY_ROWS.replace("100000", "2000").replace("n % 200", "0"))
    await execute(empty, "UPDATE images SET former_key = id::text")
    await execute(empty, "ANALYZE images, renditions")
    for owner, before in product((None, "owner-0"), (None, uuid7())):
        call = methodcaller("page", ListFilter(owner=owner, former_key="a"), before=before, limit=21)
        for found in await explained(empty, call):
            assert ("images_former_key" in found.plan, found.rows_read < 100) == (True, True), found.plan
        async with opened(sqlite_url, 1) as store:
            ran = recorded(store)
            await call(store)
            steps = await _steps(store, *ran[-1])
        assert "INDEX images_former_key (former_key=?" in str(steps), steps
        assert "id=?" in steps[0] or "former_key=?" in steps[0], steps


async def test_sqlite_lists_the_trash_and_images_outside_their_windows_in_their_indexes(sqlite_url: str) -> None:
    async with opened(sqlite_url, 1) as store:
        ran = recorded(store)
        for call in OF_THE_TRASH:
            await call(store)
            steps = str(await _steps(store, *ran[-1]))
            assert ("_in_trash" in steps, "FOR ORDER BY" in steps) == (True, False), steps
        await store.page(ListFilter(owner="owner-0", public=False), before=None, limit=21)
        steps = str(await _steps(store, *ran[-1]))
        assert ("images_public_from" in steps, "images_public_until" in steps) == (True, True), steps


@pytest.mark.parametrize("before", [None, uuid7()], ids=["first", "later"])
async def test_a_page_of_all_owners_reads_the_primary_key(large: str, before: UUID | None) -> None:
    page, whole = await explained(large, lambda store: store.page(ListFilter(), before=before, limit=21))
    assert "Index Scan Backward using images_pkey" in page.plan
    assert max(page.rows_read, whole.rows_read) <= 21, whole.plan


@pytest.mark.parametrize("owner", [None, "owner-0", "owner-7", "nobody"])
@pytest.mark.parametrize("status", ImageStatus)
async def test_a_page_of_one_status_never_reads_everything_to_find_a_few(
    large: str, owner: str | None, status: ImageStatus
) -> None:
    found = await explained(
        large, lambda store: store.page(ListFilter(owner=owner, status=status), before=None, limit=21)
    )
    assert "Seq Scan" not in "".join(each.plan for each in found)
    # of 100,000; the most is what one owner has, and all that wait, to find what is both,
    # with what the tests before have left of rows that they changed
    assert sum(each.rows_read for each in found) <= 1_100


OF_RENDITIONS: dict[str, Call] = {
    "rendition": lambda store: store.rendition(id_of(500), "resize:7"),
    "claim_others": lambda store: store.claim_others(job(id=id_of(500), has_others=True), HOUR),
    "failures": lambda store: store.failures(owner=None, before=None, limit=21),
}


@pytest.mark.parametrize("call", OF_RENDITIONS.values(), ids=OF_RENDITIONS)
async def test_renditions_are_found_by_their_upload(large: str, call: Call) -> None:
    for found in await explained(large, call):
        assert "Seq Scan" not in found.plan
        # Three have failed. Each is read again, to see whether its image has others.
        assert found.rows_read <= 6


@pytest.mark.parametrize("after", [None, UUID(int=(1_700_000_050_000 << 80))], ids=["first", "later"])
async def test_a_scan_reads_the_primary_key(large: str, after: UUID | None) -> None:
    found = await explained(large, lambda store: store.scan(after, 1000))
    plans = "\n".join(each.plan for each in found)
    assert "Scan using images_pkey" in plans
    assert "Scan using renditions_pkey" in plans
    # Each rendition is read again, to see whether its image has others.
    assert max(each.rows_read for each in found) <= 2 * 1000, plans


async def test_forgetting_keys_reads_those_that_are_old(large: str) -> None:
    [found] = await explained(large, lambda store: store.forget_expired_keys(10))
    assert "Index Scan using idempotency_keys_age" in found.plan
    assert "Seq Scan" not in found.plan
    assert found.rows_read <= 100


async def test_the_backlog_reads_what_is_not_completed(large: str) -> None:
    found = await explained(large, lambda store: store.backlog())
    # of webhooks and API keys there are few
    assert not any(re.search("Seq Scan(?! on (webhooks|api_keys))", each.plan) for each in found)
    # the hundred that wait, a few times
    assert sum(each.rows_read for each in found) <= 400


async def test_a_large_backlog_is_read_once_for_all_programs(empty: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("common.adapters.sql.jobs.backlog.SMALL_BACKLOG", 50)
    monkeypatch.setattr("common.adapters.sql.jobs.backlog.LIFETIME_PER_JOB", HOUR)
    await execute(
        empty, _MANY_ROWS.replace("100000", "6000").replace("n % 1000 = 7", "n > 3001").replace("n - 50000", "n")
    )
    await execute(empty, "ANALYZE images, renditions")
    async with opened(empty, 1) as store:
        assert (await store.figures()).jobs.waiting == 2999
    for name in ("backlog", "figures"):
        found = await explained(empty, methodcaller(name))
        assert sum(each.rows_read for each in found) <= 200, [each.plan for each in found]


async def test_jobs_are_listed_without_reading_a_backlog(empty: str, sqlite_url: str) -> None:
    of_one_owner = _MANY_ROWS.replace("100000", "8000").replace("n % 200", "0")
    await execute(empty, of_one_owner.replace("n % 1000 = 7", "n > 3001").replace("n - 50000", "n"))
    await execute(empty, "ANALYZE images, renditions")

    async def list_all(store: SqlStores) -> None:
        middle = JobPosition(datetime.now(UTC) + 1.5 * HOUR, id_of(5400))
        for page in product(ListedState, (None, "owner-0", "other"), (None, middle)):
            await store.list_jobs(*page, 10)

    assert [each.plan for each in await explained(empty, list_all) if each.rows_read > 20] == []
    async with opened(sqlite_url, 1) as store:
        ran = recorded(store)
        await list_all(store)
        steps = {step for asked in list(ran) for step in await _steps(store, *asked)}
    steps.remove("SCAN renditions USING INDEX renditions_failed")  # it has only the failed ones, in the list's order
    steps -= {"MATERIALIZE page", "CO-ROUTINE page", "SCAN page", "CORRELATED SCALAR SUBQUERY 1"}
    assert all(step.startswith("SEARCH") and "images_owner" not in step for step in steps), steps


async def test_deletions_that_are_due_read_their_index(large: str) -> None:
    [found] = await explained(large, lambda store: store.take_due_deletions(10, HOUR))
    assert "Index Scan using deletions_due" in found.plan
    assert found.rows_read <= 100


async def test_an_owners_due_images_are_found_without_reading_those_of_another(empty: str) -> None:
    # All are due, and PostgreSQL's statistics know only one owner.
    retries = _MANY_RETRIES
    await execute(empty, retries.replace("100000", "20000").replace("n % 1000 = 7", "true").replace("n % 200", "0"))
    await execute(empty, "ANALYZE images, renditions")
    await execute(empty, "UPDATE renditions SET owner = 'owner-1' WHERE created_at > to_timestamp(1700019996)")
    [found] = await explained(empty, lambda store: store.take_due(2, HOUR, after_owner="owner-0"))
    assert found.rows_read <= 20, found.plan


async def select_new_turn(store: SqlStores, owner: str) -> None:
    """Executes the part of an upload that reads.

    `explained` leaves the INSERT out.
    """
    turn = select(new_turn(OF_LANE, ONE, is_postgres=store.database.is_postgres).label("turn"))
    await store.database.rows(store.database.prepared(turn), {"of_lane": lane_name(Lane(owner))})


async def trade_turns(store: SqlStores, owner: str, turn: int) -> None:
    trade = {"of_lane": lane_name(Lane(owner)), "of_turn": turn}
    await store.database.rows(store.database.prepared(trading_turns()), trade)


OF_TURNS: dict[str, Call] = {
    "add's turn": lambda store: select_new_turn(store, "owner-0"),
    "add's turn, of an idle account": lambda store: select_new_turn(store, "idle"),
    "trade": lambda store: trade_turns(store, "owner-0", 19_000),
    "trade, of an idle account": lambda store: trade_turns(store, "idle", 19_000),
    "claim_next": lambda store: store.claim_next(HOUR),
    "claim_next, with followers": lambda store: store.claim_batch(HOUR, max_seconds=60),
    "claim_next, of an account": lambda store: store.claim_next(HOUR, Lane("owner-0")),
    "claim_next, of an idle account": lambda store: store.claim_next(HOUR, Lane("nobody")),
    "mark_published": lambda store: store.mark_published(id_of(15_000), HOUR),
}


@pytest.mark.parametrize("is_known", [True, False], ids=["analyzed", "stale statistics"])
@pytest.mark.parametrize("asked_by", ["upload", "link"])
async def test_turns_are_given_and_claimed_without_reading_a_backlog(
    empty: str, asked_by: str, *, is_known: bool
) -> None:
    urgency = "2" if asked_by == "link" else "CASE WHEN n = 15000 THEN 2 ELSE 0 END"
    of_one_owner = (
        _MANY_ROWS.replace("n % 200", "0")
        .replace("n % 1000 = 7", "n > 10000")
        .replace("0 AS turn", "n AS turn")
        .replace("1 AS urgency", f"{urgency} AS urgency")
        .replace("'upload'", f"'{asked_by}'")
        .replace("images of", "links of" if asked_by == "link" else "images of")
    )
    await execute(empty, of_one_owner.replace("1, 100000", "1, 10000"))
    await execute(empty, "VACUUM ANALYZE images, renditions")
    await execute(empty, of_one_owner.replace("1, 100000", "10001, 20000"))
    if is_known:
        await execute(empty, "VACUUM ANALYZE images, renditions")

    for plans in ("custom", "generic"):
        url = f"{empty}?plan_cache_mode=force_{plans}_plan"
        many = []
        for name, call in OF_TURNS.items():
            jobs = MAX_BATCH if name.endswith("followers") else 1
            many += [f"{name}: {each.plan}" for each in await explained(url, call) if each.rows_read > 20 * jobs]
        [lanes] = await explained(url, lambda store: store.next_lanes())

        assert not many, "\n".join(many)
        assert lanes.rows_read <= 2 * NEXT_TURNS, lanes.plan


async def test_a_backlog_does_not_make_postgres_plan_each_upload_and_claim_again(empty: str) -> None:
    await execute(empty, _MANY_ROWS.replace("100000", "10000").replace("n % 1000 = 7", "true"))
    await execute(empty, "ANALYZE images, renditions")
    calls = {name: call for name, call in OF_TURNS.items() if name.startswith(("add", "claim_next"))}
    calls |= {name: methodcaller(name) for name in ("next_lanes", "due_work")}
    assert [name for name, call in calls.items() for each in await explained(empty, call) if not each.is_kept] == []


async def test_a_page_of_a_large_owner_is_found_without_reading_newer_images(empty: str) -> None:
    await execute(empty, _MANY_ROWS.replace("100000", "20000").replace("n % 200", "(n > 8000)::int"))
    await execute(empty, "VACUUM ANALYZE images, renditions")
    for status, before in product((None, ImageStatus.COMPLETED), (None, id_of(1000))):
        found = await explained(
            empty, methodcaller("page", ListFilter(owner="owner-0", status=status), before=before, limit=21)
        )
        assert max(each.rows_read for each in found) <= 30, (status, before, [each.plan for each in found])


async def test_an_image_is_found_without_reading_a_backlog_that_the_statistics_do_not_know(empty: str) -> None:
    await execute(
        empty, _MANY_ROWS.replace("100000", "20000").replace("n % 1000 = 7", "false").replace("1000, 2000, 3001", "0")
    )
    await execute(empty, f"{_SECOND_RENDITIONS} WHERE id::text > '018bd000'")
    await execute(empty, "VACUUM ANALYZE images, renditions")
    await execute(empty, _MANY_ROWS.replace("1, 100000", "85001, 95000").replace("n % 1000 = 7", "true"))

    async with opened(empty, 1) as store:
        new = (await store.add(several("flip", "mirror", "grayscale", owner="alice"), HOUR)).image

    async def with_several(store: SqlStores) -> None:
        await store.mark_queued(new.renditions[-1].id, 0, HOUR)
        await store.mark_deleted(new.id, None, HOUR)

    many = []
    for name, call in (OF_ONE_IMAGE | {"claim_others": OF_RENDITIONS["claim_others"], "several": with_several}).items():
        many += [f"{name}: {each.plan}" for each in await explained(empty, call) if each.rows_read > 50]
    assert not many, "\n".join(many)


OF_A_BACKLOG: dict[str, Call] = {
    "make_stranded_due": lambda store: store.make_stranded_due(10),
    "end_outage_pauses": lambda store: store.end_outage_pauses(timedelta(seconds=4), 10),
    "take_waiting": lambda store: store.take_waiting(timedelta(0), timedelta(0), 10),
    "take_due": lambda store: store.take_due(10, HOUR),
    "take_due, of an owner": lambda store: store.take_due(10, HOUR, after_owner=""),
    "take_due_deletions": lambda store: store.take_due_deletions(10, HOUR),
    "due_work": lambda store: store.due_work(),
}


async def test_due_jobs_are_taken_without_reading_a_backlog_that_came_after_analyze(empty: str) -> None:
    retries = _MANY_RETRIES.replace("n % 200", "0")
    await execute(empty, retries.replace("100000", "5000").replace("n % 1000 = 7", "n > 3000"))
    await execute(
        empty,
        f"UPDATE renditions SET outcome = 'completed', result_key = 'a/1', {END_JOB} WHERE outcome IS NULL",  # noqa: S608
    )
    await execute(empty, "VACUUM ANALYZE images, renditions")
    await execute(empty, retries.replace("1, 100000", "5001, 25000").replace("n % 1000 = 7", "true"))
    for plans, call in product(("custom", "generic"), OF_A_BACKLOG.values()):
        for found in await explained(f"{empty}?plan_cache_mode=force_{plans}_plan", call):
            assert found.rows_read <= 100, found.plan


# Source: PostgreSQL's manual, "The Autovacuum Daemon". It looks only once a minute, which is too long for a test.
_CHANGES_UNTIL_ANALYZE = """
WITH own (name, setting) AS (SELECT options.* FROM pg_class, pg_options_to_table(reloptions) AS options \
WHERE relname = 'renditions'),
     used AS (SELECT name, coalesce(own.setting, server.setting) AS setting \
FROM pg_settings AS server LEFT JOIN own USING (name))
SELECT (SELECT setting::float FROM used WHERE name = 'autovacuum_analyze_threshold')
     + (SELECT setting::float FROM used WHERE name = 'autovacuum_analyze_scale_factor') * reltuples
FROM pg_class WHERE relname = 'renditions'
"""


async def test_the_statistics_soon_know_a_backlog_that_is_a_small_part_of_the_table(empty: str) -> None:
    of_one_owner = _MANY_ROWS.replace("n % 200", "0").replace("1000, 2000, 3001", "0")
    await execute(empty, of_one_owner.replace("n % 1000 = 7", "false"))
    await execute(empty, "VACUUM ANALYZE images, renditions")
    backlog = of_one_owner.replace("1, 100000", "100001, 105000").replace("n % 1000 = 7", "true")
    backlog = backlog.replace("0 AS turn", "n AS turn")
    await execute(empty, backlog.replace("n - 50000", "102500 - n"))
    async with asyncpg.create_pool(empty, min_size=1) as pool:
        if await pool.fetchval(_CHANGES_UNTIL_ANALYZE) < 5000:
            await pool.execute("ANALYZE images, renditions")

    many = []
    for name, call in OF_A_BACKLOG.items():
        many += [f"{name}: {each.plan}" for each in await explained(empty, call) if each.rows_read > 100]
    assert not many, "\n".join(many)


# Of the first 20,000, every second is owner-0's. Then come 30,000 of owner-3.
_MANY_EVENTS = """
INSERT INTO events (position, id, type, image_id, row_id, owner, created_at)
SELECT n - 50000, lpad(to_hex(n), 32, '0')::uuid, 'image.deleted', image_id, image_id,
       'owner-' || CASE WHEN n > 20000 THEN 3 WHEN n % 2 = 0 THEN 0 ELSE 5 END, now()
FROM generate_series(1, 50000) AS n, gen_random_uuid() AS image_id
"""
OF_EVENTS: dict[str, Call] = {
    "the latest": lambda store: store.latest_event("owner-0"),
    "after the latest": lambda store: store.events_after(UUID(int=20000), "owner-0", 100, HOUR),
    "the first": lambda store: store.events_after(BEGINNING, "owner-3", 100, HOUR),
}


async def test_events_of_a_large_owner_are_found_without_reading_those_of_another(empty: str) -> None:
    await execute(empty, _MANY_EVENTS)
    await execute(empty, "ANALYZE events")
    for name, call in OF_EVENTS.items():
        found = await explained(empty, call)
        assert sum(each.rows_read for each in found) <= 110, (name, [each.plan for each in found])


@pytest.mark.parametrize(
    ("stored", "wanted"), [("image.invalidated", "image.deleted"), ("image.deleted", "image.invalidated")]
)
async def test_invalidations_and_other_events_are_not_read_by_each_others_readers(
    empty: str, stored: str, wanted: str
) -> None:
    await execute(empty, _MANY_EVENTS.replace("image.deleted", stored))
    await execute(empty, "ANALYZE events")
    for owner in ("owner-3", None):
        found = await explained(
            empty, lambda store, owner=owner: store.events_after(BEGINNING, owner, 100, HOUR, [wanted])
        )
        assert sum(each.rows_read for each in found) <= 110, [each.plan for each in found]


async def test_due_webhooks_are_found_without_reading_the_deliveries_of_a_deleted_one(empty: str) -> None:
    async with opened(empty, 1) as store:
        webhook = Webhook(
            id=uuid7(), owner="alice", url="https://example.com", secret="", types=(), created_at=datetime.now(UTC)
        )
        await store.add_webhook(webhook, 1)
    await execute(
        empty,
        """INSERT INTO deliveries (webhook_id, event_id, type, image_id, row_id, owner, created_at, due_at)
        SELECT lpad('', 32, '0')::uuid, id, 'image.deleted', id, id, 'bob', now(), now()
        FROM (SELECT gen_random_uuid() AS id FROM generate_series(1, 20000)) AS events""",
    )
    await execute(empty, "ANALYZE")
    for name in ("due_webhooks", "due_work"):
        [found] = await explained(empty, methodcaller(name))
        assert found.rows_read <= 10, found.plan


async def test_a_delivery_is_taken_without_reading_a_backlog_that_came_after_analyze(empty: str) -> None:
    async with opened(empty, 1) as store:
        webhook = Webhook(
            id=uuid7(), owner="alice", url="https://example.com", secret="", types=(), created_at=datetime.now(UTC)
        )
        await store.add_webhook(webhook, 1)
    deliveries = """INSERT INTO deliveries (webhook_id, event_id, type, image_id, row_id, owner, created_at, due_at)
        SELECT id, gen_random_uuid(), 'image.deleted', id, id, owner, now(), now() - n * interval '1 s'
        FROM webhooks, generate_series(1, 1000) AS n"""
    await execute(empty, deliveries)
    await execute(empty, "UPDATE deliveries SET due_at = NULL, status = 'delivered'")
    await execute(empty, "VACUUM ANALYZE deliveries, webhooks")
    await execute(empty, deliveries.replace("1000", "50000"))
    calls = methodcaller("due_webhooks"), methodcaller("take_delivery", webhook.id, HOUR), methodcaller("backlog")
    for plans, call in product(("custom", "generic"), calls):
        *_, found = await explained(f"{empty}?plan_cache_mode=force_{plans}_plan", call)
        assert found.rows_read <= 10, found.plan


async def test_a_plan_that_is_made_for_a_small_table_uses_an_index_too(empty: str) -> None:
    await execute(empty, _MANY_ROWS.replace("100000", "5"))
    await execute(empty, "ANALYZE images, renditions")
    async with opened(empty, 1) as store, store.connected() as connection:
        plan = await connection.exec_driver_sql("EXPLAIN SELECT * FROM images WHERE id = (SELECT gen_random_uuid())")
    assert "images_pkey" in str(plan.all())


async def _use_images(store: SqlStores) -> None:
    """Takes two images from their upload to their deletion, with the calls that programs repeat all day."""
    plain = (await store.add(image(owner="owner-0"), HOUR, None, 10**12)).image
    await store.mark_queued(plain.id, 0, HOUR)
    await store.claim(plain.id, HOUR)
    await store.renew(plain.id, 1, HOUR)
    await store.requeue(plain.id, 1, -HOUR, cause("away"), outage=True)
    await store.due_work()
    await store.take_due(2, HOUR)
    await store.claim(plain.id, HOUR)
    assert await store.complete(plain.id, 2, RESULT)
    await store.add_rendition(rendition_of(plain, "resize:2"), "small", HOUR, 9)
    await store.rendition(plain.id, "resize:2")
    await store.next_lanes()
    await store.claim_batch(HOUR, max_seconds=60)

    key = IdempotencyKey(text=str(plain.id), fingerprint="1")
    keyed = (await store.add(several("flip", "mirror", owner="owner-0", key=key.text), HOUR, key)).image
    await store.change(keyed.id, None, Change(key=f"moved/{key.text}", sets_key=True))
    await store.claim(keyed.id, HOUR)
    await store.claim_others(job(id=keyed.id, has_others=True), HOUR)
    assert await store.fail(keyed.id, 1, FAILURE, HOUR)
    await store.finish(keyed.id, 1)
    await store.retry_failed(keyed.id)
    await store.cancel(keyed.id)
    await store.by_key("owner-0", f"moved/{key.text}")
    for owner, status in product((None, "owner-0"), (None, ImageStatus.FAILED)):
        await store.page(ListFilter(owner=owner, status=status), before=None, limit=5)
    await store.scan(None, 5)

    for each in (plain, keyed):
        await store.get(each.id)
        await store.job(each.id)
        deleted = await store.mark_deleted(each.id, "owner-0", -HOUR)
        await store.take_due_deletions(2, HOUR)
        for deletion in deleted.deletions:
            await store.remove(deletion.id)


# Unlike a plan, these counters include what triggers and foreign keys read.
_READ_IN_BULK = """
SELECT relname, seq_tup_read FROM pg_stat_user_tables WHERE seq_tup_read > $1
UNION ALL SELECT indexrelname, idx_tup_read FROM pg_stat_user_indexes WHERE idx_tup_read > $1
"""


@pytest.mark.parametrize("at_first", [0, 5, 200])
async def test_plans_from_small_tables_read_little_after_these_have_grown(template: str, at_first: int) -> None:
    rows = "SET session_replication_role = replica;" + _MANY_ROWS.replace("n % 1000 = 7", "n > 15000")
    rows = rows.replace("0 AS turn", "n AS turn").replace("n - 50000", "n")
    async with postgres_database(template, template) as url:
        await execute(url, rows.replace("100000", str(at_first)))
        await execute(url, "VACUUM ANALYZE")
        async with opened(url, 1, 60) as store:
            # A connection keeps a plan from its sixth use on.
            for _ in range(7):
                await _use_images(store)
            await execute(url, rows.replace("1, 100000", "201, 30000"))
            await _use_images(store)

        # A session reports its counters when it ends.
        await poll(url, f"SELECT count(*) {SESSIONS}", 0)
        async with asyncpg.create_pool(url, min_size=1) as pool:
            assert dict(await pool.fetch(_READ_IN_BULK, 10_000)) == {}
            assert "images_pkey" in dict(await pool.fetch(_READ_IN_BULK, 0))


# ---- SQLite

PAGES: dict[str, Call] = {
    f"page of {owner or 'all'}, {status or 'any status'}, {'later' if before else 'first'}": partial(
        lambda store, wanted, before: store.page(wanted, before=before, limit=21),
        wanted=ListFilter(owner=owner, status=status),
        before=before,
    )
    for owner in (None, "alice")
    for status in (None, *ImageStatus)
    for before in (None, WAITING)
}
OTHERS: dict[str, Call] = {
    "take_due": lambda store: store.take_due(10, HOUR),
    "take_due_deletions": lambda store: store.take_due_deletions(10, HOUR),
    "take_due, of an owner": lambda store: store.take_due(10, HOUR, after_owner="alice"),
    "make_stranded_due": lambda store: store.make_stranded_due(10),
    "end_outage_pauses": lambda store: store.end_outage_pauses(timedelta(seconds=4), 10),
    "take_waiting": lambda store: store.take_waiting(HOUR, HOUR, 10),
    "due_work": lambda store: store.due_work(),
    "make_all_due": lambda store: store.make_all_due(),
    "add": lambda store: store.add(image(owner="owner-0"), HOUR),
    "add, of an idle account": lambda store: store.add(image(owner="nobody"), HOUR),
    "add with a key": lambda store: store.add(image(), HOUR, IdempotencyKey(text="a key", fingerprint="1")),
    "mark_deleted": lambda store: store.mark_deleted(WAITING, None, HOUR),
    "scan": lambda store: store.scan(None, 10),
    "later scan": lambda store: store.scan(WAITING, 10),
    "forget_expired_keys": lambda store: store.forget_expired_keys(10),
    "backlog": lambda store: store.backlog(),
    "usage": lambda store: store.usage("alice"),
    "by_key": lambda store: store.by_key("alice", "a"),
    "job": lambda store: store.job(WAITING),
}


EVERY_CALL = OF_ONE_IMAGE | OF_RENDITIONS | PAGES | OTHERS | OF_TURNS


@pytest.mark.parametrize("call", EVERY_CALL.values(), ids=EVERY_CALL)
async def test_sqlite_neither_reads_nor_sorts_the_whole_table(sqlite_url: str, call: Call) -> None:
    async with opened(sqlite_url, 1) as store:
        ran = recorded(store)
        await call(store)
        steps = [step for asked in list(ran) for step in await _steps(store, *asked)]
    assert ran, "no statement was recorded"
    for step in steps:
        # a scan of an index in its order ends with the page
        assert not re.match("SCAN (images?|renditions?|other)\\b", step) or " USING INDEX " in step, steps
        assert "AUTOMATIC" not in step, steps
    # A batch sorts the few jobs that follow its first, to add up their costs.
    assert sum("FOR ORDER BY" in step for step in steps) <= steps.count("SCAN later"), steps


async def test_sqlite_finds_one_image_without_reading_all_of_its_owners(sqlite_url: str) -> None:
    async with opened(sqlite_url, 1) as store:
        ran = recorded(store)
        await _use_images(store)
        for _ in range(2):
            await store.add(image(key="a", sha256=uuid7().hex), HOUR, asks_to_replace=True)
        [holder] = await store.page(ListFilter(owner="alice", key="a"), before=None, limit=1)
        for is_trashed in (True, False):
            await store.change(holder.id, None, Change(trashed=is_trashed))
        await store.look_up("alice", "a")
        await store.trashed_before(datetime.now(UTC), 10)
        await store.charged_bytes("shop")
        await store.free_bytes("shop", 1, 20)
        steps = {statement: await _steps(store, statement, parameters) for statement, parameters in list(ran)}

    # A list without filters ends with its page, and these two indexes have few rows.
    is_page = re.compile(r"ORDER BY [\w., ]+\s+LIMIT").search
    is_small = re.compile("images_replacing|renditions_failed").search
    is_whole = re.compile(r"^SCAN (images?|renditions?|other)\b|images_owner|AUTOMATIC").search
    whole = [
        (statement[-300:], step)
        for statement, plan in steps.items()
        for step in plan
        if is_whole(step) and not is_small(step) and ('"key" = ' in statement or not is_page(statement))
    ]
    assert whole == []


async def test_sqlite_checks_waiting_jobs_by_their_ids(sqlite_url: str) -> None:
    async with opened(sqlite_url, 1) as store:
        await store.add(image(), -HOUR)
        ran = recorded(store)
        await store.make_stranded_due(10)
        await store.take_waiting(HOUR, HOUR, 10)
        steps = [step for asked in list(ran) if "chosen" in asked[0] for step in await _steps(store, *asked)]
    reads = [step for step in steps if re.search(r" (images?|renditions|other)\b", step)]
    assert reads
    assert all(step.endswith("id=?)") for step in reads), steps


OF_FOLDERS: list[tuple[dict[str, Any], str]] = [
    ({"key_prefix": "a/"}, "USING PRIMARY KEY (owner=? AND depth=? AND folder=? AND image_id"),
    ({"key_prefix": "a"}, "USING COVERING INDEX image_folders_keys (owner=? AND depth=? AND rest>? AND rest<?)"),
    ({"sha256": "f" * 64}, "USING INDEX images_sha256 (sha256=?"),
]


@pytest.mark.parametrize("owner", [None, "alice"])
async def test_sqlite_looks_for_prefixes_folders_and_hashes_in_their_indexes(
    sqlite_url: str, owner: str | None
) -> None:
    async with opened(sqlite_url, 1) as store:
        ran = recorded(store)
        for (filters, search), oldest_first in product(OF_FOLDERS, (False, True)):
            await store.page(ListFilter(owner=owner, oldest_first=oldest_first, **filters), before=WAITING, limit=21)
            steps = "\n".join(await _steps(store, *ran[-1]))
            assert (search in steps, "SCAN" in steps) == (True, False), steps
        await store.folders(owner=owner, key_prefix="a/", after=None, limit=101)
        steps = "\n".join(await _steps(store, *ran[-1]))
        assert steps.count("USING PRIMARY KEY (owner=? AND depth=? AND folder>? AND folder<?)") == 2, steps


async def test_sqlite_looks_for_many_keys_and_hashes_in_their_indexes(sqlite_url: str) -> None:
    any_of = AnyOf(keys=[str(n) for n in range(100)], sha256s=[f"{n:064}" for n in range(100)])
    async with opened(sqlite_url, 1) as store:
        ran = recorded(store)
        for before in (None, WAITING):
            wanted = ListFilter(owner="alice", any_of=any_of, earlier=False, oldest_first=True)
            await store.page(wanted, before=before, limit=101)
            steps = "\n".join(await _steps(store, *ran[-1]))
            assert "images_key (key=?" in steps, steps
            assert "images_sha256 (sha256=?" in steps, steps
            assert "SCAN images" not in steps, steps
            assert "images_owner" not in steps, steps


async def test_sqlite_removes_a_key_without_reading_other_folders(sqlite_url: str) -> None:
    async with opened(sqlite_url, 1) as store:
        await store.add(image(key="a/b/c"), HOUR)
    with closing(sqlite3.connect(sqlite_url.removeprefix("sqlite:///"))) as connection:
        connection.executemany(
            "INSERT INTO image_folders VALUES ('alice', 1, 'a/', ?, 'x')", [(n,) for n in range(10_000)]
        )
        # A plan doesn't show what triggers do, so this counts SQLite's instructions.
        instructions: list[None] = []
        connection.set_progress_handler(lambda: instructions.append(None), 1)
        assert connection.execute("UPDATE images SET key = NULL WHERE key = 'a/b/c'").rowcount == 1
    assert len(instructions) < 5000


async def _steps(store: SqlStores, statement: str, parameters: tuple[Any, ...]) -> list[str]:
    async with store._engine.connect() as connection:
        plan = await connection.exec_driver_sql(f"EXPLAIN QUERY PLAN {statement}", parameters)
        return [str(step["detail"]) for step in plan.mappings()]


async def test_sqlite_looks_for_a_rare_status_in_its_index(sqlite_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    # As if there were too many to name them.
    monkeypatch.setattr("common.adapters.sql.images.listing.rare_images.MAX_RARE_ROWS", -1)
    async with opened(sqlite_url, 1) as store:
        ran = recorded(store)
        await store.page(ListFilter(status=ImageStatus.FAILED), before=uuid7(), limit=21)
        steps = await _steps(store, *ran[-1])
    assert steps[0].endswith("(id=?)"), steps
    # That index has only the failed ones.
    assert [step for step in steps if "SCAN" in step] == ["SCAN renditions USING INDEX renditions_failed"], steps


async def test_a_search_reads_few_images_whether_its_word_is_rare_or_common(empty: str) -> None:
    await set_triggers(empty, "ENABLE", "texts_added")
    await execute(
        empty, _MANY_ROWS.replace("100000", "10000").replace("n % 200", "0").replace("'cat.jpg'", "'cat' || n || 'x'")
    )
    await execute(empty, "VACUUM ANALYZE images, renditions, image_texts")
    # Four steps of the plan count the same sample of 1,000 images.
    for filters, max_rows in (({"name": "t123x"}, 4100), ({"words": ["t123x"]}, 4100), ({"name": "cat"}, 50 + 5 * 21)):
        found = await explained(
            empty, methodcaller("page", ListFilter(owner="owner-0", **filters), before=None, limit=21)
        )
        assert sum(each.rows_read for each in found) <= max_rows, "\n".join(each.plan for each in found)


_MANY_NAMES = (
    "INSERT INTO names SELECT 'owner-' || n, 'P' || n, 'p' || n, to_timestamp(n) FROM generate_series(1, 10000) AS n"
)
_MANY_ENTRIES = """
INSERT INTO audit_entries (id, at, actor, action, account, filename_hash, key_hash)
SELECT gen_random_uuid(), now(), 'user:a', 'image.delete', 'a', md5(n::text), md5(n::text) \
FROM generate_series(1, 10000) AS n
"""


async def _use_names(store: SqlStores) -> None:
    await store.find_names("p", 10)
    await store.names_of(["owner-1", "owner-2"])
    await store.expire_names(datetime.now(UTC) + 10_000 * HOUR, 10)
    await store.list_entries(AuditFilter(picture="logo.png", accounts=frozenset("a")), None, 10)


async def test_names_and_pictures_are_found_by_index(empty: str) -> None:
    for statement in (_MANY_ROWS.replace("1, 100000", "1, 2000"), _MANY_NAMES, _MANY_ENTRIES, "ANALYZE"):
        await execute(empty, statement)
    for found in await explained(empty, _use_names):
        assert found.rows_read <= 50, found.plan
        assert "Seq Scan" not in found.plan


async def test_an_erasure_finds_names_by_index(empty: str) -> None:
    async def erase(store: SqlStores) -> None:
        await store.has_data("shop")
        await store.remove_records("shop", 1000)

    for statement in (_MANY_NAMES, "UPDATE names SET account = folded", "ANALYZE"):
        await execute(empty, statement)
    plans = [found.plan for found in await explained(empty, erase)]
    assert sum("names_by_account" in plan for plan in plans) == 2, plans


async def test_sqlite_finds_names_and_pictures_by_index(sqlite_url: str) -> None:
    async with opened(sqlite_url, 1) as store:
        await store.remember_name("a", "P")
        ran = recorded(store)
        await _use_names(store)
        *others, by_earlier_name = ["\n".join(await _steps(store, *asked)) for asked in list(ran)]
    plans = "\n".join(others)
    assert (plans.count("SCAN"), plans.count("TEMP B-TREE"), plans.count("_hash=?")) == (0, 0, 2), plans
    # Several images may have had the name, as a key or a file name. No index has their entries in one order.
    expected = {"SCAN": 0, "SEARCH": 3, "(old_key_hash=?)": 2, "(target=?)": 1, "TEMP B-TREE": 1}
    assert {words: by_earlier_name.count(words) for words in expected} == expected, by_earlier_name


async def test_the_retention_of_originals_reads_only_its_batch(empty: str) -> None:
    """Half of the images are past their time, and were skipped. One of those has changed since."""
    rule = RetentionRule(Expiring.ORIGINALS, HOUR)
    before = datetime.fromtimestamp(1_700_060_000, UTC)
    await execute(empty, _MANY_ROWS)
    async with opened(empty) as store:
        await store.record_rule(AnnouncedRule(rule, before))
    await execute(
        empty,
        f"""UPDATE images SET retention_from = created_at, retention_skipped_version = 0 WHERE id <= '{id_of(50_000)}';
        UPDATE images SET version = 1 WHERE id = '{id_of(7)}';
        UPDATE retention_rules SET passed_id = '{id_of(50_000)}'""",  # noqa: S608 - constants
    )
    await execute(empty, "VACUUM ANALYZE images")

    async def one_round(store: SqlStores) -> None:
        assert await store.queue_originals(before, 100) == 100
        queued = await store.queued_originals(rule, before, 100)
        assert [each.image_id for each in queued[:2]] == [id_of(7), id_of(50_001)]

    for statement in await explained(empty, one_round):
        assert statement.rows_read <= 101, statement.plan

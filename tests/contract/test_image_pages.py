"""What the stores promise of pages, of every adapter and the fake."""

import random
from itertools import product
from uuid import UUID

import pytest

from common.domain.ids import uuid7
from common.domain.images.image import Image
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from tests.support.rows.builders import image_of
from tests.support.rows.image_stores import EVERY_STATE, HOUR, added
from tests.support.rows.stores import AllStores

OWNERS = ("alice", "bob")


def as_images(jobs):
    return [image_of([job]) for job in jobs]


async def walked(
    images: AllStores, limit: int, owner: str | None = None, status: ImageStatus | None = None
) -> list[Image]:
    """All pages, one after the other."""
    found: list[Image] = []
    while True:
        page = await images.page(
            ListFilter(owner=owner, status=status), before=found[-1].id if found else None, limit=limit
        )
        assert len(page) <= limit
        found += page
        if len(page) < limit:
            return found


async def test_a_page_is_the_newest_images_in_order(images: AllStores) -> None:
    ids = [uuid7() for _ in range(7)]
    for image_id in random.sample(ids, 7):
        await added(images, id=image_id)
    newest_first = sorted(ids, reverse=True)
    assert [row.id for row in await images.page(ListFilter(), before=None, limit=3)] == newest_first[:3]
    assert [
        row.id for row in await images.page(ListFilter(owner="alice"), before=newest_first[2], limit=3)
    ] == newest_first[3:6]
    assert [row.id for row in await images.page(ListFilter(), before=None, limit=7)] == newest_first
    assert [row.id for row in await images.page(ListFilter(), before=None, limit=100)] == newest_first
    assert await images.page(ListFilter(), before=min(ids), limit=3) == []


async def test_an_image_on_a_page_is_all_of_it(images: AllStores) -> None:
    rows = [await make(images) for make in EVERY_STATE.values()]
    assert list(reversed(await images.page(ListFilter(), before=None, limit=100))) == as_images(rows)
    assert [await images.get(row.id) for row in rows] == as_images(rows)


@pytest.mark.slow
async def test_every_filter_goes_with_every_other(images: AllStores) -> None:
    rows = [
        await EVERY_STATE[status](images, owner=owner)
        for owner, status, _ in random.sample(list(product(OWNERS, ImageStatus, range(3))), 30)
    ]
    for row in random.sample(rows, 8):
        await images.mark_deleted(row.id, None, HOUR)
        rows.remove(row)
    rows.reverse()
    for owner, status, limit in product((None, *OWNERS, "nobody"), (None, *ImageStatus), (1, 3, 100)):
        expected = [row for row in rows if owner in (None, row.owner) and status in (None, row.rendition.status)]
        assert await walked(images, limit, owner, status) == as_images(expected)


async def test_a_part_of_the_name_is_enough(images: AllStores) -> None:
    names = ("Été à la plage.jpg", "plage_2.png", "plageX2.png", "100%.gif", "100.gif", "a\\b.jpg", "cat.jpg")
    for owner in OWNERS:
        for name in names:
            await added(images, owner=owner, filename=name)

    async def found(name: str) -> list[str]:
        return [row.filename for row in await images.page(ListFilter(owner="bob", name=name), before=None, limit=100)]

    assert await found("PLAGE") == ["plageX2.png", "plage_2.png", "Été à la plage.jpg"]
    assert await found("été À") == ["Été à la plage.jpg"]
    # These characters have a meaning in SQL.
    assert await found("plage_") == ["plage_2.png"]
    assert await found("0%") == ["100%.gif"]
    assert await found("a\\B") == ["a\\b.jpg"]
    assert await found("dog") == []
    by_status = await images.page(ListFilter(status=ImageStatus.UPLOADED, name="cat"), before=None, limit=3)
    assert [row.owner for row in by_status] == ["bob", "alice"]


@pytest.mark.parametrize("owner", [None, "alice"])
async def test_images_of_the_same_millisecond_are_each_found_once(images: AllStores, owner: str | None) -> None:
    # given ids that differ in their last bits, or in the first ones after the time
    start = uuid7().int >> 80 << 80 | 7 << 76 | 2 << 62
    ids = [
        UUID(int=start | tail)
        for tail in (*range(5), *((n << 64) for n in range(1, 5)), *((n << 56) for n in range(1, 5)))
    ]
    for image_id in random.sample(ids, len(ids)):
        await added(images, id=image_id)
    assert [row.id for row in await walked(images, 2, owner)] == sorted(ids, reverse=True)


async def test_a_page_begins_where_a_row_was_that_is_gone(images: AllStores) -> None:
    oldest, middle, newest = [await added(images) for _ in range(3)]
    await images.mark_deleted(middle.id, None, HOUR)
    assert await images.page(ListFilter(), before=middle.id, limit=3) == as_images([oldest])
    await images.remove(middle.id)
    assert await images.page(ListFilter(), before=middle.id, limit=3) == as_images([oldest])
    assert await images.page(ListFilter(), before=None, limit=3) == as_images([newest, oldest])


async def test_an_owner_is_matched_exactly(images: AllStores) -> None:
    odd = await added(images, owner="o'brien_% ö\\")
    for other in ("o'brien_%", "O'BRIEN_% ö\\", "alice"):
        await added(images, owner=other)
    assert await walked(images, 2, odd.owner) == as_images([odd])


async def test_uploads_by_id_are_those_of_the_named_images_that_exist(images: AllStores) -> None:
    wanted, deleted, _ = [await added(images) for _ in range(3)]
    await images.mark_deleted(deleted.id, None, HOUR)
    assert await images.uploads_by_id([wanted.id, deleted.id, uuid7()]) == [
        ((await images.job(wanted.id)).original, wanted.created_at)
    ]


async def test_a_page_can_begin_with_the_oldest_image(images: AllStores) -> None:
    ids = [(await added(images)).id for _ in range(3)]

    page = await images.page(ListFilter(oldest_first=True), before=None, limit=2)

    assert [image.id for image in page] == ids[:2]


@pytest.mark.parametrize("oldest_first", [False, True])
async def test_pages_by_status_are_the_same_in_a_large_backlog(images, monkeypatch, oldest_first):
    monkeypatch.setattr("common.adapters.sql.images.listing.rare_images.MAX_RARE_ROWS", 0)
    # The next images fill some pages, and are too few for others.
    monkeypatch.setattr("common.adapters.sql.images.listing.catalog.NEXT_IMAGES", 2)
    jobs = [await EVERY_STATE[status](images, owner=owner) for status, owner in product(ImageStatus, OWNERS * 2)]
    jobs.sort(key=lambda job: job.id, reverse=not oldest_first)

    for owner, status in product((None, "alice"), ImageStatus):
        wanted = ListFilter(owner=owner, status=status, oldest_first=oldest_first)
        expected = [job.id for job in jobs if owner in (None, job.owner) and job.rendition.status is status]
        found = []
        while page := await images.page(wanted, before=found[-1] if found else None, limit=2):
            found += [image.id for image in page]
        assert found == expected

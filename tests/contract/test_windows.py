"""An image is public only within its window, by every way out."""

import re
from datetime import UTC, datetime

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.change import Change
from tests.contract.keyed_images import add, end, on_sql, replacing
from tests.support.api.gateway import ADMIN, ALICE, slug
from tests.support.by_path.publisher import after, link_of, publishing
from tests.support.by_path.sources import CAT, NEW, OLD, signed
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import eventually

pytestmark = on_sql
THIRD = photo_jpeg(56, 40)


@pytest.fixture
async def alice(images):
    async with publishing(images, files=["pdf"]) as publisher:
        yield publisher


def max_age(response):
    return int(re.search(r"max-age=(\d+)", response.headers["cache-control"])[1])


@pytest.mark.parametrize("edge", [{"public_from": after(days=1)}, {"public_until": after(days=-1)}])
async def test_outside_the_window_every_way_acts_as_for_a_missing_picture(alice, edge):
    image = await alice.upload(**edge)
    by_path = [CAT, signed(f"{CAT}?steps="), f"{CAT}?fm=json", "/s/shop//cat.jpg"]
    links = [link_of(image), await alice.link(image), await alice.link(image, "format:auto")]

    assert set(await alice.statuses(*by_path, *links)) == {404}
    missing = await alice.http.get("/s/shop/none.jpg")
    assert (await alice.http.get(CAT)).json()["detail"] == missing.json()["detail"]
    assert alice.origin.opened == ["none.jpg"]
    assert await alice.statuses(await alice.link(image, private=True, expires_in=60)) == [200]
    assert await alice.statuses(links[1]) == [404], "the private link's picture is in memory now"

    await alice.change(image, **dict.fromkeys(edge))
    assert set(await alice.statuses(*by_path, *links)) == {200}


async def test_a_window_opens_and_closes_by_itself_also_in_memory(alice):
    image = await alice.upload()
    image = await alice.change(image, public_from=after(seconds=1), public_until=after(seconds=2.5))
    start, stop = (datetime.fromisoformat(image[name]) for name in ("public_from", "public_until"))

    async def is_over():
        for url in (CAT, link_of(image)):
            began = datetime.now(UTC)
            [status] = await alice.statuses(url)
            ended = datetime.now(UTC)
            assert status == 404 if ended < start or began >= stop else status in (200, 404)
            assert status == 200 or began < start or ended >= stop
        return began >= stop

    await eventually(is_over, "the window to close")


async def test_no_response_may_be_cached_beyond_the_next_edge(images):
    async with publishing(images, fallback="none.jpg", files=["pdf"]) as alice:
        alice.origin.files |= {"none.jpg": NEW, "a.pdf": OLD}
        ending = await alice.upload(key="shop/a.pdf", public_until=after(seconds=30))
        embargoed = await alice.upload(public_from=after(seconds=30))

        urls = {link_of(ending): 200, "/s/shop/a.pdf": 200, link_of(embargoed): 404, CAT: 404}
        for url, status in urls.items():
            response = await alice.http.get(url)
            assert (response.status_code, response.headers["x-accel-expires"]) == (status, "0")
            assert max_age(response) <= 30
            assert response.headers["cache-control"].endswith(", stale-if-error=0, must-revalidate")


async def test_a_copy_has_its_window_in_every_spelling_and_with_new_bytes(alice):
    copy = await alice.copy()
    await alice.change(copy, public_until=after(days=-1))
    assert await alice.statuses(CAT, "/s/shop//cat.jpg") == [404, 404]

    alice.origin.files["cat.jpg"] = NEW
    await alice.http.post("/api/v1/purges", json={"url": CAT}, headers=ALICE)
    assert await alice.statuses(CAT, CAT) == [404, 404]


async def test_the_origins_file_is_not_sent_unchanged_outside_the_window(alice):
    alice.origin.files["a.pdf"] = b"%PDF"
    await alice.upload(key="shop/a.pdf", public_from=after(days=1))
    assert await alice.statuses("/s/shop/a.pdf", signed("/s/shop/a.pdf")) == [404, 404]


async def test_a_watermark_is_not_drawn_anew_outside_its_window(alice):
    mark = await alice.upload(NEW, key=None)
    image = await alice.upload(processing=f"watermark:{mark['id']}")
    later = await alice.link(image, f"resize:9|watermark:{mark['id']}")
    await alice.change(mark, public_until=after(days=-1))
    assert await alice.statuses(link_of(image), later) == [200, 422]


async def test_the_image_that_has_the_key_narrows_its_versions_windows_but_never_widens_them(alice):
    first = await alice.upload()
    second = await alice.upload(NEW, replace="true", public_from=after(days=1))
    assert await alice.statuses(link_of(first), link_of(second)) == [404, 404]
    third = await alice.upload(THIRD, replace="true")
    assert third["public_from"] == second["public_from"]

    await alice.change(third, public_from=None)
    assert await alice.statuses(*map(link_of, (first, second, third))) == [404, 404, 200]
    await alice.change(first, public_from=None)
    assert await alice.statuses(*map(link_of, (first, second, third))) == [200, 404, 200]

    await alice.change(third, trashed=True)
    await alice.change(third, public_until=after(days=-1))
    await alice.change(third, trashed=False)
    assert await alice.statuses(*map(link_of, (first, second, third))) == [404, 404, 404]


async def test_a_version_whose_window_has_ended_stays_closed_under_a_later_end(alice):
    ended = await alice.upload(public_until=after(days=-1))
    later = await alice.upload(NEW, replace="true", public_until=after(days=1))
    assert await alice.statuses(link_of(ended), link_of(later)) == [404, 200]


async def test_going_back_to_a_live_version_leaves_the_embargoed_one_closed(alice):
    live = await alice.upload()
    embargoed = await alice.upload(NEW, replace="true", public_from=after(days=1))
    await alice.change(live, key=live["key"], replace=True, public_from=None)
    assert await alice.statuses(link_of(live), link_of(embargoed)) == [200, 404]


async def test_a_version_that_takes_its_free_key_gives_its_new_window_to_the_others(alice):
    first = await alice.upload()
    second = await alice.upload(NEW, replace="true")
    third = await alice.upload(THIRD, replace="true")
    await alice.change(third, key=None)

    await alice.change(second, key=first["key"], public_until=after(days=-1))

    assert await alice.statuses(*map(link_of, (first, second, third))) == [404, 404, 200]


async def test_an_image_that_is_moved_over_another_inherits_its_window(alice):
    embargoed = await alice.upload(public_from=after(days=1))
    other = await alice.upload(NEW, key="other.jpg")
    await alice.change(other, key=embargoed["key"], replace=True)
    assert await alice.statuses(CAT, link_of(embargoed)) == [404, 404]


async def test_the_origins_same_file_stays_out_of_the_path_that_an_image_with_a_window_has_left(alice):
    await alice.change(await alice.upload(public_until=after(days=-1)), key="archive/cat.jpg")
    assert await alice.statuses(CAT) == [404]


async def test_a_waiting_replacement_has_the_holders_window(images):
    start = datetime(2100, 1, 1, tzinfo=UTC)
    holder = await add(images, "a", public_from=start)
    waiting = await replacing(images, "b", "flip")
    assert (await images.get(waiting.id)).public_from == start

    later = datetime(2101, 1, 1, tzinfo=UTC)
    await images.change(holder.id, None, Change(labels={"public_from": later}))
    await images.change(holder.id, None, Change(labels={"public_from": None}))
    await end(images, waiting)
    assert (await images.get(waiting.id)).public_from == later


async def test_a_repeated_upload_sets_its_window_or_is_refused(alice):
    image = await alice.upload()
    assert slug(await alice.send(public_from=after(days=1))) == (409, "key-taken")
    assert (await alice.upload(replace="true", public_from=after(days=1)))["id"] == image["id"]
    alice.restart()
    assert await alice.statuses(CAT) == [404]


async def test_an_inherited_edge_must_fit_the_new_one(alice):
    image = await alice.upload(public_until=after(days=1))
    assert slug(await alice.patch(image, public_from=after(days=2))) == (422, "validation")
    assert slug(await alice.send(NEW, replace="true", public_from=after(days=2))) == (422, "validation")


async def test_only_a_narrower_window_tells_caches_and_each_change_is_audited(alice, images):
    image = await alice.upload(OLD)

    async def invalidations():
        return len((await images.execute(select(EVENTS).where(EVENTS.c.type == "image.invalidated"))).all())

    await alice.change(image, public_until=after(days=2))
    assert await invalidations() == 1
    await alice.change(image, public_until=after(days=3))
    assert await invalidations() == 1
    trail = (await alice.http.get("/api/v1/audit", headers=ADMIN)).json()["items"]
    assert [each["action"] for each in trail] == ["image.window"] * 2

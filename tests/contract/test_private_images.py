"""A private image is never public, and nothing but the owner's word for that very image ends that."""

import json
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace
from uuid import UUID

import pytest
from sqlalchemy import select, update
from sqlalchemy.exc import IntegrityError

from common.adapters.redis import status_cache
from common.adapters.sql.events.tables import EVENTS
from common.adapters.sql.images.tables import IMAGES
from common.domain.events.event import EventType
from common.domain.images.change import Change
from common.domain.images.image import Priority, Retention
from common.domain.images.labels import Labels
from common.domain.images.stored_privacy import NEVER
from common.domain.images.upload_options import UploadOptions, options_as_text
from common.usecases.describe_event import describe_event
from tests.contract.keyed_images import add, end, new, on_sql, replacing
from tests.support.api.gateway import ADMIN, ALICE, slug
from tests.support.by_path.publisher import KEY, WAITING, after, link_of, publishing
from tests.support.by_path.sources import CAT, NEW, OLD, signed
from tests.support.files.pictures import photo_jpeg

THIRD = photo_jpeg(56, 40)
START = datetime(2090, 1, 1, tzinfo=UTC)


@pytest.fixture
async def alice(images):
    async with publishing(images) as publisher:
        yield publisher


@pytest.fixture
async def strict_alice(alice):
    alice.world.settings = alice.world.settings.model_copy(update={"private_uploads": True})
    alice.restart()
    return alice


async def are_private(alice, *images):
    return [(await alice.get(image))["private"] for image in images]


@on_sql
async def test_only_a_login_and_a_private_link_show_it(alice):
    image = await alice.upload()
    urls = [CAT, signed(f"{CAT}?steps="), f"{CAT}?fm=json", link_of(image), await alice.link(image)]
    assert set(await alice.statuses(*urls)) == {200}

    changed = await alice.change(image, private=True)
    assert set(await alice.statuses(*urls)) == {404}
    assert (changed["result"]["url"], changed["renditions"]["default"]["result"]["url"]) == (None, None)
    assert changed["public_from"] is None
    assert await alice.statuses(await alice.link(image, private=True, expires_in=60)) == [200]
    assert (await alice.world.get(image["links"]["content"])).status_code == 200

    await alice.change(image, private=False)
    assert set(await alice.statuses(*urls)) == {200}


@on_sql
async def test_becoming_private_is_announced_and_audited(alice, images):
    image = await alice.upload()
    for private in (False, True, True, False):
        await alice.change(image, private=private)

    events = await images.execute(select(EVENTS.c.image_id).where(EVENTS.c.type == "image.invalidated"))
    assert events.scalars().all() == [UUID(image["id"])]
    trail = (await alice.http.get("/api/v1/audit", headers=ADMIN)).json()["items"]
    assert [each["action"] for each in trail] == ["image.publish", "image.private"]


async def test_other_links_and_watermarks_are_refused_with_advice(alice):
    image = await alice.upload(private="true")

    for options in ({}, {"expires_in": 60}):
        body = {"processing": "resize:10"} | options
        refused = await alice.http.post(f"/api/v1/images/{image['id']}/links", json=body, headers=ALICE)
        assert slug(refused) == (409, "private-image")
        assert "private link" in refused.json()["detail"]
    many = await alice.http.post("/api/v1/links", json={"processing": "resize:10", "keys": [KEY]}, headers=ALICE)
    assert [each["url"] for each in many.json()["items"]] == [None]
    marked = await alice.send(NEW, key=None, processing=f"watermark:{image['id']}")
    assert marked.status_code == 422
    assert "is private" in marked.json()["detail"]


@on_sql
async def test_a_replacement_inherits_it_unless_it_says_otherwise(alice):
    first = await alice.upload(private="true")
    second = await alice.upload(NEW, replace="true")
    third = await alice.upload(THIRD, replace="true", private="false")

    assert await are_private(alice, first, second, third) == [True, True, False]
    assert await alice.statuses(CAT) == [200]


@on_sql
async def test_earlier_versions_become_private_but_never_public(alice):
    first = await alice.upload(public_from=after(days=-1))
    second = await alice.upload(NEW, replace="true")

    await alice.change(second, private=True)
    await alice.change(second, private=False)
    assert await are_private(alice, first, second) == [True, False]
    assert (await alice.get(first))["public_from"] == first["public_from"]
    assert await alice.statuses(link_of(first)) == [404]

    third = await alice.upload(THIRD, replace="true", private="true")
    assert await are_private(alice, second, third) == [True, True]


@on_sql
async def test_a_private_version_keeps_up_with_a_narrower_window(images):
    first = await add(images, "a", private=True)
    second = await replacing(images, "b")
    await end(images, second)

    await images.change(second.id, None, Change(labels={"public_from": START}))
    version = await images.get(first.id)
    assert (version.private, version.public_from) == (True, START)


@on_sql
async def test_a_waiting_replacement_becomes_private_at_once(images):
    first = await add(images, "a")
    waiting = await replacing(images, "b", private=False)

    await images.change(first.id, None, Change(labels={"private": True}))
    assert (await images.get(waiting.id)).private


@pytest.mark.parametrize(("word", "is_private"), [({}, True), ({"private": False}, False)])
async def test_a_move_inherits_it_unless_it_says_otherwise(alice, word, is_private):
    holder = await alice.upload(private="true")
    moved = await alice.upload(NEW, key="other", private="false")

    await alice.change(moved, key=KEY, replace=True, **word)
    assert await are_private(alice, holder, moved) == [True, is_private]


async def test_a_repeated_upload_never_drops_its_word(alice):
    image = await alice.upload()
    assert await alice.statuses(CAT) == [200]

    assert slug(await alice.send(private="true")) == (409, "key-taken")
    assert (await alice.upload(private="true", replace="true"))["id"] == image["id"]
    assert await alice.statuses(CAT) == [404]
    assert (await alice.upload(replace="true"))["private"]


@pytest.mark.parametrize("is_copy", [False, True])
async def test_a_path_remembers_a_private_file(alice, is_copy):
    image = await alice.copy() if is_copy else await alice.upload()
    await alice.change(image, private=True)
    assert await alice.statuses(CAT) == [404]

    await alice.http.delete(f"/api/v1/images/{image['id']}", headers=ALICE)
    alice.restart()
    assert await alice.statuses(CAT) == [404]


async def test_a_ticket_gives_no_link_and_its_holder_has_no_say(alice):
    options = {"processing": "resize:20", "private": True, "max_uploads": 2}
    ticket = (await alice.http.post("/api/v1/tickets", json=options, headers=ALICE)).json()

    reply = await alice.http.post(ticket["url"], files={"image": OLD}, headers={"Prefer": WAITING["Prefer"]})
    assert reply.json()["result"]["url"] is None
    assert (await alice.http.post(ticket["url"], files={"image": OLD}, data={"private": "false"})).status_code == 422


async def test_events_have_no_link(alice):
    image = await alice.upload(private="true", rendition="thumb=resize:10")
    image_id = UUID(image["id"])
    event = SimpleNamespace(id=image_id, image_id=image_id, row_id=image_id, created_at=START)

    for event.type in (EventType.IMAGE_COMPLETED, EventType.RENDITION_COMPLETED):
        described = await describe_event(alice.world.ports, event, lambda _: "a link", Retention())
        assert json.loads(described)["data"]["result"]["url"] is None
        assert "a link" not in described


async def test_private_uploads_changes_only_new_uploads(strict_alice):
    alice = strict_alice
    assert not (await alice.copy())["private"]
    assert (await alice.upload(NEW, key=None))["private"]
    public = await alice.upload(NEW, key="logo", private="false")

    for repeat in ({}, {"replace": "true"}):
        again = await alice.upload(NEW, key="logo", **repeat)
        assert (again["id"], again["private"]) == (public["id"], False)
    assert (await alice.upload(THIRD, key="logo", replace="true"))["private"]


# ---- Beside a release that knows only windows


@on_sql
async def test_such_a_release_finds_a_window_that_it_cannot_open(images):
    image = await add(images, "a", private=True, public_from=START)

    assert (await images.execute(select(IMAGES.c.public_from))).scalar() == NEVER
    for start in (None, START):
        with pytest.raises(IntegrityError):
            await images.execute(update(IMAGES).values(public_from=start))
    assert (await images.get(image.id)).public_from == START


@on_sql
async def test_its_replacement_is_private_by_the_window_alone(images):
    image = await add(images, "a")
    await images.execute(update(IMAGES).values(public_from=NEVER))

    stored = await images.get(image.id)
    assert (stored.private, stored.public_from) == (True, None)


def test_the_cache_and_tickets_have_that_window_too():
    image = replace(new("a"), private=True, public_from=START)
    entry = json.loads(status_cache._to_json(image))
    terms = options_as_text(UploadOptions(renditions={}, priority=Priority.NORMAL, labels=Labels(private=True)))

    assert datetime.fromisoformat(entry["public_from"]) == NEVER
    assert datetime.fromisoformat(json.loads(terms)["public_from"]) == NEVER
    assert status_cache._from_json(json.dumps(entry).encode()) == image
    del entry["private"], entry["start_if_public"]
    with pytest.raises(ValueError, match="start_if_public"):
        status_cache._from_json(json.dumps(entry).encode())

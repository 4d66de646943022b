"""Trashing and deleting images by tag or by folder, over each database."""

from dataclasses import replace

import pytest
from sqlalchemy import select

from common.adapters.sql.events.tables import EVENTS
from common.domain.images.change import Change
from common.errors import Unavailable
from tests.contract.keyed_images import COPY, end, new, on_sql
from tests.support.api.gateway import ADMIN, ALICE, running, slug
from tests.support.rows.image_stores import HOUR

DELETIONS = "/api/v1/deletions"
KEY = "users/4/a.jpg"
TAGS = ("user:4",)
each_filter = pytest.mark.parametrize("wanted", [{"tag": "user:4"}, {"key_prefix": "users/4/"}], ids=["tag", "prefix"])


@pytest.fixture
async def world(images):
    async with running() as world:
        stores = dict.fromkeys(("images", "jobs", "catalog", "keys", "renditions", "remakes", "upkeep"), images)
        world.app.state.gateway.ports = replace(world.ports, **stores)
        yield world


async def add(images, key=KEY, tags=TAGS, content="a", *, asks_to_replace=False, **changes):
    image = new(content, "flip", key=key, tags=tags, **changes)
    return (await images.add(image, HOUR, asks_to_replace=asks_to_replace)).image


async def versions(images, *tags_of_each):
    made = []
    for number, tags in enumerate(tags_of_each):
        made.append(await add(images, tags=tags, content=f"{number}f", asks_to_replace=True))
        await end(images, made[-1])
    return made


async def counts_of_calls(world, headers=ALICE, **body):
    response = await world.http.post(DELETIONS, headers=headers, json=body)
    assert response.status_code == 202, response.text
    page = response.json()
    if page["next_cursor"] is None:
        return [page["images"]]
    return [page["images"], *await counts_of_calls(world, headers, **body | {"cursor": page["next_cursor"]})]


async def total(world, headers=ALICE, **body):
    return sum(await counts_of_calls(world, headers, **body))


async def places(images, some):
    now = [await images.upload(each.id) for each in some]
    return {"gone" if each is None else "trash" if each.is_trashed else "library" for each in now}


@each_filter
@pytest.mark.parametrize("page_size", [1, 200])
async def test_matching_images_are_counted_trashed_and_deleted(world, images, wanted, page_size, monkeypatch):
    monkeypatch.setattr("gateway.images.delete_selection.MAX_IMAGES", page_size)
    matching = await versions(images, ("old",), TAGS, TAGS)
    matching.append(await add(images, tags=None, content="b", asks_to_replace=True))
    matching.append(await add(images, "users/4/deep/😀.jpg"))
    others = [
        await add(images, "users/42/a.jpg", ("user:42",)),
        await add(images, "Users/4/a.jpg", None),
        await add(images, owner="bob"),
        await add(images, "users/4/copy.jpg", copy=COPY),
    ]

    assert await total(world, ADMIN, **wanted, forever=True) == 0
    assert await total(world, **wanted, dry_run=True) == 5
    assert await places(images, matching) == {"library"}
    assert [await total(world, **wanted) for _ in range(2)] == [5, 0]
    assert await total(world, **wanted, forever=True, dry_run=True) == 5
    assert await places(images, matching) == {"trash"}
    assert [await total(world, **wanted, forever=True) for _ in range(2)] == [5, 0]
    assert await places(images, matching) == {"gone"}
    assert await places(images, others) == {"library"}


@each_filter
async def test_restoring_an_image_brings_back_a_version_that_is_newer_than_it(world, images, wanted):
    holder = await add(images, "elsewhere.jpg")
    version = await add(images, content="b")
    await images.change(holder.id, None, Change(key=KEY, sets_key=True, overwrites=True))

    assert await total(world, **wanted) == 2
    await images.change(holder.id, None, Change(trashed=False))

    assert await places(images, [holder, version]) == {"library"}


@pytest.mark.parametrize(("forever", "place"), [(False, "trash"), (True, "gone")])
async def test_an_earlier_version_goes_alone_if_its_keys_holder_does_not_match(world, images, forever, place):
    version, holder = await versions(images, TAGS, ("new",))

    assert await total(world, tag="user:4", forever=forever) == 1

    assert await places(images, [version]) == {place}
    assert await places(images, [holder]) == {"library"}


@each_filter
@pytest.mark.parametrize("done", range(3))
async def test_the_same_call_finishes_one_that_was_cut_short(world, images, wanted, done, monkeypatch):
    matching = await versions(images, ("oldest",), ("old",), TAGS)
    await images.change(matching[0].id, None, Change(trashed=True))
    mark_deleted = images.mark_deleted
    allowed = iter(range(done))

    async def failing(*arguments):
        if next(allowed, None) is None:
            raise Unavailable("database", "away")
        return await mark_deleted(*arguments)

    with monkeypatch.context() as patch:
        patch.setattr(images, "mark_deleted", failing)
        response = await world.http.post(DELETIONS, headers=ALICE, json=wanted | {"forever": True})

    assert response.status_code == 503
    assert await total(world, **wanted, forever=True) == 3 - done
    assert await places(images, matching) == {"gone"}


async def test_another_picture_that_had_the_key_keeps_its_versions(world, images):
    matching = await versions(images, ("old",), TAGS)
    await total(world, tag="user:4")
    others = await versions(images, ("user:5",), ("user:5",))
    await images.change(others[0].id, None, Change(trashed=True))

    assert await total(world, tag="user:4", forever=True) == 2
    assert await places(images, matching) == {"gone"}
    assert "gone" not in await places(images, others)


@on_sql
@pytest.mark.parametrize(("forever", "event"), [(False, "image.invalidated"), (True, "image.deleted")])
async def test_each_image_gets_one_event(world, images, forever, event):
    matching = [await add(images), await add(images, "users/4/b.jpg")]

    for _ in range(2):
        await total(world, tag="user:4", forever=forever)

    told = await images.execute(select(EVENTS.c.image_id).where(EVENTS.c.type == event))
    assert sorted(told.scalars()) == [each.id for each in matching]


async def test_an_image_must_pass_both_filters(world, images):
    both = await add(images)
    others = [await add(images, "users/4/b.jpg", None), await add(images, "b.jpg")]

    assert await total(world, tag="user:4", key_prefix="users/4/", forever=True) == 1
    assert (await places(images, [both]), await places(images, others)) == ({"gone"}, {"library"})


async def test_filters_that_could_select_too_much_are_refused(world, images):
    image = await add(images)
    empty = [{}, {"tag": None}, {"tag": " "}, {"key_prefix": ""}, {"tag": "", "key_prefix": "users/"}]
    wrong = [{"key_prefix": "users/4"}, {"key_prefix": "\0/"}, {"tag": "User:4", "forever": True}]
    wrong += [{"tag": "user:4", **more} for more in ({"owner": "bob"}, {"cursor": "x"}, {"forever": "yes"})]

    for body in empty + wrong:
        assert slug(await world.http.post(DELETIONS, headers=ALICE, json=body)) == (422, "validation"), body
    assert await places(images, [image]) == {"library"}


async def test_a_tag_in_any_case_may_fill_the_trash(world, images):
    await add(images)

    assert await total(world, tag="User:4") == 1


@each_filter
@pytest.mark.parametrize(
    ("options", "pages"),
    [({"forever": True}, [3, 3, 3, 1]), ({"dry_run": True, "forever": True}, None), ({}, [5, 5])],
    ids=["delete", "count", "trash"],
)
async def test_earlier_versions_count_towards_a_calls_limit(world, images, wanted, options, pages, monkeypatch):
    """Only a picture that goes to the trash, or is counted, can't be parted from its versions."""
    monkeypatch.setattr("gateway.images.delete_selection.MAX_IMAGES", 3)
    matching = await versions(images, *[("old",)] * 4, TAGS)
    await images.change(matching[-1].id, None, Change(key="users/4/b.jpg", sets_key=True))
    matching += await versions(images, *[("old",)] * 4, TAGS)

    counts = await counts_of_calls(world, **wanted, **options)

    assert sum(counts) == 10
    if pages:
        assert [count for count in counts if count] == pages
        assert await places(images, matching) == {"gone" if options else "trash"}
    else:
        assert max(counts) <= 5


async def test_a_picture_whose_versions_do_not_fit_is_trashed_by_the_next_call(world, images, monkeypatch):
    monkeypatch.setattr("gateway.images.delete_selection.MAX_IMAGES", 3)
    await versions(images, ("old",), ("old",), TAGS)
    await add(images, "newer.jpg")

    assert await counts_of_calls(world, tag="user:4") == [1, 3]


async def test_calls_find_all_versions_that_came_after_a_picture_that_has_its_key_back(world, images, monkeypatch):
    monkeypatch.setattr("gateway.images.delete_selection.MAX_IMAGES", 1)
    first, *later, last = await versions(images, TAGS, ("old",), ("old",), ("old",))
    await images.change(last.id, None, Change(trashed=True))
    for each in later:
        await images.change(each.id, None, Change(trashed=False))
    await images.change(first.id, None, Change(trashed=False, key=KEY, sets_key=True))

    assert await total(world, tag="user:4", forever=True) == 3
    assert await places(images, [first, *later]) == {"gone"}


@pytest.mark.parametrize("page_size", [1, 200])
async def test_held_images_are_skipped_and_counted_once(world, images, page_size, monkeypatch):
    monkeypatch.setattr("gateway.images.delete_selection.MAX_IMAGES", page_size)
    *held, replacement = await versions(images, ("old",), TAGS, TAGS, TAGS)
    for each in held:
        await images.change(each.id, None, Change(hold=True))
    other = await add(images, None)

    async def totals(**body):
        pages = [{"next_cursor": None}]
        while len(pages) == 1 or pages[-1]["next_cursor"]:
            sent = body | {"tag": TAGS[0], "cursor": pages[-1]["next_cursor"]}
            pages.append((await world.http.post(DELETIONS, headers=ALICE, json=sent)).json())
            assert len(pages) < 20
        return [sum(page[name] for page in pages[1:]) for name in ("images", "held")]

    assert await totals(forever=True, dry_run=True) == [2, 3]
    assert await totals(forever=True) == [2, 3]
    assert (await places(images, held), await places(images, [replacement, other])) == ({"trash"}, {"gone"})

"""Lists of the images that are public now, and of the others."""

from datetime import UTC, datetime, timedelta

import pytest

from common.adapters.sql.images.listing import catalog
from common.domain.images.change import Change
from common.domain.images.list_filter import ListFilter
from tests.contract.keyed_images import new
from tests.support.api.gateway import ALICE
from tests.support.rows.image_stores import HOUR

NOW = datetime.now(UTC)
DAY = timedelta(days=1)
OPEN = {
    "always": {},
    "begun": {"public_from": NOW - DAY},
    "ending": {"public_until": NOW + DAY},
    "between": {"public_from": NOW - DAY, "public_until": NOW + DAY},
}
CLOSED = {
    "embargoed": {"public_from": NOW + DAY},
    "expired": {"public_until": NOW - DAY},
    "planned": {"public_from": NOW + DAY, "public_until": NOW + 2 * DAY},
    "private": {"private": True},
    "private and begun": {"private": True, "public_from": NOW - DAY},
    "over": {"public_from": NOW - 2 * DAY, "public_until": NOW - DAY},
}


async def add(images, name, **fields):
    image = new(name, filename=f"{name}.jpg", **fields, key=f"shop/{name}")
    return (await images.add(image, HOUR)).image


async def listed(images, limit=2, **filters):
    """Returns the images' names from all pages."""
    names = []
    before = None
    while True:
        page = await images.page(ListFilter(**filters), before=before, limit=limit)
        names += [image.filename.removesuffix(".jpg") for image in page]
        if len(page) < limit:
            return names
        before = page[-1].id


@pytest.mark.parametrize(
    "filters", [{"owner": "alice"}, {}, {"tags": ["red"]}, {"key_prefix": "shop/"}, {"words": ["jpg"]}]
)
async def test_each_image_is_in_one_of_the_two_lists(images, filters):
    for name, window in (OPEN | CLOSED).items():
        await add(images, name, tags=("red",), **window)

    assert await listed(images, public=True, oldest_first=True, **filters) == [*OPEN]
    assert await listed(images, public=False, oldest_first=True, **filters) == [*CLOSED]
    assert await listed(images, public=False, **filters) == [*reversed(CLOSED)]

    private = ["private", "private and begun"]
    others = [name for name in OPEN | CLOSED if name not in private]
    assert await listed(images, private=True, oldest_first=True, **filters) == private
    assert await listed(images, private=False, oldest_first=True, **filters) == others
    assert await listed(images, private=False, public=False, oldest_first=True, **filters) == others[len(OPEN) :]
    assert await listed(images, private=True, public=True, **filters) == []


async def test_other_owners_and_other_keys_are_left_out(images):
    await add(images, "own", **CLOSED["expired"])
    await add(images, "foreign", owner="bob", **CLOSED["expired"])

    assert await listed(images, public=False, owner="alice") == ["own"]
    assert await listed(images, public=False, key="shop/own") == ["own"]
    assert await listed(images, public=True, key="shop/own") == []


async def test_no_image_in_the_trash_is_public(images):
    for name, window in {"always": {}, "expired": CLOSED["expired"]}.items():
        image = await add(images, name, **window)
        await images.change(image.id, None, Change(trashed=True))

    assert await listed(images, public=False, trashed=True) == ["expired", "always"]
    assert await listed(images, public=True, trashed=True) == []
    assert await listed(images, public=False) == await listed(images, public=True) == []


async def test_a_match_behind_many_other_closed_windows_is_found(images, monkeypatch):
    monkeypatch.setattr(catalog, "NEXT_IMAGES", 3)
    await add(images, "rare", tags=("rare",), **CLOSED["expired"])
    for name, window in CLOSED.items():
        await add(images, name, **window)

    assert await listed(images, public=False, tags=["rare"]) == ["rare"]
    assert len(await listed(images, limit=10, public=False)) == len(CLOSED) + 1


@pytest.mark.parametrize("images", ["sqlite"], indirect=True)
async def test_lists_and_archives_take_the_filter_and_a_cursor_is_tied_to_it(world):
    public_id = await world.uploaded(processing="none")
    for _ in range(2):
        await world.uploaded(processing="none", public_from="2090-01-01T00:00:00Z")

    public = (await world.get("/api/v1/images?public=true")).json()
    assert [image["id"] for image in public["items"]] == [str(public_id)]

    cursor = (await world.get("/api/v1/images?public=false&limit=1")).json()["next_cursor"]
    assert len((await world.get(f"/api/v1/images?public=false&cursor={cursor}")).json()["items"]) == 1
    assert (await world.get(f"/api/v1/images?public=true&cursor={cursor}")).status_code == 422

    archive = await world.http.post("/api/v1/archives", json={"public": False}, headers=ALICE)
    assert archive.json()["count"] == 2

"""Lists: pages of the caller's own images, the newest first, whose cursors are good for that query alone."""

import asyncio
from typing import Any
from urllib.parse import quote
from uuid import UUID

import httpx
import pytest

from common.domain.ids import uuid7
from common.domain.images.list_filter import ListFilter
from common.errors import InvalidParameter
from gateway.requests.cursors import cursor_of, position_in
from tests.support.api.gateway import ADMIN, ALICE, BOB, MOMENT, World, slug, unavailable
from tests.support.rows.builders import image

IMAGES = "/api/v1/images"


async def add(world: World, count: int, owner: str = "alice") -> list[str]:
    """Returns their ids, the newest first."""
    added = [image(owner=owner) for _ in range(count)]
    for one in added:
        await world.images.add(one, MOMENT)
    return [str(one.id) for one in reversed(added)]


async def listed(world: World, who: dict[str, str] = ALICE, **query: str) -> tuple[list[str], str | None]:
    response = await world.http.get(IMAGES, headers=who, params=query)
    assert response.status_code == 200, response.text
    return [item["id"] for item in response.json()["items"]], response.json()["next_cursor"]


async def pages(world: World, who: dict[str, str] = ALICE, **query: str) -> list[list[str]]:
    ids, cursor = await listed(world, who, **query)
    found = [ids]
    while cursor is not None:
        ids, cursor = await listed(world, who, cursor=cursor, **query)
        found.append(ids)
    return found


async def test_others_are_served_while_the_links_of_a_page_are_signed(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given somebody else, whose turns are counted
    for _ in range(3):
        await world.completed()
    turns, seen = 0, set()

    async def other() -> None:
        nonlocal turns
        while True:
            turns += 1
            await asyncio.sleep(0)

    monkeypatch.setattr(world.blobs, "link", lambda *_: seen.add(turns))
    working = asyncio.create_task(other())

    # when
    await listed(world)

    # then
    working.cancel()
    assert len(seen) == 3


async def test_no_images_are_an_empty_page(world: World) -> None:
    response = await world.get(IMAGES)

    assert (response.status_code, response.json()) == (200, {"items": [], "next_cursor": None})
    assert response.headers["Cache-Control"] == "private, no-store"
    assert response.headers["Vary"] == "Accept, Authorization"
    assert response.headers["Content-Type"] == "application/json"


async def test_an_item_is_the_image_resource(world: World) -> None:
    for make in (world.failed, world.completed):
        image_id = await make()

        [item] = (await world.http.get(IMAGES, headers=ALICE, params={"limit": "1"})).json()["items"]

        assert item == (await world.get(f"{IMAGES}/{{}}", image_id)).json()


async def test_pages_follow_each_other_without_a_gap(world: World) -> None:
    ids = await add(world, 7)
    await add(world, 3, owner="bob")

    assert await pages(world, limit="3") == [ids[:3], ids[3:6], ids[6:]]
    assert await pages(world, limit="7") == [ids]
    assert await pages(world, limit="100") == [ids]


async def test_a_page_has_twenty_unless_told(world: World) -> None:
    ids = await add(world, 21)

    assert await pages(world) == [ids[:20], ids[20:]]


async def test_uploads_and_deletions_do_not_shift_pages(world: World) -> None:
    ids = await add(world, 6)
    first, cursor = await listed(world, limit="2")

    # when there is a newer one, and the last one seen is deleted
    await add(world, 1)
    assert (await world.http.delete(f"{IMAGES}/{ids[1]}", headers=ALICE)).status_code == 200

    assert first == ids[:2]
    assert (await listed(world, limit="2", cursor=str(cursor)))[0] == ids[2:4]


async def test_by_status(world: World) -> None:
    completed = await world.completed()
    failed = await world.failed()
    queued = await world.uploaded()

    for status, image_id in (("completed", completed), ("failed", failed), ("queued", queued)):
        assert await listed(world, status=status) == ([str(image_id)], None)
    assert await listed(world, status="processing") == ([], None)


async def test_by_name(world: World) -> None:
    added = [image(owner="alice", filename=name) for name in ("Beach.jpg", "cat.jpg", "the beach 2.png")]
    for one in added:
        await world.images.add(one, MOMENT)

    first, cursor = await listed(world, name="BEACH", limit="1")

    assert first == [str(added[2].id)]
    assert await listed(world, name="BEACH", limit="1", cursor=str(cursor)) == ([str(added[0].id)], None)
    # A cursor belongs to its name, too.
    assert slug(await world.get(f"{IMAGES}?name=cat&cursor={cursor}")) == (422, "validation")


async def test_an_admin_sees_everybodys_or_one_owners(world: World) -> None:
    alices = await add(world, 2)
    bobs = await add(world, 2, owner="bob")

    assert await pages(world, ADMIN, limit="3") == [bobs + alices[:1], alices[1:]]
    assert await pages(world, ADMIN, owner="alice", limit="1") == [[alices[0]], [alices[1]]]
    assert await listed(world, ADMIN, owner="nobody") == ([], None)
    assert await listed(world, BOB, owner="bob") == (bobs, None)


async def test_somebody_elses_list_is_for_admins(world: World) -> None:
    response = await world.http.get(IMAGES, headers=BOB, params={"owner": "alice"})

    assert slug(response) == (403, "forbidden")
    assert response.headers["WWW-Authenticate"].startswith('Bearer realm="ImageProcessor", error="insufficient_scope"')


async def test_head(world: World) -> None:
    await add(world, 3)

    head = await world.get(IMAGES, method="HEAD")
    whole = await world.get(IMAGES)

    del head.headers["X-Request-ID"], whole.headers["X-Request-ID"]
    assert (head.status_code, head.headers) == (200, whole.headers)


BAD = [
    *(("limit", value) for value in ("0", "101", "-1", "1e1", "٥", "", "0x10", "9" * 5000, "ten")),
    *(("status", value) for value in ("done", "COMPLETED", "", "completed,failed", "completed%00")),
    *(("cursor", value) for value in ("", "x", "%00", "٥", "=" * 44, "A" * 44, "A" * 5000, "%ff")),
    *((field, value) for field in ("owner", "name") for value in ("", "%00", "alice%00", "x" * 256, "a%0Ab")),
]


async def test_a_bad_value_names_its_field(world: World) -> None:
    for field, value in BAD:
        response = await world.http.get(
            httpx.URL(f"http://gateway{IMAGES}?{field}={quote(value, safe='%+=')}"), headers=ALICE
        )

        assert slug(response) == (422, "validation"), (field, value)
        [error] = response.json()["errors"]
        assert error["field"] == field, value
        assert error["message"]
        assert "Value error" not in response.text


async def test_every_bad_value_is_named_at_once(world: World) -> None:
    response = await world.http.get(IMAGES, headers=ALICE, params={"limit": "0", "status": "done"})

    assert {error["field"] for error in response.json()["errors"]} == {"limit", "status"}


@pytest.mark.parametrize("value", ["1", "007", "100"])
async def test_a_good_limit(world: World, value: str) -> None:
    await listed(world, limit=value)


async def test_an_owner_may_have_any_name_that_a_realm_gives(world: World) -> None:
    for owner in ("x" * 255, "Ünï çødé", "a b", "🐈", "f:1234:name'; --"):
        assert await listed(world, ADMIN, owner=owner) == ([], None)


async def test_a_cursor_that_was_changed_is_noticed(world: World) -> None:
    await add(world, 3)
    _, cursor = await listed(world, limit="1")
    assert cursor

    alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
    changed = [
        cursor[:at] + other + cursor[at + 1 :] for at in range(len(cursor)) for other in alphabet if other != cursor[at]
    ]
    for text in (
        *changed,
        cursor[:-1],
        cursor + "A",
        cursor + "=",
        cursor.swapcase(),
        cursor[:-4],
        f" {cursor}",
        f"{cursor}\n",
    ):
        with pytest.raises(InvalidParameter):
            position_in(text, "alice", None, None)
    assert slug(await world.http.get(IMAGES, headers=ALICE, params={"cursor": changed[-1]})) == (422, "validation")


async def test_a_cursor_is_for_its_caller_and_query_alone(world: World) -> None:
    await add(world, 3)
    await add(world, 3, owner="root")
    _, cursor = await listed(world, limit="1")
    assert cursor

    elsewhere: list[tuple[dict[str, str], dict[str, str]]] = [
        (BOB, {}),
        (ADMIN, {}),
        (ADMIN, {"owner": "alice"}),
        (ALICE, {"status": "uploaded"}),
        (ALICE, {"owner": "alice"}),
    ]
    for who, query in elsewhere:
        response = await world.http.get(IMAGES, headers=who, params=query | {"cursor": cursor})
        assert slug(response) == (422, "validation"), (who, query)
    # How many a page is no part of the query.
    assert (await listed(world, limit="2", cursor=cursor))[1] is None


def test_a_cursor_needs_no_escaping_and_stays_small() -> None:
    for _ in range(100):
        position = uuid7()
        cursor = cursor_of(position, "alice", None, "queued")
        assert position_in(cursor, "alice", None, "queued") == position
        assert quote(cursor, safe="") == cursor
        assert len(cursor) < 100


@pytest.mark.parametrize(
    "query", [("a", "b", None), ("a", None, "b"), ('a","b', None, None), ("a,b", None, None), ("None", None, None)]
)
def test_no_two_queries_share_a_cursor(query: tuple[str | None, ...]) -> None:
    position = UUID(int=7)
    for other in (("a", None, None), ("a", "None", None), (None, None, None)):
        assert cursor_of(position, *query) != cursor_of(position, *other)


async def test_the_database_is_unavailable(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(world.images, "page", unavailable)

    assert slug(await world.get(IMAGES)) == (503, "unavailable")


async def test_a_page_is_one_read(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    ids = await add(world, 30)
    reads: list[dict[str, Any]] = []
    page = world.images.page

    async def watched(wanted, **query):
        reads.append({"wanted": wanted, **query})
        return await page(wanted, **query)

    async def not_asked(*_: Any) -> Any:
        raise AssertionError("an image was looked up by itself")

    monkeypatch.setattr(world.images, "page", watched)
    monkeypatch.setattr(world.images, "get", not_asked)

    assert (await listed(world, limit="10"))[0] == ids[:10]
    assert reads == [
        {
            "wanted": ListFilter(owner="alice"),
            "before": None,
            "limit": 11,
            "before_taken": "",
            "max_renditions": world.settings.max_renditions,
        }
    ]


async def test_prefix_hash_and_order_filter_a_list_and_belong_to_its_cursor(world: World) -> None:
    keys = {"a/1": "a", "a/2": "b", "b/1": "a", None: "a"}
    one, two, three, four = [
        str((await world.images.add(image(key=key, sha256=c * 64), MOMENT)).image.id) for key, c in keys.items()
    ]

    assert await pages(world, key_prefix="a/", limit="1") == [[two], [one]]
    assert await pages(world, sha256="aA" * 32, order="oldest", limit="2") == [[one, three], [four]]
    _, cursor = await listed(world, limit="1")
    assert await listed(world, key_prefix="", order="newest", cursor=cursor) == ([three, two, one], None)
    for other in ("key_prefix=a", "former_key=a", "order=oldest", f"sha256={'a' * 64}"):
        assert (await world.get(f"{IMAGES}?{other}&cursor={cursor}")).status_code == 422
    for wrong in (
        "order=up",
        "former_key=",
        "former_key=%00",
        "sha256=abc",
        f"sha256={'a' * 64}%0A",
        "key_prefix=%00",
        f"key_prefix={'a' * 513}",
    ):
        response = await world.get(f"{IMAGES}?{wrong}")
        assert (response.status_code, wrong.partition("=")[0] in response.text) == (422, True)


async def test_folders_come_in_pages_and_are_private(world: World) -> None:
    longest = "a/" + "😀" * 509 + "/"
    for owner, key in [("alice", "a/x"), ("alice", longest), ("alice", "a/😁/c/d"), ("bob", "b/x")]:
        await world.images.add(image(owner=owner, key=key), MOMENT)

    async def folders(who: dict[str, str], **query: str) -> tuple[list[str], str | None]:
        page = (await world.http.get("/api/v1/folders", headers=who, params=query)).raise_for_status().json()
        return [item["key_prefix"] for item in page["items"]], page["next_cursor"]

    first, cursor = await folders(ALICE, key_prefix="a/", limit="1")
    assert (first, await folders(ALICE, key_prefix="a/", cursor=cursor)) == ([longest], (["a/😁/"], None))
    assert await folders(BOB, key_prefix="") == await folders(ADMIN, owner="bob") == (["b/"], None)
    assert await folders(ADMIN) == (["a/", "b/"], None)
    assert (await world.get(f"/api/v1/folders?key_prefix=b/&cursor={cursor}")).status_code == 422
    assert slug(await world.get("/api/v1/folders?owner=bob")) == (403, "forbidden")


@pytest.mark.parametrize(
    "query", [{"q": "a" * 256}, {"q": "a b c d e f g h i j k l m n o p q"}, {"q": "a\0"}, {"trashed": "all"}]
)
async def test_a_wrong_search_is_refused(world: World, query: dict[str, str]) -> None:
    response = await world.http.get(IMAGES, headers=ALICE, params=query)
    assert slug(response) == (422, "validation")


@pytest.mark.parametrize("query", [{"q": "cat"}, {"trashed": "true"}, {"earlier": "false"}])
async def test_a_cursor_belongs_to_its_search(world: World, query: dict[str, str]) -> None:
    ids = await add(world, 2)
    _, cursor = await listed(world, limit="1")
    assert (await world.http.get(IMAGES, headers=ALICE, params=query | {"cursor": cursor})).status_code == 422
    assert await listed(world, cursor=cursor, q=" ", trashed="false", earlier="true") == (ids[1:], None)

"""A purge with `fetch`, which asks the origin at once."""

from common.domain.sources.source import DIGEST_MARK
from tests.support.api.gateway import ADMIN, ALICE, BOB, slug
from tests.support.by_path.sources import CAT, NEW, flush, images, shop, shown, signed


async def copy_in(world, url=f"{CAT}?w=32"):
    await shown(world, url)
    await flush(world)
    (copy,) = (await world.http.get("/api/v1/images", headers=ADMIN)).json()["items"]
    return copy


async def purge(world, who=ALICE, key="shop/cat.jpg", **body):
    return await world.http.post("/api/v1/purges", json={"key": key, "fetch": True} | body, headers=who)


async def test_an_admin_gets_the_new_copy_of_a_private_source_without_an_owner():
    async with shop(owner=None, public=False) as world:
        copy = await copy_in(world, signed(f"{CAT}?w=32"))
        world.origin.files["cat.jpg"] = NEW
        assert slug(await purge(world, BOB)) == (404, "not-found")

        (fetched,) = (await purge(world, ADMIN)).json()["fetched"]

        fresh = (await world.http.get(f"/api/v1/images/{fetched['image_id']}", headers=ADMIN)).json()
        assert (fetched["owner"], fresh["key"], fresh["width"]) == (copy["owner"], "shop/cat.jpg", 60)


async def test_an_unchanged_file_keeps_its_copy_and_a_missing_file_has_none():
    async with shop() as world:
        copy = await copy_in(world)
        assert (await purge(world)).json()["fetched"] == [{"owner": "alice", "image_id": copy["id"]}]

        del world.origin.files["cat.jpg"]

        assert (await purge(world)).json()["fetched"] == [{"owner": "alice", "image_id": None}]


async def test_a_path_without_a_copy_is_fetched_but_only_on_request():
    async with shop() as world:
        assert (await purge(world, fetch=False)).json()["fetched"] == []
        assert await images(world) == []

        (fetched,) = (await purge(world)).json()["fetched"]

        assert [each["id"] for each in await images(world)] == [fetched["image_id"]]


async def test_a_copy_by_query_and_a_source_without_an_origin_are_only_purged():
    async with shop(beside={"uploads": {"owner": "alice"}}) as world:
        for key in (f"shop/cat.jpg{DIGEST_MARK}{'0' * 32}", "uploads/cat.jpg"):
            assert (await purge(world, key=key)).json()["fetched"] == []


async def test_the_new_copy_of_a_picture_that_isnt_public_isnt_public_either():
    async with shop() as world:
        copy = await copy_in(world)
        window = {"public_from": "2090-01-01T00:00:00Z"}
        (await world.http.patch(f"/api/v1/images/{copy['id']}", json=window, headers=ALICE)).raise_for_status()
        world.origin.files["cat.jpg"] = NEW

        (fetched,) = (await purge(world)).json()["fetched"]

        fresh = (await world.get("/api/v1/images/{}", fetched["image_id"])).json()
        assert (fresh["width"], fresh["public_from"][:4]) == (60, "2090")
        assert (await world.http.get(f"{CAT}?w=32")).status_code == 404


async def test_a_file_that_is_no_picture_is_reported():
    async with shop() as world:
        await copy_in(world)
        world.origin.files["cat.jpg"] = b"<html>Sorry</html>"

        assert slug(await purge(world)) == (415, "unsupported-media-type")

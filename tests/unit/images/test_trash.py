"""The trash and moving, as clients and visitors see them.

tests/contract has the store's part.
"""

from datetime import datetime, timedelta

import pytest

from tests.support.api.gateway import ADMIN, ALICE, BOB, slug
from tests.support.api.replacements import IMAGE, KEY, final
from tests.support.by_path.sources import CAT, NEW, OLD, images, made, shop, shown, status

DOG = CAT.replace("cat", "dog")


@pytest.fixture
async def world():
    async with shop(origin=None) as world:
        world.image = await final(world, await world.upload(OLD, key=KEY))
        world.address = IMAGE.format(world.image["id"])
        yield world


async def patch(world, headers=ALICE, **body):
    return await world.http.patch(world.address, headers=headers, json=body)


async def link(world, processing):
    return await world.http.post(f"{world.address}/links", json={"processing": processing}, headers=ALICE)


async def test_links_and_the_path_end_at_once_and_come_back(world):
    links = [(await link(world, each)).json()["url"] for each in ("resize:9", "resize:9|format:auto", "resize:8")]
    seen = [f"{CAT}?w=32", world.image["result"]["url"], *links[:2]]
    unseen = [f"{CAT}?w=16", links[2]]
    assert {await status(world, url) for url in seen} == {200}

    trashed = (await patch(world, trashed=True)).json()

    assert {await status(world, url) for url in seen + unseen} == {404}
    assert (trashed["trashed"], trashed["key"], trashed["trashed_key"]) == (True, None, KEY)
    assert datetime.fromisoformat(trashed["purge_at"]) - datetime.fromisoformat(trashed["trashed_at"]) == timedelta(
        days=30
    )
    assert (await world.get(world.address)).json() == trashed
    for name in ("original", "content", "renditions/default"):
        assert (await world.get(f"{world.address}/{name}")).status_code == 200
    restored = (await patch(world, trashed=False)).json()
    assert restored == world.image | {"updated_at": restored["updated_at"]}
    assert {await status(world, url) for url in seen + unseen} == {200}


async def test_nothing_new_is_made_of_a_trashed_image(world):
    await patch(world, trashed=True)

    named = await world.http.put(f"{world.address}/renditions/small", json={"processing": "resize:9"}, headers=ALICE)
    marked = await world.upload(NEW, processing=f"watermark:{world.image['id']}")

    refusals = [named, await link(world, "resize:9"), marked]
    assert [slug(each) for each in refusals] == [(404, "not-found"), (404, "not-found"), (422, "invalid-processing")]
    assert all("in the trash" in each.json()["detail"] for each in refusals)


async def test_a_trashed_image_is_no_twin(world):
    await patch(world, trashed=True)

    for query in (f"key={KEY}", f"sha256={world.image['sha256']}"):
        assert (await world.get(f"/api/v1/images?{query}")).json()["items"] == []
    assert (await world.upload(OLD, key=KEY)).json()["id"] != world.image["id"]


async def test_a_tickets_holder_does_not_see_the_trash(world):
    url = (await world.http.post("/api/v1/tickets", headers=ALICE)).json()["url"]
    image_id = (await world.http.post(url, files={"file": NEW})).json()["id"]
    await world.http.patch(IMAGE.format(image_id), headers=ALICE, json={"trashed": True})

    assert slug(await world.http.get(f"{url}/images/{image_id}")) == (404, "not-found")


async def test_both_paths_change_with_a_move_and_links_stay(world):
    urls = [f"{CAT}?w=32", f"{DOG}?w=32", world.image["result"]["url"]]
    assert [await status(world, url) for url in urls] == [200, 404, 200]

    assert (await patch(world, key="shop/dog.jpg")).json()["key"] == "shop/dog.jpg"

    assert [await status(world, url) for url in urls] == [404, 200, 200]


async def test_the_origins_file_shows_while_an_upload_is_in_the_trash():
    async with shop() as world:
        world.address = IMAGE.format((await final(world, await world.upload(NEW, key=KEY)))["id"])
        assert await shown(world) == made(NEW, "resize:32|quality:80")
        await patch(world, trashed=True)
        assert await shown(world) == made(OLD, "resize:32|quality:80")

        (copy,) = [image for image in await images(world) if image["is_copy"]]
        for body in ({"trashed": True}, {"key": "other.jpg"}):
            assert slug(await world.http.patch(IMAGE.format(copy["id"]), headers=ALICE, json=body)) == (
                422,
                "validation",
            )
        await patch(world, trashed=False)
        assert await shown(world) == made(NEW, "resize:32|quality:80")


async def test_refusals(world):
    await world.upload(NEW, key="taken")
    invalid = [{"trashed": None}, {"trashed": "true"}, {"trashed": 1}, {"key": 1}, {"key": "a\n"}, {"key": "a" * 513}]

    assert {slug(await patch(world, **body)) for body in invalid} == {(422, "validation")}
    assert slug(await patch(world, key="taken")) == (409, "key-taken")
    assert (await patch(world, ALICE | {"If-Match": 'W/"99"'}, trashed=True)).status_code == 412
    assert slug(await patch(world, BOB, trashed=True)) == (404, "not-found")
    assert (await world.get(world.address)).json() == world.image
    assert (await patch(world, ADMIN, trashed=True)).json()["trashed_key"] == KEY


async def test_emptying_the_trash_spares_an_image_that_was_restored(world):
    refused = await world.http.delete(f"{world.address}?trashed=true", headers=ALICE)
    assert slug(refused) == (412, "precondition-failed")
    assert (await world.get(f"{world.address}/original")).content == OLD
    await patch(world, trashed=True)

    assert (await world.http.delete(f"{world.address}?trashed=true", headers=BOB)).status_code == 404
    assert (await world.http.delete(f"{world.address}?trashed=true", headers=ALICE)).status_code == 200

    assert (await world.get(world.address)).status_code == 404


async def test_after_a_refused_etag_the_next_read_has_one_that_matches(world):
    """A link's first rendition gives the image a new version, which the cache isn't told."""
    await status(world, (await link(world, "resize:9")).json()["url"])

    async def tag():
        return (
            await patch(world, ALICE | {"If-Match": (await world.get(world.address)).headers["ETag"]}, tags=["a"])
        ).status_code

    assert 200 in (await tag(), await tag())


async def replace_image(world):
    """Returns the links of the image, which is then an earlier version. `world.address` is its successor's."""
    links = [world.image["result"]["url"], (await link(world, "resize:9|format:auto")).json()["url"]]
    successor = await final(world, await world.upload(NEW, key=KEY, replace="true"))
    world.address = IMAGE.format(successor["id"])
    assert {await status(world, url) for url in links} == {200}
    return links


async def test_the_links_of_earlier_versions_end_and_come_back_with_the_holder(world):
    links = await replace_image(world)

    await patch(world, trashed=True)
    assert {await status(world, url) for url in links} == {404}
    await patch(world, trashed=False)
    assert {await status(world, url) for url in links} == {200}


async def test_deleting_the_holder_puts_earlier_versions_into_the_trash(world):
    links = await replace_image(world)

    assert (await world.http.delete(world.address, headers=ALICE)).is_success

    assert {await status(world, url) for url in links} == {404}
    world.address = IMAGE.format(world.image["id"])
    assert (await world.get(world.address)).json()["trashed"]
    await patch(world, trashed=False)
    assert {await status(world, url) for url in links} == {200}

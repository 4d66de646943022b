"""Deleting a rendition, as a client sees it."""

from common.usecases.finish_deletion import finish_due_deletions
from tests.support.api.gateway import ALICE, PICTURE, slug
from tests.support.by_path.sources import OLD, made, shop
from tests.support.by_path.variants import objects

THUMB = "/api/v1/images/{}/renditions/thumb"


async def added(world, image_id, processing):
    """Returns the path of the rendition's link."""
    response = await world.http.put(
        THUMB.format(image_id), headers=ALICE | {"Prefer": "wait=10"}, json={"processing": processing}
    )
    return response.json()["result"]["url"].removeprefix(world.settings.base_url)


async def test_readers_see_it_at_once_the_object_goes_and_a_link_makes_it_again():
    async with shop() as world:
        image_id = await world.uploaded(processing="none")
        link = await added(world, image_id, "resize:7")
        tag = (await world.get("/api/v1/images/{}", image_id)).headers["ETag"]
        assert (await world.http.get(link)).status_code == 200

        assert (await world.get(THUMB, image_id, "DELETE")).status_code == 204

        assert (await world.get("/api/v1/images/{}", image_id, If_None_Match=tag)).json()["renditions"] == {}
        assert (
            slug(await world.get(THUMB, image_id))
            == slug(await world.get(THUMB, image_id, "DELETE"))
            == (404, "not-found")
        )
        await world.images.make_all_due()
        await finish_due_deletions(world.ports)
        assert (objects(world), list(world.images.uploads)) == ({}, [image_id])
        assert (await world.http.get(link)).text == made(PICTURE, "resize:7")
        assert len(objects(world)) == 1


async def test_a_picture_whose_watermark_is_gone_stays_for_its_links():
    async with shop() as world:
        image_id = await world.uploaded(processing="none")
        mark = await world.uploaded(content=OLD, processing="none")
        link = await added(world, image_id, f"watermark:{mark}")
        await world.get("/api/v1/images/{}", mark, "DELETE")

        assert (await world.get(THUMB, image_id, "DELETE")).status_code == 204

        assert (await world.http.get(link)).status_code == 200


async def test_the_uploads_first_rendition_stays():
    async with shop() as world:
        image_id = await world.uploaded(rendition="thumb=resize:7")

        assert slug(await world.get(THUMB, image_id, "DELETE")) == (409, "rendition-of-upload")


async def test_another_rendition_of_the_upload_goes_and_its_link_makes_it_again():
    async with shop() as world:
        image_id = await world.uploaded(rendition=["large=resize:9", "thumb=resize:7"])
        before = await world.get("/api/v1/images/{}", image_id, Prefer="wait=10")
        link = before.json()["renditions"]["thumb"]["result"]["url"].removeprefix(world.settings.base_url)

        assert (await world.get(THUMB, image_id, "DELETE")).status_code == 204

        after = (await world.get("/api/v1/images/{}", image_id, If_None_Match=before.headers["ETag"])).json()
        assert (after["status"], list(after["renditions"])) == ("completed", ["large"])
        assert after["result"]["sha256"] == before.json()["result"]["sha256"]
        assert (await world.http.get(link)).text == made(PICTURE, "resize:7")


async def test_the_only_name_that_hides_an_area_of_the_path_needs_force():
    async with shop() as world:
        image_id = await world.uploaded(processing="none")
        await added(world, image_id, "redact:5x5+1+1")

        assert slug(await world.get(THUMB, image_id, "DELETE")) == (422, "validation")
        assert (await world.get(f"{THUMB}?force=true", image_id, "DELETE")).status_code == 204

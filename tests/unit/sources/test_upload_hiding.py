"""What an upload's first rendition hides stays hidden by path. So do the areas of any name, if it has no first one."""

import pytest

from tests.support.api.gateway import ALICE, slug
from tests.support.by_path.sources import CAT, NEW, images, shop, shown, signed, status
from tests.support.files.pictures import photo_jpeg

AREA = "redact:10x10+4+6:000000"
URL = "/s/shop/plate.jpg"
FILE = photo_jpeg(80, 60)


async def upload(world, key="shop/plate.jpg", **form):
    response = await world.upload(FILE, key=key, **form)
    assert response.status_code == 202, response.text
    return response.json()["id"]


async def steps_at(world, url):
    return (await shown(world, url)).partition(" ")[2]


@pytest.mark.parametrize(
    ("first", "leading"),
    [
        (f"{AREA}|resize:40", AREA),
        ("resize:40|redact:5x5+2+3:000000", AREA),
        ("redact:faces|resize:40", "redact:faces"),
        ("resize:40|pixelate:4", "pixelate:8"),
    ],
)
async def test_a_path_hides_what_the_first_rendition_hides(first, leading):
    async with shop() as world:
        await upload(world, processing=first)
        for url in (f"{URL}?w=20", signed(f"{URL}?w=20"), signed(f"{URL}?steps=redact:2x2%2B0%2B0")):
            assert (await steps_at(world, url)).startswith(f"{leading}|")


async def test_only_a_signed_empty_steps_shows_everything():
    async with shop() as world:
        await upload(world, processing=AREA)
        assert "redact" not in await steps_at(world, signed(f"{URL}?w=20&steps="))
        assert AREA in await steps_at(world, f"{URL}?w=20&steps=")


async def test_a_further_rendition_binds_no_path():
    async with shop() as world:
        await upload(world, rendition=["large=resize:40", "blurred=blur:5", f"covered={AREA}"])
        assert (await steps_at(world, f"{URL}?w=20")).startswith("resize")


@pytest.mark.parametrize("before", ["trim", "resize:20x40:fill:auto"])
async def test_an_area_that_cannot_be_traced_is_refused_with_the_reason(before):
    async with shop() as world:
        await upload(world, processing=f"{before}|{AREA}")
        for url in (URL, signed(f"{URL}?w=20"), f"{URL}?fm=blurhash"):
            response = await world.http.get(url)
            assert slug(response) == (403, "invalid-link")
            assert "rendition of the image hides an area" in response.json()["detail"]


async def test_an_upload_that_hides_something_is_no_watermark():
    async with shop() as world:
        image = await upload(world, processing=AREA)
        for mark in ("mark=plate.jpg", f"steps=watermark:{image}"):
            response = await world.http.get(signed(f"/s/shop/cat.jpg?{mark}"))
            assert (response.status_code, "renditions hides a part" in response.text) == (422, True)


async def add_name(world, image_id, processing, name="covered"):
    url = f"/api/v1/images/{image_id}/renditions/{name}"
    response = await world.http.put(url, json={"processing": processing}, headers=ALICE)
    assert response.is_success, response.text


async def covered_copy(world):
    await shown(world)
    (copy,) = await images(world)
    await add_name(world, copy["id"], AREA)
    return copy["id"]


async def test_without_a_first_rendition_the_areas_of_all_names_bind_but_not_their_detail():
    async with shop() as world:
        image = await upload(world, processing="none")
        await add_name(world, image, "blur:5", "soft")
        await add_name(world, image, f"{AREA}|pixelate:8")
        steps = await steps_at(world, f"{URL}?w=20")
        assert (steps.startswith(f"{AREA}|resize"), "blur" in steps, "pixelate" in steps) == (True, False, False)
        assert await status(world, signed(f"{CAT}?steps=watermark:{image}")) == 422


async def test_a_copy_hides_its_area_after_a_revalidation_and_in_every_spelling():
    async with shop(max_age=0) as world:
        await covered_copy(world)
        for url in (f"{CAT}?w=20", f"{CAT}?w=21", "/s/shop//cat.jpg?w=22"):
            assert (await steps_at(world, url)).startswith(f"{AREA}|")
        assert len(await images(world)) == 1


async def test_a_copy_with_a_plus_sign_hides_its_area_in_every_spelling():
    async with shop() as world:
        world.origin.files["a+b.jpg"] = FILE
        await shown(world, "/s/shop/a+b.jpg")
        (copy,) = await images(world)
        await add_name(world, copy["id"], AREA)
        for path in ("a+b.jpg", "a%2Bb.jpg", "/a%2Bb.jpg"):
            assert (await steps_at(world, f"/s/shop/{path}?w=20")).startswith(f"{AREA}|")
        assert len(await images(world)) == 1


async def test_a_changed_file_is_withheld_while_the_old_copy_hides_something():
    async with shop(max_age=0) as world:
        copy = await covered_copy(world)
        world.origin.files["cat.jpg"] = NEW
        assert [await status(world), await status(world)] == [404, 404]
        assert [each["id"] for each in await images(world)] == [copy]


async def test_an_upload_stands_in_front_of_the_origins_unchanged_file():
    async with shop(files=["pdf"]) as world:
        same_size = FILE[:-1] + b"!"
        world.origin.files |= {"same.pdf": FILE, "hiding.pdf": FILE, "other.pdf": same_size, "longer.pdf": FILE + b"!"}
        await upload(world, "shop/same.pdf", processing="flip")
        expected = {"same": [200, 200], "hiding": [403, 200], "other": [404, 404], "longer": [404, 404]}
        for name in ("hiding", "other", "longer"):
            await upload(world, f"shop/{name}.pdf", processing=AREA)
        for name, statuses in expected.items():
            url = f"/s/shop/{name}.pdf"
            assert [await status(world, url), await status(world, signed(url))] == statuses

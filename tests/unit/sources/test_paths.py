"""Which file a source's path or address means, and how many copies it gets."""

from urllib.parse import quote

import pytest

from common.config.settings import load
from common.errors import WrongConfiguration
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import NEW, OLD, images, made, shop, shown, signed

ORIGIN = "http://127.0.0.1:9/media/"


async def bytes_shown(world, url):
    digest = (await shown(world, url)).split()[0]
    return next(content for content in (OLD, NEW) if made(content, "").startswith(digest))


@pytest.mark.parametrize(
    ("usual", "other"), [("a%2Bb.jpg", "a+b.jpg"), ("a/b.jpg", "a%2Fb.jpg"), ("a/b.jpg", "a//b.jpg")]
)
async def test_spellings_that_a_web_server_tells_apart_get_separate_copies(usual, other):
    async with shop() as world:
        # The fake names a plain path's file by the decoded path, which for a plus sign is also the other spelling.
        world.origin.files[usual.replace("%2B", "+")] = OLD
        assert await bytes_shown(world, f"/s/shop/{usual}") == OLD
        world.origin.files[other] = NEW

        assert await bytes_shown(world, f"/s/shop/{other}") == NEW
        assert await bytes_shown(world, f"/s/shop/{usual}") == OLD


async def test_plus_sign_is_sent_encoded_if_the_origin_lacks_it_as_written():
    async with shop() as world:
        world.origin.files["a+b c.jpg"] = NEW

        assert await bytes_shown(world, "/s/shop/a+b%20c.jpg") == NEW
        assert world.origin.opened == ["a+b%20c.jpg", "a+b c.jpg"]


async def test_folders_file_has_one_copy(tmp_path):
    async with shop(origin=str(tmp_path)) as world:
        world.origin.links = {"again/cat.jpg": "cat.jpg", "latest.jpg": "cat.jpg"}
        for path in ("again//cat.jpg", "again%2Fcat.jpg", "latest.jpg", "cat.jpg"):
            await shown(world, f"/s/shop/{path}")

        assert [image["key"] for image in await images(world)] == ["shop/cat.jpg"]


async def test_signed_proxy_path_with_a_query_has_a_copy_that_no_path_shows():
    async with shop() as world:
        world.origin.files["cat.jpg?token=abc"] = NEW

        assert await bytes_shown(world, signed(f"/s/shop/{quote(f'{ORIGIN}cat.jpg?token=abc', safe='')}")) == NEW
        [key] = [image["key"] for image in await images(world)]
        assert "abc" not in key.removesuffix(key[-32:])
        assert (await world.http.get(f"/s/{quote(key)}")).status_code == 404
        assert await bytes_shown(world, "/s/shop/cat.jpg") == OLD


@pytest.mark.parametrize(
    "fields",
    [
        {"missing": [404]},
        {"aliases": ["https://me:hunter2@example.com/"]},
        {"aliases": ""},
        {"aliases": ["s3://other"]},
    ],
)
def test_wrong_aliases_and_missing_are_refused(fields):
    with pytest.raises(WrongConfiguration, match=next(iter(fields))) as error:
        load(sources={"shop": {"origin": ORIGIN, **fields}, "other": {"origin": "s3://other/", "aliases": [""]}})
    assert "hunter2" not in str(error.value)


async def test_labelled_copy_keeps_a_path_that_became_a_link(tmp_path):
    async with shop(origin=str(tmp_path), max_age=0) as world:
        await shown(world)
        [copy] = await images(world)
        assert (
            await world.http.patch(f"/api/v1/images/{copy['id']}", json={"tags": ["cat"]}, headers=ALICE)
        ).status_code == 200
        world.origin.files["pets/cat.jpg"] = OLD
        world.origin.links["cat.jpg"] = "pets/cat.jpg"
        await shown(world)

        assert [image["id"] for image in await images(world)] == [copy["id"]]

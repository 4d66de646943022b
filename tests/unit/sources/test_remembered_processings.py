"""URLs with the same options share the work of reading them, but never each other's files, rights or pictures."""

import pytest

from common.config.settings import load
from common.formats import Format
from gateway.dialects import Original
from gateway.url_settings import build_url_parser
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import NEW, OLD, images, made, shop, shown, signed, status

URLS = [
    "/s/web/{file}?w={width}",
    "/imgproxy/_/w:{width}/plain/http://localhost/web/{file}",
    "/thumbor/unsafe/{width}x0/http://localhost/web/{file}",
    "/cloudinary/demo/image/upload/w_{width}/{file}",
    "/cloudinary/demo/image/fetch/w_{width}/http://localhost/web/{file}",
]
SOURCES = {
    "web": {"public": True, "owner": "alice", "origin": "http://localhost/web/"},
    "cloud": {"public": True, "owner": "alice", "cloudinary_url": "cloudinary://key:secret@demo"},
}


@pytest.mark.parametrize("url", URLS)
def test_requests_for_other_files_are_the_same_without_their_files(url):
    parser = build_url_parser(load(sources=SOURCES))
    cat, dog, wider = (
        parser.parse(*url.format(file=file, width=width).partition("?")[::2])
        for file, width in (("cat.png", 30), ("dog.png", 30), ("cat.png", 40))
    )

    assert (cat.path[:3], dog.path[:3]) == ("cat", "dog")
    assert cat.for_any_file is dog.for_any_file is not wider.for_any_file
    assert wider.for_any_file.processing(Original(Format.PNG, (80, 60))).size_after((80, 60)) == (40, 30)


async def test_each_file_gets_the_steps_for_its_own_size_and_focus():
    async with shop() as world:
        world.origin.files |= {"dog.jpg": NEW, "twin.jpg": OLD}
        assert await shown(world, "/s/shop/cat.jpg?w=0.5") == made(OLD, "resize:32|quality:80")
        assert await shown(world, "/s/shop/dog.jpg?w=0.5") == made(NEW, "resize:30|quality:80")

        square = "?w=16&h=16&fit=crop"
        centred = await shown(world, f"/s/shop/twin.jpg{square}")
        (cat,) = [each for each in await images(world) if each["key"] == "shop/cat.jpg"]
        await world.http.patch(f"/api/v1/images/{cat['id']}", json={"focus": [0, 0.5]}, headers=ALICE)
        assert await shown(world, f"/s/shop/cat.jpg{square}") != centred


async def test_a_signed_url_lends_its_rights_to_no_unsigned_one():
    async with shop() as world:
        world.origin.files["twin.jpg"] = OLD
        assert await status(world, signed("/s/shop/cat.jpg?blur=20")) == 200
        assert await status(world, "/s/shop/twin.jpg?blur=20") == 403

"""A line break in a URL's path reaches the route, like any other character."""

import pytest

from tests.support.api.fake_cloud import API, LOGIN, cloud, refusal
from tests.support.files.pictures import photo_png


async def test_a_text_of_two_lines_may_be_encoded_once_or_twice():
    async with cloud(unsigned=["text"]) as shop:
        await shop.upload(photo_png(200, 100), public_id="a")
        url = "/cloudinary/demo/image/upload/l_text:Arial_30:Big{}sale/a.png"

        once, twice, one_line = [await shop.shown(url.format(between)) for between in ("%0A", "%250A", "%20")]

        assert once == twice != one_line
        assert (await shop.http.head(url.format("%0D%0A"))).status_code == 200


@pytest.mark.parametrize(
    "url",
    ["/s/shop/a{}b.png", "/imgproxy/unsafe/fn:a{}b/plain/local:///a.png", "/thumbor/unsafe/a{}b.png", "/i/a{}b"],
)
async def test_every_dialect_answers_as_for_a_tab(url):
    async with cloud() as shop:
        broken, tabbed = [await shop.http.get(url.format(character)) for character in ("%0A", "%09")]

        assert (broken.status_code, broken.json()["detail"]) == (tabbed.status_code, tabbed.json()["detail"])


@pytest.mark.parametrize("public_id", ["a%0Ab", "a%0A"])
async def test_a_public_id_keeps_its_line_break(public_id):
    async with cloud() as shop:
        await shop.upload(public_id="a")

        assert refusal(await shop.http.get(f"{API}/resources/image/upload/{public_id}", auth=LOGIN))[0] == 404

"""Private links: no shared cache may keep any response to them."""

import re
import time
from datetime import datetime

import pytest

from common.domain.ids import uuid7
from tests.support.api.gateway import ALICE, RESULT, slug
from tests.support.api.links import signed

STORED = "resize:800|grayscale"


async def test_private_link_is_cached_by_the_browser_alone_until_it_expires(world):
    image_id = await world.completed()
    body = {"processing": STORED, "expires_in": 100, "private": True}

    link = (await world.http.post(f"/api/v1/images/{image_id}/links", headers=ALICE, json=body)).json()
    url = link["url"]
    end = int(datetime.fromisoformat(link["expires_at"]).timestamp())
    whole = await world.http.get(url)
    responses = [
        whole,
        await world.http.head(url),
        await world.http.get(url, headers={"Range": "bytes=2-5"}),
        await world.http.get(url, headers={"If-None-Match": whole.headers["ETag"]}),
        await world.http.get(url.replace(":private", "%3Aprivate")),
        await world.http.get(signed(image_id, f"{STORED}|Expires: {end} : Private ")),
    ]

    assert url.endswith(f"/resize:800/grayscale/expires:{end}:private")
    assert whole.content == RESULT
    assert [response.status_code for response in responses] == [200, 200, 206, 304, 200, 200]
    for response in responses:
        expected = r"private, max-age=(\d+), immutable, stale-if-error=0, must-revalidate"
        assert 0 < int(re.fullmatch(expected, response.headers["Cache-Control"])[1]) <= 100
    assert slug(await world.http.get(url.removesuffix(":private"))) == (403, "invalid-link")


async def test_errors_of_private_links_are_private_too(world):
    image_id = await world.completed()
    end = f"expires:{int(time.time()) + 100}:private"
    url = signed(image_id, f"{STORED}|{end}")

    responses = [
        await world.http.get(url.replace("800", "801")),
        await world.http.get(signed(uuid7(), f"flip|{end}")),
        await world.http.post(url),
        await world.http.get(signed(image_id, "flip|expires:1:private")),
        await world.http.get(url, headers={"Range": "bytes=999999999-"}),
        await world.http.get(signed(image_id, f"melt|{end}")),
    ]

    assert [response.status_code for response in responses] == [403, 404, 405, 410, 416, 422]
    assert {response.headers["Cache-Control"] for response in responses} == {"private, no-store"}


@pytest.mark.parametrize(
    "end", ["expires:private", "expires::private", "expires:9999999999:privat", "expires:9999999999:private:"]
)
async def test_misspelled_end_gives_no_public_picture(world, end):
    response = await world.http.get(signed(await world.completed(), f"{STORED}|{end}"))

    assert slug(response) == (422, "invalid-processing")


async def test_private_link_needs_an_expiry(world):
    address = f"/api/v1/images/{await world.completed()}/links"

    response = await world.http.post(address, headers=ALICE, json={"processing": "flip", "private": True})

    assert slug(response) == (422, "validation")
    assert response.json()["errors"][0]["field"] == "expires_in"

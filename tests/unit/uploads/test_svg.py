"""Who may upload an SVG, and how one is sent."""

import asyncio
from hashlib import sha256
from unittest.mock import patch
from uuid import UUID

import pytest

from gateway.http.filenames import content_disposition
from tests.support.api.gateway import ALICE, slug
from tests.support.api.links import CHROME, render, signed
from tests.support.api.tickets import send, ticket

SVG = "image/svg+xml"
LOGO = b'<svg xmlns="http://www.w3.org/2000/svg" width="40" height="20"><rect width="40" height="20"/></svg>'
POLICY = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; sandbox"


async def upload(world, processing):
    response = await world.http.post(
        "/upload", headers=ALICE, files={"image": ("logo.svg", LOGO)}, data={"processing": processing}
    )
    assert response.status_code == 202, response.text
    return UUID(response.json()["id"])


async def test_a_ticket_takes_an_svg_only_if_it_was_issued_for_that(world):
    url = await ticket(world)
    refused = await send(world, url, LOGO)
    assert slug(refused) == (415, "unsupported-media-type")
    assert '"svg": true' in refused.json()["detail"]
    assert (await send(world, url)).status_code == 202

    taken = await send(world, await ticket(world, svg=True), LOGO)
    assert (taken.status_code, taken.json()["content_type"]) == (202, SVG)


async def test_a_direct_upload_takes_an_svg(world):
    file = {"filename": "logo.svg", "size_bytes": len(LOGO), "sha256": sha256(LOGO).hexdigest()}
    announced = (await world.http.post("/api/v1/uploads", headers=ALICE, json=file)).json()
    (await world.http.put(announced["upload"]["url"], content=LOGO)).raise_for_status()

    image = await world.http.post(f"/api/v1/uploads/{announced['id']}/complete", headers=ALICE)

    assert (image.status_code, image.json()["content_type"]) == (202, SVG)


async def test_every_response_with_an_svg_has_the_policy(world):
    image_id = await upload(world, "format:svg")
    await render(world, image_id, "format:svg", LOGO, SVG)
    image = f"/api/v1/images/{image_id}"

    for path in (f"{image}/original", f"{image}/content", f"/image/{image_id}", signed(image_id, "format:svg")):
        whole = await world.http.get(path, headers=ALICE)
        responses = [
            whole,
            await world.http.head(path, headers=ALICE),
            await world.http.get(path, headers=ALICE | {"Range": "bytes=0-9"}),
            await world.http.get(path, headers=ALICE | {"If-None-Match": whole.headers["ETag"]}),
        ]
        assert [each.status_code for each in responses] == [200, 200, 206, 304]
        for headers in (each.headers for each in responses):
            assert (headers["Content-Security-Policy"], headers["X-Content-Type-Options"]) == (POLICY, "nosniff")
            assert headers.get("Content-Disposition", "").startswith("attachment") == path.endswith("/original")


async def test_an_svg_has_no_presigned_url(world):
    image_id = await upload(world, "format:svg")
    await render(world, image_id, "format:svg", LOGO, SVG)

    with patch.object(world.blobs, "link", return_value="http://localhost/presigned"):
        image = (await world.get("/api/v1/images/{}", image_id)).json()

    assert image["result"]["download_url"].endswith(f"/api/v1/images/{image_id}/content")


@pytest.mark.parametrize(
    ("steps", "accept", "made"),
    [
        ("format:auto", "*/*", "format:svg"),
        ("resize:100|format:auto", CHROME, "format:svg"),
        ("resize:100x100:down|format:auto|quality:60", CHROME, "format:svg"),
        ("resize:100|format:auto", "image/png", "resize:100"),
        ("resize:100x100:fill|format:auto", CHROME, "resize:100x100:fill|format:avif"),
        ("resize:100|grayscale|format:auto", "*/*", "resize:100|grayscale"),
        ("resize:100|background:ff0000|format:auto", "*/*", "resize:100|background:ff0000"),
        ("resize:100", CHROME, "resize:100"),
    ],
)
async def test_format_auto_sends_the_cleaned_file_where_a_browser_can_scale_it(world, steps, accept, made):
    image_id = await upload(world, "none")

    asking = asyncio.create_task(world.http.get(signed(image_id, steps), headers={"Accept": accept}))
    await render(world, image_id, made, b"the picture")

    assert (await asking).content == b"the picture"


def test_an_icon_keeps_its_extension():
    assert 'filename="favicon.ico"' in content_disposition("favicon.ico", "image/x-icon")

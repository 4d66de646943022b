"""A ticket refuses pictures below its `min_width` and `min_height`."""

import json
from io import BytesIO
from unittest.mock import AsyncMock

import pytest
from PIL import ExifTags, Image

from common.ports.renderer import Measured
from tests.support.api.gateway import ALICE, slug
from tests.support.api.tickets import TICKETS, send, ticket
from tests.support.rows.stored_rows import set_ticket_columns

TOO_SMALL = (422, "validation")
QUARTER_TURN = 6


def jpeg(width, height, orientation=1):
    exif = Image.Exif()
    exif[ExifTags.Base.Orientation] = orientation
    file = BytesIO()
    Image.new("RGB", (width, height)).save(file, "JPEG", exif=exif)
    return file.getvalue()


@pytest.mark.parametrize(
    ("minimum", "small", "words"),
    [
        ({"min_width": 100}, jpeg(99, 200), "at least 100 wide."),
        ({"min_height": 68}, jpeg(200, 67), "at least 68 high."),
        ({"min_width": 100, "min_height": 68}, jpeg(100, 68, QUARTER_TURN), "68 × 100"),
    ],
    ids=["narrow", "low", "turned"],
)
async def test_a_smaller_picture_is_not_stored_and_uses_no_upload(world, minimum, small, words):
    url = await ticket(world, **minimum)

    response = await send(world, url, small)

    assert slug(response) == TOO_SMALL
    assert words in response.json()["detail"]
    assert not world.blobs.objects
    assert not world.images.rows
    assert (await send(world, url, jpeg(68, 100, QUARTER_TURN))).status_code == 202


async def test_a_smaller_file_that_a_worker_measures_uses_no_upload(world, monkeypatch):
    sizes = [Measured(width=99, height=68, pages=1), Measured(width=100, height=68, pages=1)]
    monkeypatch.setattr("gateway.uploads.measure_file.measure_on_worker", AsyncMock(side_effect=sizes))
    url = await ticket(world, pdf=True, min_width=100)
    pdf = BytesIO()
    Image.new("RGB", (8, 8)).save(pdf, "PDF")

    assert slug(await send(world, url, pdf.getvalue())) == TOO_SMALL
    assert not world.blobs.objects
    assert (await send(world, url, pdf.getvalue())).status_code == 202


async def test_a_ticket_of_an_earlier_release_has_no_minimum(world):
    url = await ticket(world)
    terms = json.dumps({"renditions": {"default": "resize:8"}, "priority": "normal", "key": None})
    await set_ticket_columns(world.images, terms=terms)

    assert (await send(world, url, jpeg(1, 1))).status_code == 202


@pytest.mark.parametrize("name", ["min_width", "min_height"])
@pytest.mark.parametrize("value", [0, -1, 1.5, "wide", 10**6])
async def test_a_bad_minimum_is_refused_when_the_ticket_is_issued(world, name, value):
    response = await world.http.post(TICKETS, headers=ALICE, json={name: value})

    assert (response.status_code, response.json()["errors"][0]["field"]) == (422, name)

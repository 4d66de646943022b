"""`page:all` in an upload, a ticket and a preset, on fakes."""

import pytest

from tests.support.api.gateway import slug
from tests.support.api.tickets import send, ticket
from tests.support.by_path.documents import document_office
from tests.support.by_path.pdf_sources import PDF


async def test_an_upload_gets_a_rendition_of_each_page():
    async with document_office(max_renditions=1) as world:
        image = (await world.upload(PDF, rendition=["text=grayscale|page:all", "thumb=resize:50"])).json()

        assert [(name, each["page"], each["processing"]) for name, each in image["renditions"].items()] == [
            ("text-1", 1, "page:1|grayscale"),
            ("text-2", 2, "page:2|grayscale"),
            ("text-3", 3, "page:3|grayscale"),
            ("thumb", None, "resize:50"),
        ]
        assert image["processing"] == "page:1|grayscale"


async def test_a_picture_has_one_page():
    async with document_office() as world:
        assert list((await world.upload(processing="page:all|flip")).json()["renditions"]) == ["default-1"]


@pytest.mark.parametrize(
    ("renditions", "problem", "advice"),
    [
        (["a=page:all", "a-2=flip"], "validation", "need the name a-2"),
        (["a" * 31 + "=page:all"], "validation", "may have 30 characters"),
        (["a=page:all", "b=page:all|flip"], "too-many-renditions", "would make 6"),
        (["a=page:all|redact:9x9+5000+0"], "invalid-processing", "covers nothing"),
    ],
)
async def test_a_refusal_stores_nothing(renditions, problem, advice):
    async with document_office(max_pages=5) as world:
        response = await world.upload(PDF, rendition=renditions)

        assert (slug(response)[1], advice in response.json()["detail"]) == (problem, True)
        assert (world.images.rows, world.blobs.objects) == ({}, {})


async def test_a_ticket_makes_all_pages_only_if_its_issuer_asks():
    async with document_office(presets={"ocr": "page:all|flip"}, default_processing="@ocr") as world:
        own = await world.upload(PDF)
        by_default = await send(world, await ticket(world, pdf=True), PDF)
        asked = await send(world, await ticket(world, pdf=True, processing="@ocr"), PDF)

        assert [len(each.json()["renditions"]) for each in (own, by_default, asked)] == [3, 1, 3]
        assert asked.json()["renditions"]["default-2"]["page"] == 2

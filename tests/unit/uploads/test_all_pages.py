"""`page:all` in an upload, a ticket and a preset, on fakes."""

from uuid import UUID

import pytest

from common.domain.images.page_names import collapse_pages
from common.domain.images.rendition import FailureCode
from common.domain.visibility.hiding import bindings_of
from common.errors import PictureRefused
from tests.support.api.gateway import ALICE, slug
from tests.support.api.tickets import send, ticket
from tests.support.by_path.documents import document_office
from tests.support.by_path.pdf_sources import MANUAL, PDF
from tests.support.by_path.sources import TellingRenderer, signed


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


async def test_a_failed_page_is_named_and_the_others_are_made(monkeypatch):
    render = TellingRenderer.render

    async def refuse_page_two(self, source, target, processing, *arguments, **options):
        if processing.page == 2:
            raise PictureRefused(FailureCode.LIMIT_EXCEEDED, "It is too large.")
        return await render(self, source, target, processing, *arguments, **options)

    monkeypatch.setattr(TellingRenderer, "render", refuse_page_two)
    async with document_office() as world:
        image_id = (await world.upload(PDF, processing="page:all")).json()["id"]
        image = (await world.get("/api/v1/images/{}", image_id, Prefer="wait=20", Accept="application/json")).json()

        assert (image["status"], image["error"]["detail"]) == ("failed", "Page 2 has failed. It is too large.")
        assert [each["status"] for each in image["renditions"].values()] == ["completed", "failed", "completed"]


@pytest.mark.parametrize("steps", ["page:all", "@ocr"])
async def test_a_single_picture_is_refused_with_advice(steps):
    async with document_office(presets={"ocr": "page:all|flip"}) as world:
        image = f"/api/v1/images/{await world.uploaded(content=PDF)}"

        responses = [
            await world.http.post(f"{image}/links", headers=ALICE, json={"processing": steps}),
            await world.get(f"{image}/preview?processing={steps}"),
            await world.http.get(signed(f"{MANUAL}?preset=ocr")),
        ]

        assert ["as in page:2" in each.json()["detail"] for each in responses] == [True] * 3


def test_collapsing_undoes_only_whole_sets_of_pages():
    names = {"a-1": "page:1|flip", "a-2": "page:2|flip", "b-1": "page:1", "c-1": "page:1", "c-2": "page:2|flip"}

    assert list(collapse_pages(names, 2).items()) == [("a", "page:all|flip"), *list(names.items())[2:]]


async def test_later_pages_with_the_same_area_bind_as_one():
    async with document_office(pages=30) as world:
        image = (await world.upload(PDF, processing="page:all|redact:9x9+1+1")).json()
        bindings = bindings_of(await world.images.get(UUID(image["id"])))

        assert [each.processing for each in bindings] == ["page:1|redact:9x9+1+1", "page:2|redact:9x9+1+1"]
        assert list(image["hiding_renditions"]) == list(image["renditions"])

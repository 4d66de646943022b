"""A TIFF whose pixels aren't square keeps the size in which its areas are given."""

from dataclasses import replace

import pytest

from common.adapters.render_calls import queue as messages
from common.domain.jobs.job import Lane
from common.domain.processings.render_options import RenderOptions
from tests.support.api.gateway import slug
from tests.support.by_path.sources import shop, shown
from tests.support.files.tiff_documents import STANDARD_FAX, page, tiff_of

FAX = tiff_of(page((204, 98), 0, STANDARD_FAX))
SAVED_AGAIN = tiff_of(page((204, 98), 1, STANDARD_FAX))
PIXELS = {"original_size": "204x98"}
REDACT = "redact:20x20+5+50"


def size_of(response):
    return response.json()["width"], response.json()["height"]


async def test_a_fax_is_measured_as_on_paper_unless_its_upload_names_its_pixels():
    async with shop() as world:
        assert size_of(await world.upload(FAX)) == (204, 204)
        assert size_of(await world.upload(FAX, **PIXELS)) == (204, 98)
        assert "204x204 or 204x98" in (await world.upload(FAX, original_size="9x9")).json()["detail"]
        assert slug(await world.upload(FAX, original_size="big"))[0] == 422


@pytest.mark.parametrize(
    ("content", "steps", "size"),
    [(FAX, "flip", (204, 98)), (SAVED_AGAIN, REDACT, (204, 98)), (SAVED_AGAIN, "flip", (204, 204))],
    ids=["same file", "hidden area", "other file"],
)
async def test_a_replacement_keeps_the_size_of_the_same_file_or_of_a_hidden_area(content, steps, size):
    async with shop() as world:
        await world.uploaded(content=FAX, key="fax", processing=steps, **PIXELS)

        assert size_of(await world.upload(content, key="fax", replace="true", processing=f"{steps}|mirror")) == size


async def test_a_new_size_for_a_file_with_a_hidden_area_needs_uncover():
    async with shop() as world:
        form = {"key": "fax", "processing": REDACT, "replace": "true"}
        await world.uploaded(content=FAX, **form, **PIXELS)

        assert slug(await world.upload(FAX, **form, original_size="204x204")) == (409, "key-taken")
        assert size_of(await world.upload(FAX, **form, original_size="204x204", uncover="true")) == (204, 204)


async def test_an_area_in_a_sources_defaults_never_meets_a_stretched_file():
    async with shop(defaults=f"steps={REDACT.replace('+', '%2B')}") as world:
        world.origin.files["fax.tif"] = FAX
        await world.uploaded(content=FAX, key="shop/paper.tif", processing="none")
        await world.uploaded(content=FAX, key="shop/pixels.tif", processing="none", **PIXELS)

        assert REDACT in await shown(world, "/s/shop/fax.tif")
        assert (await world.images.by_key("alice", "shop/fax.tif")).height == 98
        assert REDACT in await shown(world, "/s/shop/pixels.tif")
        assert "original_size" in (await world.http.get("/s/shop/paper.tif")).json()["detail"]


@pytest.mark.parametrize("names_size", [True, False])
async def test_calls_draw_at_the_stored_size_even_if_a_gateway_does_not_name_it(names_size):
    async with shop() as world:
        sizes = []
        render, call = world.renderer.render, world.ports.renders.call

        async def noting(*arguments, options):
            sizes.append(options.original_size)
            return await render(*arguments, options=options)

        world.renderer.render = noting
        if not names_size:
            world.ports.renders.call = lambda request: call(replace(request, options=RenderOptions()))
        await world.uploaded(content=FAX, key="shop/fax.tif", processing="none", **PIXELS)
        await shown(world, "/s/shop/fax.tif?w=50")

        assert sizes == [(204, 98)]


def test_the_size_travels_in_a_render_message():
    options = RenderOptions(original_size=(204, 98))
    message = messages.RenderMessage(
        account=Lane("a"),
        original=None,
        processing="",
        large_key="k",
        marks=(),
        options=options,
        request_id=None,
        traceparent=None,
    )

    assert messages.decode(messages.encode(message))[0].options == options

"""A name that stands for pages is added, remade, read and deleted as one, on both databases."""

from contextlib import asynccontextmanager
from datetime import UTC, datetime

import pytest

from cli.pictures.renditions.add_to_all import add_to_all
from cli.pictures.renditions.plans import RemakeAll, Remove, Update
from cli.pictures.renditions.selection import Selection
from common.domain.images.rendition import Measured
from common.domain.processings.processing import parse
from tests.contract.documents import JSON, Document
from tests.support.api.gateway import slug
from tests.support.by_path.pdf_sources import PDF, office

TEXT = ["text-1", "text-2", "text-3"]


@asynccontextmanager
async def document(images, upload="thumb=resize:50", **settings):
    async def measure(*_):
        return Measured(width=794, height=1123, pages=3)

    async with office(settings=settings, stores=images) as world:
        world.renderer.measure = measure
        image_id = (await world.upload(PDF, rendition=upload)).json()["id"]
        await world.get(f"/api/v1/images/{image_id}", Prefer="wait=20", **JSON)
        yield Document(world, image_id)


async def test_a_put_makes_every_page_and_a_delete_removes_them(images):
    async with document(images, max_renditions=2) as fax:
        accepted = await fax.put("text", "page:all|flip", {"Prefer": "wait=20"})
        again = await fax.put("text", "page:all|flip")
        other = await fax.put("other", "mirror")

        assert [each.status_code for each in (accepted, again, other)] == [202, 200, 202]
        assert [accepted.json()[field] for field in ("status", "processing", "page_names")] == [
            "completed",
            "page:all|flip",
            TEXT,
        ]
        assert (await fax.world.get(f"{fax.path}/renditions/text-2")).text.endswith("page:2|flip")
        assert "such as text-1" in (await fax.world.get(f"{fax.path}/renditions/text")).json()["detail"]
        assert (await fax.delete("text")).status_code == 204
        assert list(await fax.steps()) == ["thumb", "other"]
        assert len((await fax.stored()).renditions) == 2


async def test_a_page_is_described_without_reading_the_other_pages(images, monkeypatch):
    async with document(images, upload="text=page:all|flip") as fax:
        listed = (await fax.world.get(fax.path, **JSON)).json()["renditions"]["text-2"]
        monkeypatch.delattr("gateway.state.Gateway.whole_image")

        assert await fax.state("text-2") == listed


async def test_a_remake_gives_every_page_and_the_content_new_steps(images):
    async with document(images, upload="text=page:all|flip") as fax:
        accepted = (await fax.put("text", "page:all|mirror", remake=True)).json()
        done = await fax.state("text")

        assert (accepted["status"], done["remaking"]) == ("completed", False)
        assert await fax.steps() == {f"text-{page}": f"page:{page}|mirror" for page in (1, 2, 3)}
        assert (await fax.stored()).processing == "page:1|mirror"

        before = {each.result.key for each in (await fax.stored()).renditions}
        await fax.put("text", headers={"Prefer": "wait=20"}, remake=True)
        assert before.isdisjoint(each.result.key for each in (await fax.stored()).renditions)
        assert slug(await fax.delete("text")) == (409, "rendition-of-upload")
        assert list(await fax.steps()) == TEXT


async def test_the_old_pictures_of_moved_pages_give_way(images):
    async with document(images, max_renditions=2) as fax:
        for steps in ("flip", "mirror", "grayscale"):
            assert (await fax.put("text", f"page:all|{steps}", {"Prefer": "wait=20"})).status_code == 202

        assert len((await fax.stored()).renditions) == 3 + 2


@pytest.mark.parametrize(
    ("name", "steps", "problem"),
    [
        ("more", "page:all|mirror", (409, "too-many-renditions")),
        ("thumb", "page:all", (422, "validation")),
        ("taken", "page:all", (422, "validation")),
        ("text", "flip", (422, "validation")),
    ],
)
async def test_a_refused_put_changes_nothing(images, name, steps, problem):
    async with document(images, upload=["thumb=resize:50", "taken-3=mirror", "text=page:all|flip"], max_pages=5) as fax:
        before = await fax.stored()

        assert slug(await fax.put(name, steps)) == problem
        assert await fax.stored() == before


async def test_the_quota_counts_all_pages_together(images):
    async with document(images, max_stored_bytes=1_000_000) as fax:
        one_page = await fax.put("one", "page:2|resize:250x250:fill|format:bmp", {"Prefer": "wait=20"})
        all_pages = await fax.put("text", "page:all|resize:400x400:fill|format:bmp")

        assert (one_page.status_code, slug(all_pages)[1]) == (202, "quota-exceeded")
        assert list(await fax.steps()) == ["thumb", "one"]


async def test_the_commands_take_the_name_for_all_pages(images):
    async with document(images) as fax:
        ports, policy = fax.world.ports, fax.world.app.state.gateway.renditions
        steps = parse("page:all|flip", takes_all_pages=True)

        totals = [each for _ in range(2) async for each in add_to_all(ports, "text", steps, policy, Selection())]
        await fax.state("text")
        await fax.put("text-3", "page:3|redact:9x9+1+1", {"Prefer": "wait=20"})
        updates, _ = await fax.carry_out(Update("text", parse("mirror"), policy))
        await fax.state("text")

        assert [(each.added, each.already_present) for each in totals] == [(1, 0), (0, 1)]
        assert [task.name for task in updates] == ["text-1", "text-2"]
        assert list((await fax.steps()).values())[1:] == ["page:1|mirror", "page:2|mirror", "page:3|redact:9x9+1+1"]

        remakes, _ = await fax.carry_out(RemakeAll("text", datetime.now(UTC), policy))
        await fax.state("text")
        named = (await fax.stored()).named()
        assert [named[task.name].result != task.old_result for task in remakes] == [True] * 3

        _, freed = await fax.carry_out(Remove("text", policy))
        assert freed == [named[page].result.size_bytes for page in TEXT[:2]]
        assert list(await fax.steps()) == ["thumb", "text-3"]

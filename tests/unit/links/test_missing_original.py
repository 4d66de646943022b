"""A link that is first visited while one of its files is missing."""

import pytest

from common.domain.images.remake import REPAIR_EVERY
from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused
from common.ports.blob_store import Bucket
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import OLD, TellingRenderer, shop
from tests.support.rows.stored_rows import set_job_columns


async def link_to(world, image_id, processing):
    response = await world.http.post(f"/api/v1/images/{image_id}/links", headers=ALICE, json={"processing": processing})
    return response.json()["url"].removeprefix(world.settings.base_url)


async def visit(world, link):
    """Returns the status that a gateway gives which has nothing cached."""
    gateway = world.app.state.gateway
    gateway.links = type(gateway.links)(gateway.ports, gateway.limits, gateway.renditions, gateway.stopping)
    return (await world.http.get(link)).status_code


def row_of_link(world):
    return next(row for row in world.images.rows.values() if not row.job.rendition.is_first)


@pytest.mark.parametrize("missing", ["original", "watermark"])
async def test_it_works_once_the_file_is_back(missing):
    async with shop() as world:
        image_id = await world.uploaded(processing="none")
        mark = await world.uploaded(content=OLD, processing="none")
        link = await link_to(world, image_id, f"watermark:{mark}")
        key = str(image_id if missing == "original" else mark)
        content = world.blobs.objects.pop((Bucket.RAW, key))
        assert [await visit(world, link) for _ in range(3)] == [409] * 3
        assert row_of_link(world).job.fence == 1

        world.blobs.objects[Bucket.RAW, key] = content

        assert await visit(world, link) == 200


@pytest.mark.parametrize(
    ("code", "at_first", "later"), [(FailureCode.SOURCE_MISSING, 4, 5), (FailureCode.CORRUPT_IMAGE, 1, 1)]
)
async def test_visitors_get_few_retries(monkeypatch, code, at_first, later):
    renders = []

    async def refuse(*arguments, **how):
        renders.append(arguments)
        raise PictureRefused(code, "It doesn't work.")

    monkeypatch.setattr(TellingRenderer, "render", refuse)
    async with shop() as world:
        link = await link_to(world, await world.uploaded(processing="none"), "resize:7")
        for expected in (at_first, later):
            assert ({await visit(world, link) for _ in range(8)}, len(renders)) == ({409}, expected)
            row = row_of_link(world)
            await set_job_columns(world.images, row.job.id, updated_at=row.job.rendition.updated_at - REPAIR_EVERY)

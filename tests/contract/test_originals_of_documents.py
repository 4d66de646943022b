"""A document keeps its original until each of its pages has a finished rendition."""

from datetime import UTC, datetime, timedelta

import pytest

from common.domain.images.retention_rule import AnnouncedRule, Expiring, RetentionRule
from tests.support.api.gateway import ALICE, ORIGINAL, slug
from tests.support.files.tiff_documents import THREE_PAGES, page, tiff_of
from tests.support.rows.stored_rows import set_image_columns
from worker.upkeep.expire_originals import expire_originals

RULE = RetentionRule(Expiring.ORIGINALS, timedelta(hours=1), frozenset())


@pytest.fixture(autouse=True)
async def announced(images):
    await images.record_rule(AnnouncedRule(RULE, datetime.now(UTC)))


async def expire(world):
    now = datetime.now(UTC)
    return await expire_originals(world.ports, RULE, (), now, now)


async def refusal(world, image_id):
    response = await world.get(ORIGINAL, image_id, "DELETE")
    assert response.status_code == 409
    assert slug(response) == (409, "original-needed")
    return response.json()["detail"]


async def make(world, image_id, name, processing):
    path = f"/api/v1/images/{image_id}/renditions/{name}"
    (await world.http.put(path, headers=ALICE, json={"processing": processing})).raise_for_status()
    for rendition in (await world.images.get(image_id)).renditions:
        if not rendition.result:
            await world.complete(rendition.id)


@pytest.mark.parametrize("last_steps", ["page:all|flip", "page:2"])
async def test_the_original_stays_until_each_page_has_a_rendition(world, last_steps):
    image_id = await world.completed(content=THREE_PAGES)
    assert "page:all" in await refusal(world, image_id)

    await make(world, image_id, "last", "page:3")
    await make(world, image_id, "last-flipped", "page:3|flip")
    assert await expire(world) == {"missing-pages": 1}

    await make(world, image_id, "rest", last_steps)
    assert await expire(world) == {"deleted": 1}


async def test_a_tiff_keeps_its_original_until_its_pages_are_counted(world):
    image_id = await world.completed(content=tiff_of(page()))
    assert (await world.images.get(image_id)).pages == 1
    await set_image_columns(world.images, image_id, pages=None)

    assert "read-embedded" in await refusal(world, image_id)
    assert await expire(world) == {"uncounted-pages": 1}

    await world.ports.embedded.record_pages(image_id, 1)
    assert await expire(world) == {"deleted": 1}

"""Releases up to 0.20.0 store an SVG under another type, and its jobs with a suffix."""

from dataclasses import replace

import pytest
from sqlalchemy import update

from common.adapters.sql.images.tables import IMAGES
from common.domain.images.rendition import AskedBy
from tests.support.builders import image, rendition_of
from tests.support.image_stores import HOUR, RESULT

SVG = "image/svg+xml"
OLD_TYPE = "application/octet-stream; picture=svg"


@pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
async def test_their_waiting_job_is_found_named_and_finished(images):
    logo = (await images.add(image(content_type=SVG), HOUR)).image
    linked = rendition_of(logo, "flip", content_type=SVG, asked_by=AskedBy.LINK)
    await images.add_rendition(linked, None, HOUR, 10)
    await images.execute(
        update(IMAGES).values(content_type=OLD_TYPE, processing=IMAGES.c.processing + "|needs:svg-ico")
    )

    await images.add_rendition(rendition_of(logo, "flip", content_type=SVG, asked_by=AskedBy.NAME), "flipped", HOUR, 10)
    held = await images.claim(linked.id, HOUR)
    assert (held.processing, held.upload.content_type) == ("flip", SVG)
    await images.complete(held.id, held.fence, replace(RESULT, content_type=OLD_TYPE))

    found = await images.get(logo.id)
    flipped = found.named()["flipped"]
    assert (found.content_type, found.processing, len(found.renditions)) == (SVG, logo.processing, 2)
    assert (flipped.id, flipped.result.content_type) == (linked.id, SVG)
    assert await images.rendition(logo.id, "flip") == flipped

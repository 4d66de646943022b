"""Rows that releases up to 0.20 wrote get today's form: a source's sizes, and SVGs."""

import asyncio
import json
from datetime import timedelta

import pytest
from alembic import command
from sqlalchemy import select

from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.schema.migrate import config_for, upgrade
from common.domain.images.rendition import AskedBy
from tests.support.rows.builders import rendition_of
from tests.support.rows.earlier_rows import COMPLETED, add_old_row, on
from tests.support.rows.image_stores import HOUR
from tests.support.servers.databases import opened
from tests.support.servers.old_databases import upgrade_to

BEFORE = "0059"
USAGE = """
    SELECT sum(images), sum(jobs), sum(size_bytes) FROM (
        SELECT tag, images, jobs, size_bytes FROM totals
        UNION ALL SELECT tag, images, jobs, size_bytes FROM total_changes
    ) AS parts WHERE tag = ''"""
SVG = "image/svg+xml"
OLD_SVG = "application/octet-stream; picture=svg"
SUFFIX = "|needs:svg-ico"


@pytest.fixture
async def url(database_at):
    return await database_at(BEFORE)


async def made(url, image_id, processing, asked_by, **columns):
    return await add_old_row(url, upload_id=image_id, processing=processing, asked_by=asked_by, **COMPLETED | columns)


async def usage_in(url):
    return await on(url, lambda connection: connection.exec_driver_sql(USAGE).one())


async def test_a_sources_sizes_go_unless_the_owner_uses_them(url):
    of_source = {"by_source": True, "charged_to": "shop", "use_score": 1}
    names = json.dumps({"default": "resize:800", "small": "resize:3"})
    image = await add_old_row(url, **COMPLETED, has_more=True, names=names)
    size = await made(url, image, "resize:1", "link", **of_source)
    linked = await made(url, image, "resize:2", "link", **of_source | {"by_source": False})
    named = await made(url, image, "resize:3", "name", **of_source)
    waiting = await add_old_row(url, upload_id=image, processing="resize:4", asked_by="link", **of_source)
    usage = await usage_in(url)

    # The revision can be repeated.
    await upgrade_to(url, "0060")
    await on(url, lambda connection: command.downgrade(config_for(connection), BEFORE))
    await asyncio.to_thread(upgrade, url)

    assert await usage_in(url) == usage
    async with opened(url) as store:
        found = [await store.rendition(image, f"resize:{width}") for width in (1, 2, 3, 4)]
        assert [each and each.id for each in found] == [None, linked, named, None]
        assert await store.charged_bytes("shop") == 0
        assert await store.claim_next(HOUR) is None
        due = await store.take_due_deletions(10, timedelta(0))
        assert {each.id: each.result_key for each in due} == {size: COMPLETED["result_key"], waiting: None}
        assert not any(each.is_image for each in due)
        again = rendition_of(await store.get(image), "resize:1", asked_by=AskedBy.LINK)
        assert (await store.add_rendition(again, None, HOUR, 10)).id == again.id


async def test_an_svg_gets_its_type_and_each_processing_once(url):
    names = json.dumps({"default": "blur:1", "one": "resize:1", "two": "resize:2"})
    logo = await add_old_row(url, content_type=OLD_SVG, processing="blur:1" + SUFFIX, has_more=True, names=names)
    old = {"content_type": OLD_SVG, "result_content_type": OLD_SVG}
    alone = await made(url, logo, "flip" + SUFFIX, "link", **old)
    named_old = await made(url, logo, "resize:1" + SUFFIX, "name", **old)
    linked_new = await made(url, logo, "resize:1", "link")
    linked_old = await made(url, logo, "resize:2" + SUFFIX, "link", **old)
    named_new = await made(url, logo, "resize:2", "name")

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as store:
        found = await store.get(logo)
        assert (found.content_type, found.processing) == (SVG, "blur:1")
        assert (found.named()["one"].id, found.named()["two"].id) == (named_old, named_new)
        flipped = await store.rendition(logo, "flip")
        assert (flipped.id, flipped.result.content_type) == (alone, SVG)
        due = await store.take_due_deletions(10, timedelta(0))
        assert {each.id for each in due} == {linked_new, linked_old}


async def test_rows_keep_their_values_and_only_new_ones_get_the_new_defaults(url):
    old = await add_old_row(url, is_legacy=True, turn=7)
    await upgrade_to(url, "0060")
    new = await add_old_row(url, is_legacy=None)

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as store:
        rows = await store.execute(select(*RENDITIONS.c["id", "is_legacy", "turn"]).order_by(RENDITIONS.c.id))
        assert rows.all() == [(old, True, 7), (new, False, None)]

"""How the SQL stores add an image with its renditions, and read them together."""

from dataclasses import replace
from unittest.mock import patch

import pytest

from common.adapters.sql.events.log import BEGINNING
from common.adapters.sql.images.rows import selecting_image
from common.domain.events.event import EventType
from common.domain.images.image import Image, Priority, Usage
from common.domain.images.rendition import AskedBy
from common.errors import QuotaExceeded
from tests.support.rows.builders import image, job, rendition_of, several
from tests.support.rows.image_stores import HOUR

FIVE = [f"resize:{width}" for width in range(100, 600, 100)]

on_postgres = pytest.mark.parametrize("images", [pytest.param("postgres", marks=pytest.mark.slow)], indirect=True)
on_both = pytest.mark.parametrize("images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True)


def without_renditions(**changes):
    first = job(**changes)
    return Image.new(first.original, {}, Priority.NORMAL, first.created_at)


@on_postgres
@pytest.mark.parametrize("quota", [None, 10**6])
@pytest.mark.parametrize("build", [without_renditions, image, lambda: several(*FIVE)], ids=["none", "one", "five"])
async def test_adding_and_reading_take_one_statement_each(images, build, quota):
    new = build()
    database = images.database

    with (
        patch.object(database, "rows", wraps=database.rows) as statements,
        patch.object(database, "connected", side_effect=AssertionError),
        patch.object(database, "run", side_effect=AssertionError),
    ):
        await images.add(new, HOUR, None, quota)
        assert statements.call_count == 1
        found = await images.get(new.id)
        assert statements.call_count == 2

    assert found == new


@on_both
@pytest.mark.parametrize("build", [without_renditions, lambda: several(*FIVE)], ids=["none", "five"])
async def test_an_upload_over_the_quota_leaves_no_row_and_no_event(images, build):
    new = build()

    with pytest.raises(QuotaExceeded):
        await images.add(new, HOUR, None, new.size_bytes - 1)

    assert await images.get(new.id) is None
    assert await images.usage(new.owner) == Usage(images=0, stored_bytes=0)
    assert await images.events_after(BEGINNING, None, 10, HOUR, list(EventType)) == []


@on_postgres
async def test_a_transaction_that_begins_with_the_insert_is_undone_over_the_quota(images):
    new = image()

    # That happens after a long wait for the quota's lock.
    with patch.object(images.ports["images"]._quota, "try_add", return_value=False), pytest.raises(QuotaExceeded):
        await images.add(new, HOUR, None, new.size_bytes - 1)

    assert await images.get(new.id) is None


@on_both
@pytest.mark.parametrize("build", [without_renditions, image], ids=["none", "one"])
async def test_labels_are_read_once_however_many_renditions_there_are(images, build):
    new = replace(build(), metadata={"note": "long"})
    await images.add(new, HOUR)
    for name, processing in zip("abcde", FIVE, strict=True):
        await images.add_rendition(rendition_of(new, processing, asked_by=AskedBy.NAME), name, HOUR, 10)

    selecting = selecting_image(is_postgres=images.is_postgres)
    rows = (await images.execute(selecting, {"of_image": new.id})).all()

    assert len(rows) == len(FIVE) + len(new.renditions)
    assert sum(row.metadata_json is not None for row in rows) == 1
    assert (await images.get(new.id)).metadata == new.metadata

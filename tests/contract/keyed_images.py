"""Adds uploads and copies that want one image key."""

from datetime import UTC, datetime
from decimal import Decimal

import pytest

from common.domain.images.change import Change
from common.domain.images.image import Image, OriginCopy, Priority
from common.domain.images.rendition import AskedBy
from tests.support.rows.builders import job, rendition_of
from tests.support.rows.image_stores import FAILURE, HOUR, RESULT, due_deletions

KEY = "shop/red.jpg"
COPY = OriginCopy(validator='"1"', checked_at=datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC))
TWO = ("resize:10", "resize:20")
on_sql = pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
on_postgres = pytest.mark.parametrize("images", ["postgres"], indirect=True)
LABELS = {"tags": ("red",), "metadata": {"alt": "A shoe"}, "focus": (Decimal("0.3"), Decimal(1))}
WORK = {
    "tags": lambda images, copy: images.change(copy.id, None, Change(labels={"tags": LABELS["tags"]})),
    "metadata": lambda images, copy: images.change(copy.id, None, Change(labels={"metadata": LABELS["metadata"]})),
    "focus": lambda images, copy: images.change(copy.id, None, Change(labels={"focus": LABELS["focus"]})),
    "name": lambda images, copy: images.add_rendition(
        rendition_of(copy, "resize:30", asked_by=AskedBy.NAME), "own", HOUR, 10
    ),
    "issued link": lambda images, copy: images.mark_linked(copy.id),
    "served link": lambda images, copy: images.add_rendition(size_of(copy), None, HOUR, 10),
}


def size_of(copy):
    return rendition_of(copy, "resize:30", asked_by=AskedBy.LINK)


def new(content, *processings, key=KEY, **changes):
    upload = job(sha256=content.ljust(64, "0"), key=key, **changes).original
    return Image.new(upload, dict.fromkeys(processings, 100), Priority.NORMAL, datetime.now(UTC))


async def add(images, content, *processings, asks_to_replace=False, **changes):
    image = new(content, *processings, **changes)
    return (await images.add(image, HOUR, asks_to_replace=asks_to_replace)).image


async def replacing(images, content, *processings, **changes):
    return await add(images, content, *processings, asks_to_replace=True, **changes)


async def end(images, row, *, well=True):
    """Returns the job as it ended, and the images that this affected."""
    held = await images.claim(row.id, HOUR)
    outcome = await (
        images.complete(held.id, held.fence, RESULT) if well else images.fail(held.id, held.fence, FAILURE, HOUR)
    )
    return outcome.job, outcome.affected


async def holder(images):
    return (await images.by_key("alice", KEY)).id


async def deleted(images):
    return {each.id for each in await due_deletions(images)}


def copy_at(key=KEY):
    return new("a", copy=COPY, key=key)

"""Revision 0058, which turns the marks in file names into hidden files."""

import asyncio
from datetime import UTC, datetime

import pytest

from common.adapters.sql.schema.migrate import upgrade
from common.domain.ids import uuid7
from common.errors import FileHidden
from tests.contract.keyed_images import KEY, new, replacing
from tests.support.rows.earlier_rows import COMPLETED, add_old_row
from tests.support.rows.image_stores import HOUR
from tests.support.servers.databases import opened

FAILED = {"status": "failed", "failure_code": "corrupt-image", "failure_detail": "It is cut.", "due_at": None}


def mark(image_id):
    return f"hidden-{image_id}-0123456789abcdef"


async def test_marks_become_hidden_files(database_at):
    url = await database_at("0057")

    async def stored(content, state=COMPLETED, **columns):
        return await add_old_row(url, sha256=content.ljust(64, "0"), **state, **columns)

    now = datetime.now(UTC)
    original = await stored("a", trashed_at=now)
    await stored("b", filename=f"{mark(original)}.png")  # as 1.48.0 named it
    of_bob = await stored("c", owner="bob")
    await stored("d", filename=f"car-{mark(of_bob)}.png")
    unhidden = await stored("e")
    await stored("f", FAILED, filename=f"car-{mark(unhidden)}.png")
    gone = uuid7()
    first_copy = await stored("1", filename=f"car-{mark(gone)}.png")
    copy = await stored("2", filename=f"car-{mark(gone)}-{mark(first_copy)}.png", key=KEY, accepted_at=now)

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as images:
        for content, hidden in (("a", original), ("1", first_copy)):
            with pytest.raises(FileHidden, match=str(hidden)):
                await images.add(new(content, key=None), HOUR)
        with pytest.raises(FileHidden, match=f"any replacement.*{copy}"):
            await replacing(images, "3")
        assert [await images.hidden_file(each) for each in (of_bob, unhidden)] == [None, None]

"""Values of an upload that 1.57.0 stored with a second meaning keep that meaning."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

from common.adapters.sql.schema.migrate import upgrade
from common.domain.images.image import OriginCopy
from tests.support.rows.earlier_rows import add_old_row
from tests.support.rows.image_stores import RESULT
from tests.support.servers.databases import opened

RELEASED = "0054"
NOW = datetime(2026, 3, 1, 2, 3, 4, 567_891, tzinfo=UTC)
PURGED = NOW - timedelta(days=36_525)
PLACEHOLDER = {"result_color": "#010203", "result_thumbhash": "abcd"}
ORIGINAL_ONLY = {"content_type": "image/gif", "processing": "none", "status": "completed", "version": 1, "due_at": None}
ORIGINAL_ONLY |= {"frames": 0, "completed_at": NOW, "result_key": "a/0", "result_size_bytes": 0, "result_sha256": ""}
# The columns of a row, and the fields of its image.
CASES = [
    ({"frames": 0}, {"known_frames": None, "pages": None, "duration": None, "focus": None, "copy": None}),
    ({"frames": 7}, {"frames": 7, "pages": None, "duration": None, "kept_placeholder": None}),
    ({"frames": 7, "content_type": "application/pdf"}, {"frames": 1, "pages": 7, "duration": None}),
    ({"frames": 1250, "content_type": "video/mp4"}, {"frames": 1, "pages": None, "duration": 1.25}),
    ({"focus": "0.333x1"}, {"focus": (Decimal("0.333"), Decimal(1))}),
    ({"focus": "0x0.1"}, {"focus": (Decimal(0), Decimal("0.1"))}),
    ({"copy_validator": "v", "copy_checked_at": NOW}, {"copy": OriginCopy(validator="v", checked_at=NOW)}),
    (
        {"copy_validator": "v ", "copy_checked_at": PURGED},
        {"copy": OriginCopy(validator="v ", checked_at=NOW, purged_at=NOW)},
    ),
    (
        {"copy_validator": "hidden", "copy_checked_at": NOW},
        {"copy": OriginCopy(validator="", checked_at=NOW, is_hidden=True)},
    ),
    (PLACEHOLDER, {"kept_placeholder": ("#010203", "abcd")}),
]


@pytest.fixture
async def url(database_at):
    return await database_at(RELEASED)


async def migrated(url, rows):
    """Stores the rows as 1.57.0 did, migrates, and returns their ids."""
    ids = [await add_old_row(url, **ORIGINAL_ONLY | row) for row in rows]
    await asyncio.to_thread(upgrade, url)
    return ids


async def test_an_upload_reads_as_before(url):
    ids = await migrated(url, [row for row, _ in CASES])

    async with opened(url) as store:
        for image_id, (_, expected) in zip(ids, CASES, strict=True):
            image = await store.get(image_id)
            # As text, because a focus names links and variants by its digits.
            assert repr({name: getattr(image, name) for name in expected}) == repr(expected)


async def test_only_a_provisional_placeholder_is_replaced(url):
    final, provisional = await migrated(url, [PLACEHOLDER, PLACEHOLDER | {"result_sha256": "provisional"}])
    whole = True, replace(RESULT, color="#ffffff", thumbhash="efgh")

    async with opened(url) as store:
        changed = await store.lend_placeholders({final: whole, provisional: whole})

    assert [(each.id, each.kept_placeholder) for each in changed] == [(provisional, ("#ffffff", "efgh"))]

"""Fills an empty PostgreSQL database with one account's photos, which have captions as an agency writes them.

Words are as unevenly spread as in a language (Zipf's law). They are made of few syllables, so that even a rare word has
only common trigrams, which is the hard case for the index.
"""

import random
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import accumulate
from typing import Any
from uuid import UUID

from bench.size.bulk_load import bulk_load
from bench.waiting_jobs import HEIGHT, OWNER, WIDTH
from common.adapters.sql.connections.engine import open_engine
from common.adapters.sql.images.embedded_columns import embedded_columns
from common.domain.images.embedded import Embedded

_ENDINGS = ("a", "e", "i", "o", "u", "an", "er", "in")
_SYLLABLES = [start + end for start in (*"bcdfghlmnprstw", "st", "th") for end in _ENDINGS]
_CHANCE = random.Random(1)  # noqa: S311 - not for security
WORDS = list(dict.fromkeys("".join(_CHANCE.choices(_SYLLABLES, k=_CHANCE.randint(2, 4))) for _ in range(60_000)))
"""The most common word comes first."""
PHOTOGRAPHERS = [f"{first.title()} {last.title()}" for first, last in zip(WORDS[-200:], WORDS[-400:-200], strict=True)]
# The oldest fiftieth of the photos has this keyword, so a scan from the newest ones meets them last.
OLD_EVENT = "olympics"
FIRST_DAY = datetime(2016, 1, 1, tzinfo=UTC)
YEARS = 10
_WEIGHTS = list(accumulate(1 / rank for rank in range(1, len(WORDS) + 1)))
_SAME_FOR_ALL = {
    "version": 2,
    "deleted": False,
    "owner": OWNER,
    "content_type": "image/jpeg",
    "size_bytes": 4_000_000,
    "width": WIDTH,
    "height": HEIGHT,
    "is_original_only": True,
    "priority": "normal",
    "request_id": "bench",
    "by_source": False,
    "copy_is_hidden": False,
}
_TABLES = ("images", "renditions", "image_texts")
_OWN_COLUMNS = ("id", "created_at", "updated_at", "filename", "sha256", "embedded", "taken_at")
# What the triggers of migrations/versions/0044_search_index.py write for these texts.
_TEXTS = """INSERT INTO image_texts (image_id, owner, forms)
    SELECT id, owner, upper(filename || '    ' || embedded || ' ' || filename) FROM images"""


async def fill(url: str, count: int) -> None:
    """The database must be migrated."""
    engine = open_engine(url, 1, 60)
    try:
        async with engine.connect() as database, bulk_load(database, _TABLES):
            driver: Any = (await database.get_raw_connection()).driver_connection
            await driver.copy_records_to_table("images", records=_rows(count), columns=[*_OWN_COLUMNS, *_SAME_FOR_ALL])
            await driver.execute(_TEXTS)
    finally:
        await engine.dispose()


def _rows(count: int) -> Iterator[tuple[object, ...]]:
    now = datetime.now(UTC)
    first_id = UUID(f"{time.time_ns() // 10**6:012x}70008000{0:012x}").int
    for number in range(count):
        columns = embedded_columns(_facts(number / count))
        own = UUID(int=first_id + number), now, now, f"IMG_{number}.jpg", f"{number:064x}"
        yield *own, columns["embedded"], columns["taken_at"], *_SAME_FOR_ALL.values()


def _facts(place: float) -> Embedded:
    """`place` goes from 0 for the oldest photo to 1 for the newest."""

    def words(count: int) -> list[str]:
        return _CHANCE.choices(WORDS, cum_weights=_WEIGHTS, k=count)

    taken_at = FIRST_DAY + timedelta(days=365 * YEARS * place + _CHANCE.random())
    keywords = [*words(10), OLD_EVENT] if place < 1 / 50 else words(10)
    return Embedded(
        title=" ".join(words(3)),
        caption=" ".join(words(25)),
        keywords=tuple(keywords),
        creator=_CHANCE.choice(PHOTOGRAPHERS),
        credit="Agency",
        copyright=f"© {taken_at.year} Agency",
        taken_at=taken_at.isoformat(timespec="seconds"),
    )

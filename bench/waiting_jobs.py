"""Fills PostgreSQL or SQLite with one account's jobs, which have waited for hours."""

import hashlib
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import Insert, Table, insert, literal, literal_column, select, text
from sqlalchemy.ext.asyncio import AsyncConnection

from bench.size.bulk_load import bulk_load
from common.adapters.sql.images.tables import IMAGES, RENDITIONS, TOTALS
from tests.support.files.pictures import jpeg, photo

OWNER = "bench"
WIDTH = 64
HEIGHT = 48
PICTURE = jpeg(photo(WIDTH, HEIGHT))
# The jobs become due for another message evenly over this time.
DUE_WITHIN_SECONDS = 6000
PAUSE_MS = 50
# What the scheduler expects of each.
COST_MS = 100


@dataclass(frozen=True)
class WaitingJobs:
    """Jobs with the numbers 1 to `count`.

    The first `resized` shrink their picture, and the others sleep for PAUSE_MS.
    """

    count: int
    resized: int
    id_prefix: str = field(default_factory=lambda: f"{time.time_ns() // 10**6:012x}70008000")

    def job_id(self, number: int) -> UUID:
        return UUID(f"{self.id_prefix}{number:012x}")

    async def insert(self, database: AsyncConnection) -> None:
        """Fills an empty database.

        Searches won't find these jobs.
        """
        is_postgres = database.dialect.name == "postgresql"
        usage = {"images": self.count, "jobs": self.count, "size_bytes": self.count * len(PICTURE)}
        async with bulk_load(database, [IMAGES.name, RENDITIONS.name]):
            for statement in self.inserting(1, self.count, is_postgres=is_postgres):
                await database.execute(statement)
            await database.execute(insert(TOTALS).values(owner=OWNER, tag="", **usage))

    def inserting(self, first: int, last: int, *, is_postgres: bool) -> list[Insert]:
        """Returns the statements that add the images, and then their renditions."""
        seconds = f"(n * {DUE_WITHIN_SECONDS / self.count})"
        if is_postgres:
            job_id = f"CAST('{self.id_prefix}' || lpad(to_hex(n), 12, '0') AS uuid)"
            due_at = f"now() + {seconds} * interval '1 second'"
        else:
            job_id = f"printf('{self.id_prefix}%012x', n)"
            due_at = f"datetime('now', {seconds} || ' seconds')"

        uploaded_at = datetime.now(UTC) - timedelta(hours=3)
        both = {"owner": OWNER, "priority": "normal", "created_at": uploaded_at, "updated_at": uploaded_at}
        image = both | {
            "version": 0,
            "request_id": "bench",
            "filename": "cat.jpg",
            "content_type": "image/jpeg",
            "width": WIDTH,
            "height": HEIGHT,
            "size_bytes": len(PICTURE),
            "sha256": hashlib.sha256(PICTURE).hexdigest(),
        }
        rendition = both | {
            "version": 2,
            "image_version": 0,
            "asked_by": "upload",
            "reserved_bytes": 0,
            "cost": COST_MS,
            "state": "queued",
            "account": f"images of {OWNER}",
            "urgency": 1,
            "queued_at": uploaded_at,
        }
        of_number = {
            "id": job_id,
            "image_id": job_id,
            "processing": f"CASE WHEN n <= {self.resized} THEN 'resize:32' ELSE 'pause:{PAUSE_MS}' END",
            "turn": f"{COST_MS} * n",
            "due_at": due_at,
        }
        return [
            _inserting(IMAGES, first, last, image, {"id": job_id}),
            _inserting(RENDITIONS, first, last, rendition, of_number),
        ]


def _inserting(table: Table, first: int, last: int, same: dict[str, Any], of_number: dict[str, str]) -> Insert:
    """Adds a row for each number. `of_number` has SQL, in which that is `n`."""
    up = "WITH RECURSIVE up(n) AS (SELECT CAST(:first AS integer) UNION ALL SELECT n + 1 FROM up WHERE n < :last)"
    numbers = text(f"({up} SELECT n FROM up) AS up").bindparams(first=first, last=last)  # noqa: S608 - a constant
    columns: list[Any] = [literal(value, table.c[name].type) for name, value in same.items()]
    columns += map(literal_column, of_number.values())
    return insert(table).from_select([*same, *of_number], select(*columns).select_from(numbers))

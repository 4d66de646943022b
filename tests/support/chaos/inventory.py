"""What is in the services, asked of them directly and not through the proxies: rows, objects, messages."""

import asyncio
import json
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

from sqlalchemy import Executable, Result, func, literal_column, select, update

from common.adapters.sql.accounts.tables import TICKETS
from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import DELETIONS, IMAGES, RENDITIONS
from common.config.settings import Settings
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.usecases.mark_store import is_marker
from common.wiring import database_url, open_ports
from tests.support.chaos.ledger import Row
from tests.support.rows.stored_rows import STATUS
from worker.upkeep.survey import Findings
from worker.upkeep.sweep import sweep

DEAD_LETTERS = "images.dead"
_I = IMAGES.c
_R = RENDITIONS.c
# Each image with its renditions, or alone. One statement sees them at the same moment.
_ROWS = select(
    *_R["failure_code", "result_key", "result_sha256", "result_width", "result_height"],
    *_I["id", "filename", "deleted", "owner", "sha256", "key", "wanted_key", "tags", "metadata_json"],
    *_R["processing", "attempts", "created_at", "updated_at"],
    _I.focus_x.is_not(None).label("focus"),
    _I.created_at.label("uploaded_at"),
    _R.id.label("rendition_id"),
    literal_column(STATUS).label("status"),
    func.coalesce(_R.due_at, DELETIONS.c.due_at).label("due_at"),
).select_from(IMAGES.outerjoin(RENDITIONS, _R.image_id == _I.id).outerjoin(DELETIONS, DELETIONS.c.id == _I.id))


class Inventory:
    """Reads what a system has stored.

    `settings`: the direct addresses of a system's database, virtual host, cache and object store.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings

    def rows(self) -> dict[str, Row]:
        """By id: each image with its first rendition, and each further rendition."""
        rows = {}
        for record in self._execute(_ROWS).mappings():
            rows.setdefault(str(record["id"]), _image_row(record))
            if record["rendition_id"] is not None:
                rows[str(record["rendition_id"])] = _rendition_row(record)
        return rows

    def deletion_ids(self) -> set[str]:
        return {str(each) for each in self._execute(select(DELETIONS.c.id)).scalars()}

    def _execute(self, statement: Executable) -> Result[Any]:
        async def run() -> Result[Any]:
            database = Database(database_url(self._settings), 1, 30)
            try:
                return await database.execute(statement)
            finally:
                await database.close()

        return asyncio.run(run())

    def objects(self) -> dict[Bucket, list[str]]:
        async def read(ports: Ports) -> dict[Bucket, list[str]]:
            return {
                bucket: [key async for key in ports.blobs.keys(bucket) if not is_marker(bucket, key)]
                for bucket in Bucket
            }

        return self.with_ports(read)

    def empty(self) -> None:
        """No object is left; the buckets are there."""

        async def remove(ports: Ports) -> None:
            await ports.blobs.check()
            for bucket in Bucket:
                for key in [key async for key in ports.blobs.keys(bucket)]:
                    await ports.blobs.delete(bucket, key)

        self.with_ports(remove)

    def sweep(self) -> Findings:
        """Everything that is superfluous now, at once; so nothing may be under way.

        Abandoned direct uploads end now.
        """
        self._end_tickets()

        async def without_pause(seconds: float) -> bool:
            return True

        return self.with_ports(lambda ports: sweep(ports, timedelta(0), without_pause, however_many=True))

    def _end_tickets(self) -> None:
        self._execute(update(TICKETS).values(expires_at=datetime.now(UTC)))

    def messages(self) -> dict[str, int]:
        """By queue, those that are in nobody's hands.

        (What rabbitmqctl says of them is seconds old.)
        """
        depths = self.with_ports(lambda ports: ports.gauge.depths())
        return {f"images.{queue}": count for queue, count in depths.items()}

    def with_ports[T](self, work: Callable[[Ports], Awaitable[T]]) -> T:
        """Runs `work` on the services directly, without the system's programs."""

        async def run() -> T:
            async with open_ports(self._settings) as ports:
                return await work(ports)

        return asyncio.run(run())


def _image_row(record: Mapping[str, Any]) -> Row:
    """Returns the image as if it had no first rendition."""
    return Row(
        image_id=str(record["id"]),
        filename=record["filename"],
        status="deleted" if record["deleted"] else "completed",
        failure_code=None,
        result_key=None,
        result_sha256=None,
        result_size=None,
        attempts=0,
        deleted=record["deleted"],
        is_settled=not record["deleted"] or record["due_at"] is None,
        created_at=record["uploaded_at"],
        updated_at=record["uploaded_at"],
        owner=record["owner"],
        sha256=record["sha256"],
        key=record["key"],
        wanted_key=record["wanted_key"],
        labels=frozenset(
            [*json.loads(record["metadata_json"] or "{}"), *(name for name in ("tags", "focus") if record[name])]
        ),
    )


def _rendition_row(record: Mapping[str, Any]) -> Row:
    has_result = record["result_sha256"] is not None
    row = replace(
        _image_row(record),
        status=record["status"],
        failure_code=record["failure_code"],
        result_key=record["result_key"],
        result_sha256=record["result_sha256"],
        result_size=(record["result_width"], record["result_height"]) if has_result else None,
        attempts=record["attempts"],
        is_settled=record["due_at"] is None,
        created_at=record["created_at"],
        updated_at=record["updated_at"],
        processing=record["processing"],
    )
    if record["rendition_id"] == record["id"]:
        return row
    further_id = str(record["rendition_id"])
    return replace(row, image_id=further_id, upload_id=row.image_id, key=None, wanted_key=None, labels=frozenset())

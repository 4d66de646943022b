"""The runbook's query for who stores the most agrees with what the service counts."""

import re
from pathlib import Path

import pytest

from common.domain.rendition import AskedBy
from tests.support.builders import rendition_of, several
from tests.support.image_stores import HOUR, completed

RUNBOOK = Path(__file__).parents[2] / "docs/operations/runbook.md"


@pytest.mark.parametrize("images", ["sqlite", "postgres"], indirect=True)
async def test_an_original_counts_once_however_many_renditions_it_has(images):
    query = re.search(r"## Who stores the most.*?```sql\n(.*?)```", RUNBOOK.read_text(encoding="utf-8"), re.DOTALL)[1]
    await images.add(several("resize:10", "resize:20", "resize:30", size_bytes=1000), HOUR)
    first = await completed(images)
    await images.add_rendition(
        rendition_of(first, "resize:9", asked_by=AskedBy.LINK, by_source=True, expected_bytes=9), None, HOUR, 9
    )

    async with images.connected() as connection:
        rows = (await connection.exec_driver_sql(query)).all()

    assert rows == [("alice", 2, (await images.usage("alice")).stored_bytes)]

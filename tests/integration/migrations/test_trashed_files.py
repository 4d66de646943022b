"""Revision 0064, which records the files that are in the trash already, and the sizes of hidden files."""

import asyncio
from datetime import UTC, datetime

from common.adapters.sql.schema.migrate import upgrade
from common.domain.ids import uuid7
from tests.support.rows.earlier_rows import COMPLETED, add_old_row
from tests.support.servers.databases import opened


def sha256(content):
    return content.ljust(64, "0")


async def test_what_is_in_the_trash_stays_out_of_its_path(database_at):
    url = await database_at("0057")

    async def stored(content, **columns):
        return await add_old_row(url, sha256=sha256(content), size_bytes=77, **COMPLETED, **columns)

    now = datetime.now(UTC)
    holder = await stored("a", trashed_at=now, trashed_key="cat")
    await stored("b", trashed_at=now, former_key="cat", trashed_with=holder)
    await stored("c", trashed_at=now, former_key="cat", trashed_with=uuid7())  # its holder was deleted
    await stored("d", key="cat")
    await stored("e", filename=f"hidden-{holder}-0123456789abcdef.png")

    await asyncio.to_thread(upgrade, url)

    async with opened(url) as images:
        assert await images.refused_hashes("alice", "cat", 77) == {sha256("a"), sha256("b")}
        assert await images.refused_hashes("alice", "dog", 77) == {sha256("a")}

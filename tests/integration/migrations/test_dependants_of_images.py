"""`migrate` names the operator's objects that the upgrade from 1.x can't keep, before it changes anything."""

import asyncio
import sqlite3
from contextlib import closing

import pytest

from common.adapters.sql.schema import migration_sessions
from common.adapters.sql.schema.major_version import earlier_database
from tests.support.released import LAST_RELEASE_OF_1
from tests.support.released.archives import unpack
from tests.support.released.record import RECORDS
from tests.support.rows.data_folders import query
from tests.support.running.commands import run_command
from tests.support.servers.databases import execute, postgres_database, transaction
from tests.support.servers.old_databases import LAST_OF_1, add_images, schema_of, upgrade_to

pytestmark = pytest.mark.slow

# What `migrate` calls each object, how it is made, and how it is removed.
DEPENDANTS = {
    "view gallery": ("CREATE VIEW gallery AS SELECT id, filename FROM images", "DROP VIEW gallery"),
    "materialized view shop.counted": (
        "CREATE SCHEMA shop; CREATE MATERIALIZED VIEW shop.counted AS SELECT count(*) FROM images",
        "DROP MATERIALIZED VIEW shop.counted",
    ),
    "constraint photo on table products": (
        "CREATE TABLE products (image_id uuid CONSTRAINT photo REFERENCES images)",
        "ALTER TABLE products DROP CONSTRAINT photo",
    ),
    "function newest()": (
        "CREATE FUNCTION newest() RETURNS SETOF images LANGUAGE sql AS 'SELECT * FROM images'",
        "DROP FUNCTION newest",
    ),
    "policy shown on table likes": (
        "CREATE TABLE likes (liked uuid); CREATE POLICY shown ON likes USING (liked IN (SELECT id FROM images))",
        "DROP POLICY shown ON likes",
    ),
    "trigger quiet on table images": (
        "CREATE TRIGGER quiet BEFORE UPDATE ON images FOR EACH ROW "
        "EXECUTE FUNCTION suppress_redundant_updates_trigger()",
        "DROP TRIGGER quiet ON images",
    ),
    "publication realtime": (
        "CREATE PUBLICATION realtime FOR TABLE images, webhooks",
        "ALTER PUBLICATION realtime DROP TABLE images",
    ),
}


@pytest.fixture(autouse=True)
def no_wait(monkeypatch):
    monkeypatch.setattr(migration_sessions, "_SETTLE_SECONDS", 0.1)


async def migrate(url, *options):
    return await asyncio.to_thread(run_command, "migrate", *options, environment={"POSTGRES_URL": url})


async def test_each_dependant_is_named_before_anything_changes(postgres_url, postgres_template_at):
    async with postgres_database(postgres_url, await postgres_template_at(LAST_OF_1)) as url:
        await add_images(url, 3)
        await execute(url, "CREATE VIEW hooks AS SELECT id FROM webhooks; CREATE PUBLICATION everything FOR ALL TABLES")
        for making, _ in DEPENDANTS.values():
            await execute(url, making)
        before = await schema_of(url)

        # `scripts/upgrade` runs the first while 1.x serves, and stops it if that exits with 3.
        for options in (["--dry-run"], ["--major", "--dry-run"], ["--major"]):
            refused = await migrate(url, *options)
            assert refused.returncode == 1
            assert f": {'; '.join(sorted(DEPENDANTS))}. Nothing was changed." in refused.stderr

        assert await schema_of(url) == before
        async with transaction(url) as session:
            assert await session.fetchval("SELECT version_num FROM alembic_version") == LAST_OF_1
        for _, removing in DEPENDANTS.values():
            await execute(url, removing)
        assert (await migrate(url, "--major")).returncode == 0


async def test_no_revision_of_our_own_leaves_a_dependant(postgres_url):
    async with postgres_database(postgres_url) as url:
        for number in range(5, 61):
            await upgrade_to(url, f"{number:04}")
            assert (number, (await earlier_database(url, None)).dependants) == (number, [])


def test_a_view_in_a_data_folder_is_named(tmp_path, monkeypatch):
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    unpack(RECORDS / LAST_RELEASE_OF_1 / "embedded.tar.xz", tmp_path)
    folder = tmp_path / "data"
    with closing(sqlite3.connect(folder / "images.db")) as database:
        database.execute("CREATE VIEW gallery AS SELECT id FROM images")
        database.execute("CREATE VIEW sums AS SELECT owner, images FROM totals")

    refused = run_command("migrate", "--major", environment={"MODE": "embedded", "DATA_DIR": str(folder)})

    assert refused.returncode == 1
    assert ": view gallery. Nothing was changed." in refused.stderr
    assert query(folder, "SELECT version_num FROM alembic_version") == [(LAST_OF_1,)]

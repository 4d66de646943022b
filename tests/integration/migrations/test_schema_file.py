"""migrations/schema.sql describes the database that the migrations make."""

from tests.support.rows.schema import SCHEMA_FILE, schema_of


async def test_the_schema_file_is_current(database):
    assert SCHEMA_FILE.read_text() == await schema_of(database), (
        "migrations/schema.sql is out of date: run scripts/schema"
    )

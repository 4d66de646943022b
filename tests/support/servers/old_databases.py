"""PostgreSQL databases at earlier revisions, with many images."""

from alembic import command

from common.adapters.sql.connections.engine import open_engine
from common.adapters.sql.schema.migrate import config_for
from tests.support.servers.databases import execute, transaction

LAST_OF_1 = "0054"

# With the columns of revision 0019. Seven owners, and a key in two folders for every other image.
_IMAGES = """
INSERT INTO images (id, owner, status, filename, content_type, size_bytes, sha256, width, height, processing, \
priority, fence,
                    attempts, outages, version, result_key, created_at, updated_at, due_at, queued_at, request_id, key,
                    result_content_type, result_size_bytes, result_sha256, result_width, result_height)
SELECT (lpad(to_hex(1700000000000 + n), 12, '0') || '70008000000000000000')::uuid, 'owner-' || n % 7,
       CASE WHEN waits THEN 'queued' ELSE 'completed' END, 'cat.jpg', 'image/jpeg', 1, \
md5(n::text) || md5(n::text), 1, 1, 'flip',
       'normal', 1, 1, 0, 1, CASE WHEN NOT waits THEN 'a/1' END, now(), now(), \
CASE WHEN waits THEN now() + interval '1 h' END,
       CASE WHEN waits THEN now() END, '', CASE WHEN n % 2 = 0 THEN 'products/' || n || '/front.jpg' END,
       'image/jpeg', 1, repeat('0', 64), 1, 1
FROM (SELECT n, n <= {waiting} AS waits FROM generate_series(1, {count}) AS n) AS numbered;
ANALYZE images
"""
_SCHEMA = """
SELECT concat_ws(' ', table_name, ordinal_position, column_name, data_type, is_nullable, column_default, collation_name)
FROM information_schema.columns WHERE table_schema = 'public'
UNION ALL SELECT indexdef FROM pg_indexes WHERE schemaname = 'public'
UNION ALL SELECT 'invalid ' || indexrelid::regclass FROM pg_index WHERE NOT indisvalid
UNION ALL SELECT conname || pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = 'public'::regnamespace
UNION ALL SELECT pg_get_triggerdef(oid) || pg_get_functiondef(tgfoid) FROM pg_trigger WHERE NOT tgisinternal
UNION ALL SELECT relname || unnest(reloptions) FROM pg_class WHERE relnamespace = 'public'::regnamespace
"""


async def upgrade_to(url: str, revision: str) -> None:
    engine = open_engine(url, 1, 30)
    try:
        async with engine.connect() as connection:
            await connection.run_sync(lambda plain: command.upgrade(config_for(plain), revision))
    finally:
        await engine.dispose()


async def add_images(url, count, waiting=0):
    """Adds rows without objects.

    The first `waiting` of them are queued, and the others completed.
    """
    await execute(url, _IMAGES.format(count=count, waiting=waiting))


async def schema_of(url):
    """Returns a line for each column, index, constraint, trigger and option of a table."""
    async with transaction(url) as session:
        return sorted(row[0] for row in await session.fetch(_SCHEMA))

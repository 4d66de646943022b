"""A new table gives no role more than `images` gave it, and `doctor` lists who can read."""

import asyncio
from contextlib import asynccontextmanager
from urllib.parse import urlsplit
from uuid import uuid4

import asyncpg
import pytest
from alembic.operations import Operations

from common.adapters.sql.schema.metadata import METADATA
from common.adapters.sql.schema.migrate import upgrade
from migrations import online
from tests.support.running.commands import run_command
from tests.support.servers.databases import execute, postgres_database, transaction
from tests.support.servers.old_databases import LAST_OF_1, add_images, upgrade_to

pytestmark = pytest.mark.slow

LAST_OF_2_0 = "0063"
NEW_TABLES = {"images", "renditions", "deletions", "database_id", "hidden_files", "trashed_files", "partly_ended"}
# For an advisory lock. Roles belong to the whole server, so tests take turns with those whose names are fixed.
SUPABASE_LOCK = 7_240_999


@pytest.fixture(scope="module")
async def roles(server):
    """A visitor, and the programs' own account."""
    names = [f"{kind}_{uuid4().hex}" for kind in ("visitor", "app")]
    await execute(server, "; ".join(f"CREATE ROLE {name}" for name in names))
    yield names
    await execute(server, f"DROP ROLE {', '.join(names)}")


@asynccontextmanager
async def open_by_default(server, roles, revision):
    """Yields a database at that revision, whose new tables are open to the roles, as on Supabase."""
    async with postgres_database(server) as url:
        for kind in ("TABLES", "SEQUENCES"):
            await execute(url, f"ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON {kind} TO {', '.join(roles)}")
        await upgrade_to(url, LAST_OF_1)
        await add_images(url, 3)
        await upgrade_to(url, revision)
        yield url


@pytest.fixture(scope="module")
async def template(server, roles):
    async with open_by_default(server, roles, LAST_OF_1) as url:
        yield url


@pytest.fixture
async def url(server, template):
    async with postgres_database(server, template) as url:
        yield url


@pytest.fixture
async def supabase(postgres_url, roles):
    """A database that 2.0.0 has upgraded."""
    lock = await asyncpg.connect(postgres_url)
    await lock.execute(f"SELECT pg_advisory_lock({SUPABASE_LOCK})")
    wanted = {"anon", "authenticated"}
    missing = wanted - {row["rolname"] for row in await lock.fetch("SELECT rolname FROM pg_roles")}
    try:
        for role in missing:
            await lock.execute(f"CREATE ROLE {role}")
        async with open_by_default(postgres_url, [*wanted, roles[1]], LAST_OF_2_0) as url:
            yield url
    finally:
        for role in missing:
            await lock.execute(f"DROP ROLE IF EXISTS {role}")
        await lock.close()


async def granted(url, role, privileges="SELECT, INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER"):
    """Returns the tables on which the role has any of the privileges."""
    query = (
        "SELECT relname FROM pg_class "
        "WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace AND has_table_privilege($1, oid, $2)"
    )
    async with transaction(url) as session:
        return {row[0] for row in await session.fetch(query, role, privileges)}


async def as_role(url, role, query):
    async with transaction(url) as session:
        await session.execute(f"SET LOCAL ROLE {role}")
        return await session.fetchval(query)


async def counts(url, role):
    return await as_role(url, role, "SELECT ARRAY[(SELECT count(*) FROM images), (SELECT count(*) FROM renditions)]")


ADDING = "INSERT INTO trashed_files VALUES ('digest', 'hash', 'alice', 1) RETURNING size_bytes"


async def test_revoked_default_grants_stay_revoked(url, roles):
    visitor, app = roles
    await execute(url, f"REVOKE ALL ON images FROM {visitor}")

    await asyncio.to_thread(upgrade, url)

    assert not await granted(url, visitor) & NEW_TABLES
    assert await granted(url, app, "DELETE") >= NEW_TABLES


async def test_a_role_that_may_only_read_gets_no_more(url, roles):
    visitor, _ = roles
    await execute(url, f"REVOKE ALL ON images FROM {visitor}; GRANT SELECT ON images TO {visitor}")

    await asyncio.to_thread(upgrade, url)

    assert await counts(url, visitor) == [3, 3]
    assert not await granted(url, visitor, "INSERT, UPDATE, DELETE, TRUNCATE") & NEW_TABLES


@pytest.mark.parametrize(
    ("policies", "seen"),
    [
        ("", [0, 0]),
        ("CREATE POLICY own ON images FOR SELECT TO {visitor} USING (owner = 'owner-1')", [1, 0]),
        ("CREATE POLICY gone ON images FOR SELECT TO {visitor} USING (status = 'completed')", [0, 0]),
        (
            "CREATE POLICY everything ON images FOR SELECT USING (true); "
            "CREATE POLICY own ON images AS RESTRICTIVE TO {visitor} USING (owner = 'owner-1')",
            [1, 0],
        ),
    ],
    ids=["no policy", "some rows", "a column that goes", "restrictive"],
)
async def test_row_security_holds_on_the_new_tables(url, roles, policies, seen):
    visitor, app = roles
    await execute(url, f"ALTER TABLE images ENABLE ROW LEVEL SECURITY; {policies.format(visitor=visitor)}")
    await execute(url, f"CREATE POLICY programs ON images TO {app} USING (true)")

    await asyncio.to_thread(upgrade, url)

    assert await counts(url, visitor) == seen
    with pytest.raises(asyncpg.InsufficientPrivilegeError):
        await as_role(url, visitor, ADDING)
    assert await counts(url, app) == [3, 3]
    assert await as_role(url, app, ADDING) == 1


async def test_row_security_that_binds_the_owner_loses_no_row(postgres_url, roles):
    _, owner = roles
    await execute(postgres_url, f"ALTER ROLE {owner} LOGIN PASSWORD 'secret'")
    async with postgres_database(postgres_url) as url:
        parts = urlsplit(url)
        await execute(url, f"ALTER DATABASE {parts.path[1:]} OWNER TO {owner}")
        owners_url = parts._replace(netloc=f"{owner}:secret@{parts.netloc.rpartition('@')[2]}").geturl()
        await upgrade_to(owners_url, LAST_OF_1)
        await add_images(url, 3)
        await execute(url, "ALTER TABLE images ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
        await execute(url, "CREATE POLICY own ON images USING (owner = 'owner-1')")

        await asyncio.to_thread(upgrade, owners_url)

        assert await counts(url, "NONE") == [3, 3]
        assert await as_role(url, owner, "SELECT count(*) FROM images") == 1


async def test_a_later_revisions_table_is_never_seen_open(url, roles, monkeypatch):
    """Revision 0064 commits its table before it ends, to build an index."""
    visitor, _ = roles
    await upgrade_to(url, LAST_OF_2_0)
    await execute(url, f"REVOKE ALL ON images FROM {visitor}")
    loop = asyncio.get_running_loop()
    create_table = Operations.create_table

    def create_beside_operator(*arguments, **options):
        asyncio.run_coroutine_threadsafe(execute(url, "CREATE TABLE IF NOT EXISTS products ()"), loop).result()
        return create_table(*arguments, **options)

    def interrupt(*_, **__):
        online.commit()
        raise RuntimeError("interrupted")

    monkeypatch.setattr(Operations, "create_table", create_beside_operator)
    monkeypatch.setattr(online, "create_index", interrupt)
    with pytest.raises(RuntimeError, match="interrupted"):
        await asyncio.to_thread(upgrade, url)

    assert "trashed_files" in await granted(url, roles[1])
    assert await granted(url, visitor) & {"trashed_files", "products"} == {"products"}


async def test_tables_of_2_0_follow_images_that_was_closed_again(url, roles):
    visitor, app = roles
    await upgrade_to(url, LAST_OF_2_0)
    await execute(url, f"REVOKE ALL ON images FROM {visitor}; GRANT SELECT ON deletions TO pg_monitor")

    await asyncio.to_thread(upgrade, url)

    assert not await granted(url, visitor) & NEW_TABLES
    assert await granted(url, "pg_monitor") == {"deletions"}
    assert await counts(url, app) == [3, 3]


async def test_supabases_public_roles_lose_what_they_got_by_default(supabase, roles):
    await execute(supabase, "CREATE TABLE products ()")
    await execute(supabase, "REVOKE ALL ON quotas FROM authenticated; GRANT SELECT ON quotas TO authenticated")

    await asyncio.to_thread(upgrade, supabase)

    assert await granted(supabase, "anon") == {"products"}
    assert await granted(supabase, "authenticated") == {"products", "quotas"}
    assert await granted(supabase, roles[1], "DELETE") >= set(METADATA.tables)


async def test_doctor_lists_who_can_read(url, roles):
    visitor, app = roles
    await execute(url, f"REVOKE ALL ON ALL TABLES IN SCHEMA public FROM {visitor}")
    await asyncio.to_thread(upgrade, url)
    await execute(url, f"GRANT SELECT (name) ON api_keys TO {visitor}; GRANT SELECT ON images, names TO {visitor}")
    await execute(url, "ALTER TABLE names ENABLE ROW LEVEL SECURITY")

    async def line():
        result = await asyncio.to_thread(run_command, "doctor", environment={"POSTGRES_URL": url})
        [found] = [each for each in result.stdout.splitlines() if each.split()[1:2] == ["readers"]]
        return found

    closed = await line()
    await execute(url, "GRANT SELECT ON webhooks TO PUBLIC")
    opened = await line()

    assert closed.startswith("ok")
    assert f"{visitor} (api_keys, images)" in closed
    assert f"{app} ({len(METADATA.tables) - 1} tables)" in closed
    assert opened.startswith("warning")
    assert "public (webhooks)" in opened

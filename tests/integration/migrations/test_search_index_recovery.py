"""Dumps restore wherever pg_trgm is, and `migrate` brings back a missing search index."""

import asyncio
import os
import re
import subprocess
from pathlib import Path
from types import SimpleNamespace
from uuid import uuid4

import pytest

from cli.server.doctor.advice import ADVICE
from cli.server.doctor.examine import examine
from cli.server.doctor.finding import Grade
from common.adapters.sql.schema.migrate import upgrade
from tests.support.polling import eventually
from tests.support.rows.data_folders import DataFolder, query
from tests.support.servers.databases import execute, opened, postgres_database, transaction
from tests.support.servers.old_databases import add_images, upgrade_to
from tests.support.servers.programs import service_program

pytestmark = pytest.mark.slow

MANUAL = Path(__file__).parents[3] / "docs/operations/backup.md"
EXTENSION_SCHEMA = "SELECT extnamespace::regnamespace::text FROM pg_extension WHERE extname = 'pg_trgm'"
IS_INDEXED = "SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('image_trigrams')"
ELSEWHERE = "CREATE SCHEMA extensions; CREATE EXTENSION pg_trgm SCHEMA extensions"


@pytest.fixture(scope="module")
async def template(server):
    """Three images in the schema `own`, before there was an index."""
    async with postgres_database(server) as url:
        await execute(url, "CREATE SCHEMA own")
        await use_own_schema(url)
        await upgrade_to(url, "0019")
        await add_images(url, 3, waiting=3)
        await upgrade_to(url, "0043")
        yield url


@pytest.fixture
async def url(server, template):
    async with postgres_database(server, template) as url:
        await use_own_schema(url)
        yield url


@pytest.fixture(scope="module")
async def migrated_template(server, template):
    async with postgres_database(server, template) as url:
        await use_own_schema(url)
        await migrate(url)
        yield url


@pytest.fixture
async def migrated(server, migrated_template):
    async with postgres_database(server, migrated_template) as url:
        await use_own_schema(url)
        yield url


async def value(url, statement):
    async with transaction(url) as session:
        return await session.fetchval(statement)


async def use_own_schema(url):
    await execute(url, f"ALTER DATABASE {await value(url, 'SELECT current_database()')} SET search_path = own")


async def migrate(url):
    await asyncio.to_thread(upgrade, url)


async def assert_indexed(url):
    assert await value(url, IS_INDEXED)
    assert await value(url, "SELECT count(*) FROM image_texts") == 3


async def doctor(url):
    async with opened(url) as store:
        ports = SimpleNamespace(**store.ports, queue=SimpleNamespace(advice=""))
        [found] = await examine(ports, 60, without={*ADVICE, "queue"} - {"database"})
    return found


def restore_by_the_manual(source, option, target, folder):
    restore = "\n".join(re.findall(r"^ +(pg_restore .*) &&", MANUAL.read_text(), re.MULTILINE))
    script = f'pg_dump --format=custom {option} --file=image_processor.dump "$1"\n'
    script += restore.replace("--dbname=image_processor_restoring", '--dbname="$2"')
    environment = os.environ | {"PATH": f"{Path(service_program('pg_restore')).parent}:{os.environ['PATH']}"}
    subprocess.run(["sh", "-ec", script, "restore", source, target], cwd=folder, env=environment, check=True)


@pytest.mark.parametrize(
    ("before", "schema"), [("SELECT", "public"), ("DROP SCHEMA public", "own"), (ELSEWHERE, "extensions")]
)
async def test_extension_goes_to_public_if_possible_and_is_never_moved(url, before, schema):
    await execute(url, before)
    await upgrade_to(url, "0044")
    assert await value(url, EXTENSION_SCHEMA) == schema
    await assert_indexed(url)


@pytest.mark.parametrize(
    ("dumped_in", "option", "before", "restored_in"),
    [
        pytest.param("own", "--schema=own", "SELECT", "public", id="one schema, with pg_trgm where 1.19.0 put it"),
        pytest.param("public", "--schema=own --schema=public", "SELECT", "public", id="schemas by name"),
        pytest.param("public", "", ELSEWHERE, "extensions", id="target has pg_trgm elsewhere"),
    ],
)
async def test_dump_restores_by_the_manual(server, url, tmp_path, dumped_in, option, before, restored_in):
    await execute(url, f"CREATE EXTENSION pg_trgm SCHEMA {dumped_in}")
    await migrate(url)
    async with postgres_database(server) as target:
        await execute(target, before)
        await use_own_schema(target)
        await asyncio.to_thread(restore_by_the_manual, url, option, target, tmp_path)
        await migrate(target)
        await assert_indexed(target)
        assert await value(target, EXTENSION_SCHEMA) == restored_in


async def test_index_is_built_once_the_server_allows_the_extension(url):
    await execute(url, "CREATE TYPE public.gtrgm AS (); CREATE TYPE own.gtrgm AS ()")  # the extension needs this name
    await migrate(url)
    assert not await value(url, IS_INDEXED)
    await execute(url, "DROP TYPE public.gtrgm")
    await migrate(url)
    await assert_indexed(url)


async def test_invalid_index_is_rebuilt_while_writes_go_on(migrated):
    builds = (
        "SELECT count(*) FROM pg_stat_progress_create_index "
        "WHERE datname = current_database() AND current_locker_pid > 0"
    )

    async def waits_or_ended():
        return running.done() or await value(migrated, builds)

    await execute(migrated, "UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'image_trigrams'::regclass")
    async with transaction(migrated) as old_snapshot:
        await old_snapshot.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        running = asyncio.create_task(migrate(migrated))
        await eventually(waits_or_ended, "the build")
        await execute(migrated, "SET lock_timeout = '20s'; UPDATE images SET filename = 'new.png'")
        assert not running.done()
    await running
    await assert_indexed(migrated)


async def test_role_that_cannot_build_the_index_still_migrates(migrated):
    role = f"test_{uuid4().hex}"
    await execute(
        migrated, f"DROP INDEX image_trigrams; CREATE ROLE {role} IN ROLE pg_read_all_data, pg_write_all_data"
    )
    try:
        await migrate(f"{migrated}{'&' if '?' in migrated else '?'}role={role}")
    finally:
        await execute(migrated, f"DROP ROLE {role}")
    assert not await value(migrated, IS_INDEXED)
    async with opened(migrated) as store:
        assert not await store.ports["health"].has_search_index()


def test_doctor_names_a_missing_index_until_sqlite_is_migrated(tmp_path):
    data = DataFolder(tmp_path / "data")
    data.add(b"one")
    url = f"sqlite:///{data.path}/images.db"
    query(data.path, "UPDATE images SET filename = 'zebra.png'")
    query(data.path, "DROP TABLE image_trigrams")
    before = asyncio.run(doctor(url))
    upgrade(url)
    assert query(data.path, "SELECT count(*) FROM image_trigrams('ZEB')") == [(1,)]
    assert asyncio.run(doctor(url)).level is Grade.OK
    assert (before.level, "no search index" in before.detail) == (Grade.WARNING, True)


async def test_whole_dump_restores_with_its_index_into_an_empty_database(server, migrated, tmp_path):
    """scripts/restore relies on this."""
    async with postgres_database(server) as target:
        for program, *arguments in (
            ("pg_dump", "--format=custom", "--file=dump", migrated),
            ("pg_restore", "--single-transaction", f"--dbname={target}", "dump"),
        ):
            await asyncio.to_thread(subprocess.run, [service_program(program), *arguments], cwd=tmp_path, check=True)
        await use_own_schema(target)
        await assert_indexed(target)

"""Nobody migrates a database of 1.x by accident, and no program uses one of a later major version."""

import asyncio
import fcntl
import shutil
from uuid import uuid4

import asyncpg
import pytest

from common.adapters.sql.connections.postgres_connections import APPLICATION_NAME
from common.adapters.sql.schema import migration_sessions
from common.errors import LaterMajorVersion, NotMigrated
from tests.support.released import LAST_RELEASE_OF_1
from tests.support.released.archives import unpack
from tests.support.released.record import RECORDS
from tests.support.rows.data_folders import DataFolder, files_in, query
from tests.support.running.commands import run_command
from tests.support.servers.databases import execute, opened, postgres_database, transaction
from tests.support.servers.old_databases import LAST_OF_1, add_images, upgrade_to
from tests.support.servers.pgbouncer import through_pgbouncer
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow

LAST_OF_2_0 = "0063"
REAL_SETTLE_SECONDS = migration_sessions._SETTLE_SECONDS


@pytest.fixture(autouse=True)
def short_wait(monkeypatch):
    monkeypatch.setattr(migration_sessions, "_SETTLE_SECONDS", 0.5)


@pytest.fixture
async def url(postgres_url, postgres_template_at):
    """An empty database of 1.57.0."""
    async with postgres_database(postgres_url, await postgres_template_at(LAST_OF_1)) as database:
        yield database


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """A data folder of 1.57.0."""
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    unpack(RECORDS / LAST_RELEASE_OF_1 / "embedded.tar.xz", tmp_path)
    return tmp_path / "data"


async def migrate(url, *options):
    return await asyncio.to_thread(run_command, "migrate", *options, environment={"POSTGRES_URL": url})


async def revision_of(url):
    async with transaction(url) as session:
        return await session.fetchval("SELECT version_num FROM alembic_version")


def revision_in(folder):
    return query(folder, "SELECT version_num FROM alembic_version")[0][0]


def serve(folder, **variables):
    options = "--data", str(folder), "--url", "https://img.example.com", "--port", str(free_port())
    return run_command("serve", *options, environment=variables, cwd=folder.parent)


async def test_a_database_of_1_x_with_images_needs_major(url):
    await add_images(url, 3)

    refused = await migrate(url)
    tried = await migrate(url, "--major", "--dry-run")

    assert (refused.returncode, tried.returncode, await revision_of(url)) == (3, 0, LAST_OF_1)
    assert all(advice in refused.stderr for advice in ("migrate --major", "scripts/upgrade", "To go back"))
    for options in (["--major"], ["--major"], []):
        assert (await migrate(url, *options)).returncode == 0
    assert await revision_of(url) > LAST_OF_1


async def test_an_upgrade_that_was_cut_short_still_needs_major(url):
    await add_images(url, 3)
    await upgrade_to(url, "0060")

    assert ((await migrate(url)).returncode, await revision_of(url)) == (3, "0060")
    assert (await migrate(url, "--major")).returncode == 0


async def test_an_unused_database_of_1_x_is_migrated(url):
    assert (await migrate(url)).returncode == 0
    assert await revision_of(url) > LAST_OF_1


async def test_a_database_of_2_0_is_migrated_without_major_while_it_is_in_use(url):
    """`scripts/upgrade` stops the programs only if the dry run exits with 3."""
    await add_images(url, 3)
    await upgrade_to(url, LAST_OF_2_0)
    # Behind a pooler, a program's session has no name.
    serving = await asyncpg.connect(url)
    try:
        assert [(await migrate(url, *options)).returncode for options in (["--dry-run"], [])] == [0, 0]
    finally:
        await serving.close()


@pytest.mark.parametrize("name", ["", "shop-images"])
async def test_a_connection_of_1_x_stops_the_migration_and_one_of_today_does_not(url, name):
    earlier = await asyncpg.connect(url, server_settings={"application_name": name})
    process = await earlier.fetchval("SELECT pg_backend_pid()")

    assert (await migrate(url)).returncode == 3
    refused = await migrate(url, "--major")
    await earlier.close()

    assert (refused.returncode, await revision_of(url)) == (1, LAST_OF_1)
    assert f"process {process}" in refused.stderr
    async with opened(url) as waiting:
        with pytest.raises(NotMigrated):
            await waiting.ports["images"].check()
        assert (await migrate(url, "--major")).returncode == 0


async def test_only_sessions_that_may_write_count_whatever_their_role(url):
    role = f"reader_{uuid4().hex}"
    await execute(url, f"CREATE ROLE {role} LOGIN PASSWORD 'secret'; GRANT SELECT ON images TO {role}")
    other = await asyncpg.connect(url, user=role, password="secret")
    try:
        await other.execute("SELECT 1")
        assert (await migrate(url, "--major", "--dry-run")).returncode == 0
        await execute(url, f"GRANT INSERT ON images TO {role}")
        assert role in (await migrate(url, "--major", "--dry-run")).stderr
    finally:
        await other.close()
        await execute(url, f"DROP OWNED BY {role}; DROP ROLE {role}")


async def leave_sessions_with_todays_name(pooled, count):
    """As the first statements of `migrate` do."""
    settings = {"application_name": APPLICATION_NAME}
    clients = [await asyncpg.connect(pooled, server_settings=settings) for _ in range(count)]
    for client in clients:
        await client.execute("BEGIN")
    for client in clients:
        await client.execute("ROLLBACK")
        await client.close()


@pytest.mark.parametrize("named_sessions", [0, 2])
async def test_a_program_of_1_x_is_noticed_behind_pgbouncer(url, tmp_path, monkeypatch, named_sessions):
    with through_pgbouncer(url, tmp_path) as pooled, monkeypatch.context() as patch:
        # The pooler may have to open another session meanwhile, which can take longer than the short wait.
        patch.setattr(migration_sessions, "_SETTLE_SECONDS", REAL_SETTLE_SECONDS)
        earlier = await asyncpg.connect(pooled, statement_cache_size=0)
        await leave_sessions_with_todays_name(pooled, named_sessions)
        migrating = asyncio.create_task(migrate(pooled, "--major"))
        while not (await asyncio.wait([migrating], timeout=0.1))[0]:
            await earlier.execute("SELECT 1")
        await earlier.close()
    assert (migrating.result().returncode, "RECONNECT" in migrating.result().stderr) == (1, True)

    with through_pgbouncer(url, tmp_path) as pooled:
        await leave_sessions_with_todays_name(pooled, named_sessions)
        assert (await migrate(pooled, "--major")).returncode == 0


def test_migrate_leaves_a_folder_of_1_x_until_its_server_has_stopped_and_it_gets_major(folder):
    environment = {"MODE": "embedded", "DATA_DIR": str(folder)}
    assert run_command("migrate", environment=environment).returncode == 3
    with (folder / "lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "is in use" in run_command("migrate", "--major", environment=environment).stderr
    assert revision_in(folder) == LAST_OF_1

    assert run_command("migrate", "--major", environment=environment).returncode == 0
    assert revision_in(folder) > LAST_OF_1
    assert (folder / f"images-{LAST_OF_1}.db").exists()


def test_serve_migrates_nothing_if_it_cannot_start(folder, monkeypatch):
    monkeypatch.setattr("worker.app.RenderPool.is_sandboxed", property(lambda _: False, lambda *_: None), raising=False)

    ended = serve(folder, REQUIRE_SANDBOX="true")

    assert (ended.returncode, "REQUIRE_SANDBOX" in ended.stderr, revision_in(folder)) == (2, True, LAST_OF_1)
    assert not list(folder.glob("images-*.db"))


def test_serve_migrates_nothing_with_room_only_for_the_copy(folder, monkeypatch):
    usage = shutil.disk_usage(folder)._replace(free=2 * (folder / "images.db").stat().st_size)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)

    ended = serve(folder)

    assert (ended.returncode, "Make room" in ended.stderr, revision_in(folder)) == (1, True, LAST_OF_1)


@pytest.mark.parametrize(
    ("program", "variables", "wrong"),
    [
        ("gateway", {"PUBLIC_URL": "https://img.example.com"}, "LINK_KEYS"),
        ("worker", {"MAX_PIXELS": "many"}, "MAX_PIXELS"),
    ],
)
def test_check_finds_wrong_settings_without_a_database(program, variables, wrong):
    unavailable = {"POSTGRES_URL": f"postgresql://a:b@127.0.0.1:{free_port()}/c"}

    assert run_command(program, "--check", environment=unavailable).returncode == 0
    refused = run_command(program, "--check", environment=unavailable | variables)
    assert (refused.returncode, wrong in refused.stderr) == (2, True)


def test_a_backup_of_a_folder_of_1_x_has_its_database_and_all_pictures(folder, tmp_path):
    for _ in range(2):
        ended = run_command("backup", str(tmp_path / "copy"), "--data", str(folder), cwd=tmp_path)
        assert ended.returncode == 0, ended.stderr

    assert revision_in(tmp_path / "copy") == revision_in(folder) == LAST_OF_1
    assert query(tmp_path / "copy", "SELECT * FROM images") == query(folder, "SELECT * FROM images")
    assert files_in(tmp_path / "copy/blobs/raw-images") == files_in(folder / "blobs/raw-images")
    results = query(folder, "SELECT result_key FROM images WHERE result_key NOT LIKE '%/0' AND NOT deleted")
    assert set(files_in(tmp_path / "copy/blobs/processed-images")) == {key for (key,) in results} != set()


async def test_a_later_major_version_is_refused(url):
    await execute(url, "UPDATE alembic_version SET version_num = '3000'")

    async with opened(url) as stores:
        with pytest.raises(LaterMajorVersion):
            await stores.ports["images"].check()
    assert "later major version" in (await migrate(url, "--major")).stderr


def test_a_folder_of_a_later_major_version_is_refused(tmp_path, monkeypatch):
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    data = DataFolder(tmp_path / "data").path
    query(data, "UPDATE alembic_version SET version_num = '3000'")

    for words in (["backup", str(tmp_path / "copy")], ["sweep"], ["keys", "list"]):
        assert "later major version" in run_command(*words, "--data", str(data), cwd=tmp_path).stderr, words
    assert "later major version" in serve(data).stderr

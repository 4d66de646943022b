"""What `doctor` says of a session that keeps PostgreSQL from removing old row versions."""

from types import SimpleNamespace
from urllib.parse import urlsplit
from uuid import uuid4

import pytest

from cli.server.doctor.advice import ADVICE
from cli.server.doctor.examine import examine
from cli.server.doctor.finding import Grade
from tests.support.polling import eventually
from tests.support.servers.databases import execute, opened, transaction


@pytest.fixture
async def restricted(database):
    role = f"test_{uuid4().hex}"
    parts = urlsplit(database)
    await execute(
        database, f"CREATE ROLE {role} LOGIN PASSWORD 'secret'; GRANT SELECT ON alembic_version, events TO {role}"
    )
    async with opened(parts._replace(netloc=f"{role}:secret@{parts.netloc.rpartition('@')[2]}").geturl()) as store:
        yield SimpleNamespace(**store.ports, queue=SimpleNamespace(advice=""))
    await execute(database, f"DROP OWNED BY {role}; DROP ROLE {role}")


@pytest.mark.parametrize(
    "holding", ["SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1", "SELECT txid_current()"]
)
async def test_a_restricted_role_names_another_roles_old_snapshot(database, restricted, holding, monkeypatch):
    async def naming_it():
        found = await examine(restricted, 30, without={*ADVICE, "queue"} - {"database"})
        return [each for each in found if f"session {session.get_server_pid()} (pg_dump, " in each.detail]

    async with transaction(database) as session:
        await session.execute(f"SET application_name = pg_dump; {holding}")
        assert not await naming_it()

        monkeypatch.setattr("cli.server.doctor.examine_services.OLD_SNAPSHOT_TRANSACTIONS", 1)
        await execute(database, "SELECT txid_current()")

        # Another test's transaction may be older for a moment.
        [found] = await eventually(naming_it, "the warning")
        assert found.level is Grade.WARNING
        assert f"pg_terminate_backend({session.get_server_pid()})" in found.advice

        await session.execute("ROLLBACK")
        assert not await naming_it()


async def test_a_write_that_has_held_events_back_for_a_minute_is_named(database, restricted):
    async def naming_it():
        found = await examine(restricted, 30, without={*ADVICE, "queue"} - {"database"})
        return [each for each in found if f"session {writer.get_server_pid()} (" in each.detail]

    async with transaction(database) as backup, transaction(database) as writer, opened(database) as store:
        await backup.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        await execute(database, "SELECT txid_current()")
        await writer.execute("SELECT txid_current()")
        await store.add_invalidation("alice", None, ["key"])
        assert not await naming_it()

        await execute(database, "UPDATE events SET created_at = now() - interval '61 s'")

        [found] = await eventually(naming_it, "the warning")
        assert (found.level, "held events back" in found.detail) == (Grade.WARNING, True)

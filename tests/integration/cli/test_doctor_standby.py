"""What `doctor` says of a synchronous standby, through a role that can't see the replication's state."""

from types import SimpleNamespace

import pytest

from cli.server.doctor.advice import ADVICE
from cli.server.doctor.examine import examine
from cli.server.doctor.finding import Grade
from tests.support.polling import eventually
from tests.support.servers.databases import opened
from tests.support.servers.replicas import replicated_database

pytestmark = pytest.mark.slow


@pytest.fixture
def primary():
    with replicated_database() as (server, _):
        server.ask("CREATE ROLE app LOGIN; GRANT SELECT, INSERT, DELETE ON alembic_version, chores, events TO app")
        yield server


async def test_doctor_tells_a_working_standby_from_a_missing_one(primary, monkeypatch):
    async def finding_with(standby, words):
        async def matching():
            return [
                each
                for each in await examine(ports, 30, without={*ADVICE, "queue"} - {"database"})
                if words in each.detail
            ]

        primary.ask(f"ALTER SYSTEM SET synchronous_standby_names = '{standby}'")
        primary.ask("SELECT pg_reload_conf()")
        return (await eventually(matching, words))[0]

    monkeypatch.setattr("cli.server.doctor.examine_services.STANDBY_SECONDS", 1)
    async with opened(primary.url.replace("test@", "app@")) as store:
        ports = SimpleNamespace(**store.ports, queue=SimpleNamespace(advice=""))

        assert "standby" not in (await finding_with("", "responds")).detail
        missing = await finding_with("gone", "commits hang")
        assert (missing.level, "(gone)" in missing.detail, "Start the standby" in missing.advice) == (
            Grade.FAILED,
            True,
            True,
        )
        assert (await finding_with("*", "(*), which confirms them")).level is Grade.OK

    assert primary.ask("SELECT count(*) FROM chores WHERE name LIKE 'probe%'") == "0"

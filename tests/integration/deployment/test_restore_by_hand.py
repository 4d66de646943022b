"""The manual's commands for restoring PostgreSQL, pasted into a shell by an administrator who isn't a superuser."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from common.adapters.sql.schema.migrate import upgrade
from tests.support.deployment.docker_engine import ROOT
from tests.support.servers.programs import service_program
from tests.support.servers.replicas import own_server

pytestmark = pytest.mark.slow

ACCOUNTS = (ROOT / "accounts/postgres.sql").read_text()
[RESTORE] = [
    block
    for block in re.findall(r"```sh(.*?)```", (ROOT / "docs/operations/backup.md").read_text(), re.DOTALL)
    if "pg_restore" in block
]


@pytest.fixture
def shell(tmp_path):
    """Runs commands beside a dump, whose table `notes` has one row.

    The database has got a second since.
    """

    def run(commands, succeeds=True):
        ended = subprocess.run(["sh", "-c", commands], cwd=tmp_path, env=environment, capture_output=True, text=True)
        assert (ended.returncode == 0) == succeeds, ended.stderr
        return ended.stdout.strip()

    with own_server() as server:
        environment = {"PGHOST": "127.0.0.1", "PGPORT": str(server.port), "PGUSER": "admin", "PGDATABASE": "postgres"}
        environment["PATH"] = f"{Path(service_program('pg_restore')).parent}:{os.environ['PATH']}"
        server.ask("CREATE ROLE admin LOGIN CREATEDB CREATEROLE")
        (tmp_path / "postgres.sql").write_text(ACCOUNTS)
        run("psql -v ON_ERROR_STOP=1 -f postgres.sql")
        upgrade(f"postgresql://image_processor@127.0.0.1:{server.port}/image_processor")
        run(query("image_processor", "CREATE TABLE notes AS SELECT 1 AS number"))
        run("pg_dump --format=custom --file=image_processor.dump image_processor")
        run(query("image_processor", "INSERT INTO notes VALUES (2)"))
        yield run


def query(role, statement):
    return f"psql -XAt -U {role} -d image_processor -c '{statement}'"


def test_dump_from_before_a_change_of_accounts_restores(shell, tmp_path):
    present = "image_processor_app_2"
    (tmp_path / "postgres.sql").write_text(ACCOUNTS.replace("image_processor_app", present))
    shell("psql -f postgres.sql")
    shell(query("test", "DROP OWNED BY image_processor_app; DROP ROLE image_processor_app"))

    shell(RESTORE)

    assert shell(query(present, "SELECT count(*) FROM notes")) == "1"
    shell(query("image_processor", "ALTER TABLE images ADD later int; CREATE TABLE later ()"))
    shell(query(present, "DELETE FROM images; DELETE FROM later"))
    shell(query(present, "DELETE FROM alembic_version"), succeeds=False)


def test_failed_restore_leaves_the_database_and_can_be_repeated(shell, tmp_path):
    dump = tmp_path / "image_processor.dump"
    count = query("image_processor_app", "SELECT count(*) FROM notes")
    whole = dump.read_bytes()
    for damaged in (whole[:-40], whole[:40]):
        dump.write_bytes(damaged)
        shell(RESTORE, succeeds=False)
        assert shell(count) == "2"

    dump.write_bytes(whole)
    shell(RESTORE)
    assert shell(count) == "1"

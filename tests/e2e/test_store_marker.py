"""Two databases on one object store: the second neither starts empty, nor loses its pictures to the first."""

import asyncio
import io
import json
import shutil
from contextlib import AsyncExitStack, ExitStack, closing

import httpx
import pytest

from common.adapters.sql.schema.migrate import upgrade
from tests.e2e.conftest import migrate, own_services
from tests.support.polling import wait_until
from tests.support.released.archives import restored, unpack
from tests.support.released.record import ENVIRONMENT, PHOTO, RECORDS, object_store
from tests.support.repeats import repeats
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedProcess, ForkedServer, ForkedStack
from tests.support.servers.databases import execute, postgres_database
from tests.support.servers.sockets import free_port

BEFORE_MARKERS = RECORDS / "8840eb10"


@pytest.fixture
def cleanup():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def services(settings, cleanup):
    return cleanup.enter_context(own_services(settings))


@pytest.fixture
def bucket(services):
    """The settings of a server that keeps its pictures in the store of `services`."""
    return {"STORAGE_TYPE": "s3", "S3_PREFIX": services["S3_PREFIX"]}


@pytest.fixture
def stack_in(settings, cleanup, tmp_path):
    def make(name, environment):
        (tmp_path / name).mkdir(exist_ok=True)
        return cleanup.enter_context(closing(ForkedStack(tmp_path / name, environment, settings.issuer)))

    return make


@pytest.fixture
def server_in(cleanup, tmp_path):
    def make(name, environment):
        (tmp_path / name).mkdir(exist_ok=True)
        server = cleanup.enter_context(closing(ForkedServer(tmp_path / name, environment)))
        # Unlike the copies that `ForkedServer` makes, this database has an id of its own.
        upgrade(f"sqlite:///{server.folder}/data/images.db")
        return server

    return make


def command(installation, *words):
    data = ["--data", str(installation.folder / "data")] if installation.is_one_process else []
    return run_command(*words, *data, environment=installation.environment, cwd=installation.folder)


def marker_line(installation):
    lines = map(json.loads, command(installation, "doctor", "--json").stdout.splitlines())
    [line] = [each for each in lines if each["what"] == "marker"]
    return line


def sweep(installation):
    return command(installation, "sweep", "--grace", "0", "--however-many")


def upload(installation):
    user = installation.as_user()
    return installation.final(user, installation.upload(user, PHOTO).json()["id"])["id"]


def original(installation, image_id):
    return installation.http.get(f"/api/v1/images/{image_id}/original", headers=installation.as_user()).content


def assert_refuses_to_start(installation, *arguments):
    ports = {"GATEWAY_PORT": str(free_port()), "WORKER_PORT": "0"}
    program = ForkedProcess(list(arguments), installation.environment | ports, installation.folder / arguments[0])
    try:
        assert program.wait(20) != 0
    finally:
        program.kill()
    said = program.log.read_text()
    assert ("S3_PREFIX" in said, "claim-bucket" in said, "Traceback" in said) == (True, True, False), said


@pytest.mark.parametrize("store", ["bucket", *repeats("folder")])
def test_a_second_stack_starts_only_after_it_has_claimed_the_store(
    store, services, settings, cleanup, stack_in, tmp_path
):
    shared = {"S3_PREFIX": services["S3_PREFIX"]}
    if store == "folder":
        shared = {"STORAGE_TYPE": "local", "STORAGE_PATH": str(tmp_path / "volume")}
    first = stack_in("first", services | shared)
    for _ in range(2):
        first.start_worker()
    first.start_gateway()
    image_id = upload(first)
    assert first.stop() == [0, 0, 0]
    second = stack_in("second", cleanup.enter_context(own_services(settings)) | shared)

    assert_refuses_to_start(second, "gateway")
    assert_refuses_to_start(second, "worker")
    assert marker_line(second)["level"] == "failed"
    assert (sweep(second).returncode, sweep(first).returncode) == (1, 0)

    assert "--force" in command(second, "claim-bucket").stderr
    assert marker_line(first)["level"] == "ok"
    assert "Removed 1 marker" in command(second, "claim-bucket", "--force").stdout
    second.start_gateway()
    assert marker_line(second)["level"] == "ok"

    # The first has images, so it serves. From then on, neither sweeps.
    first.start_gateway()
    assert (sweep(second).returncode, sweep(first).returncode) == (1, 1)
    assert "another database" in marker_line(first)["detail"]
    assert original(first, image_id) == PHOTO


def test_a_gateway_that_waited_for_its_migration_refuses_requests(services, settings, cleanup, stack_in):
    stack_in("first", services).start_gateway()
    second = stack_in(
        "second",
        cleanup.enter_context(own_services(settings, is_migrated=False)) | {"S3_PREFIX": services["S3_PREFIX"]},
    )
    second.start_gateway()
    migrate(second.environment)

    refused = second.upload(second.as_user(), PHOTO)
    assert (refused.status_code, second.http.get("/health/ready").status_code) == (503, 503)
    wait_until(lambda: "claim-bucket" in second.log(), "the advice in the log", 10)

    command(second, "claim-bucket")
    assert second.upload(second.as_user(), PHOTO).status_code == 202


def test_a_second_server_is_refused_and_a_backup_is_not(bucket, server_in, tmp_path):
    first = server_in("first", bucket)
    first.start()
    image_id = upload(first)
    second = server_in("second", bucket)

    assert_refuses_to_start(second, *second.command(), "--data", "data")

    (tmp_path / "copy").mkdir()
    assert command(first, "backup", str(tmp_path / "copy/data")).returncode == 0
    copy = server_in("copy", bucket)
    copy.start()
    assert copy.http.get(f"/api/v1/images/{image_id}/original", headers=first.as_user()).content == PHOTO
    assert (sweep(copy).returncode, sweep(first).returncode) == (1, 0)
    assert "is a clone" in marker_line(copy)["detail"]

    assert command(copy, "claim-bucket").returncode == 0
    assert (sweep(copy).returncode, sweep(first).returncode) == (0, 1)
    wait_until(lambda: "another database has claimed" in first.log(), "the warning", 30)
    assert first.http.delete(f"/api/v1/images/{image_id}", headers=first.as_user("admin-user")).status_code == 200
    assert copy.http.get(f"/api/v1/images/{image_id}/original", headers=first.as_user()).content == PHOTO


@pytest.fixture
def stopped_server(bucket, server_in):
    server = server_in("server", bucket)
    server.start()
    image_id = upload(server)
    server.stop()
    return server, image_id


def test_a_folder_that_was_copied_by_hand_deletes_nothing_until_it_claims(stopped_server, bucket, server_in, tmp_path):
    production, image_id = stopped_server
    shutil.copytree(production.folder / "data", tmp_path / "staging/data")
    staging = server_in("staging", bucket)
    staging.start()
    production.start()

    deleted = staging.http.delete(f"/api/v1/images/{image_id}", headers=staging.as_user("admin-user"))

    assert (deleted.status_code, original(production, image_id) == PHOTO) == (200, True)
    assert (sweep(staging).returncode, sweep(production).returncode) == (1, 0)
    assert "is a clone" in marker_line(staging)["detail"]
    assert command(staging, "claim-bucket", "--force").returncode == 0
    assert (sweep(staging).returncode, sweep(production).returncode) == (0, 1)


def test_a_renamed_folder_needs_no_claim(stopped_server, bucket, server_in, tmp_path):
    stopped_server[0].folder.rename(tmp_path / "renamed")
    renamed = server_in("renamed", bucket)

    renamed.start()

    assert marker_line(renamed)["level"] == "ok"


@pytest.fixture
def copy_database(settings):
    with asyncio.Runner() as runner:
        copies = AsyncExitStack()
        server = settings.postgres_url.get_secret_value()
        yield lambda url: runner.run(copies.enter_async_context(postgres_database(server, copy_of=url)))
        runner.run(copies.aclose())


def test_staging_says_that_its_erasure_waits_for_a_claim(services, copy_database, stack_in):
    production = stack_in("production", services)
    production.start()
    image_id = upload(production)
    account = production.final(production.as_user(), image_id)["owner"]
    production.stop()
    staging = stack_in("staging", services | {"POSTGRES_URL": copy_database(services["POSTGRES_URL"])})
    staging.worker_port = free_port()
    staging.start()
    admin = staging.as_user("admin-user")

    erased = command(staging, "accounts", "erase", account, "--yes", "--url", staging.url, "--user", "admin-user")

    assert (erased.returncode, "claim-bucket" in erased.stderr) == (1, True), erased.stderr
    assert "is a clone" in marker_line(staging)["detail"]
    assert sweep(staging).returncode == 1
    wait_until(lambda: "worker started" in staging.log(), "the worker", 30)
    metrics = f"http://127.0.0.1:{staging.worker_port}/metrics"
    wait_until(lambda: "image_processor_store_unclaimed 1.0" in httpx.get(metrics).text, "the metric", 20)
    production.start_gateway()
    assert original(production, image_id) == PHOTO
    assert marker_line(production)["level"] == "ok"

    assert command(staging, "claim-bucket").returncode == 0
    assert marker_line(staging)["level"] == "ok"
    assert "waits_for_claim" not in staging.http.get(f"/api/v1/accounts/{account}", headers=admin).json()
    assert "another database has claimed" in marker_line(production)["detail"]
    wait_until(lambda: "another database has claimed" in production.log(), "production's warning", 30)


@pytest.mark.parametrize(("response", "exit_code", "level"), [("n", 1, "ok"), ("y", 0, "warning")])
def test_a_claim_in_a_terminal_asks_first(response, exit_code, level, services, copy_database, stack_in, monkeypatch):
    production = stack_in("production", services)
    assert command(production, "claim-bucket").returncode == 0
    staging = stack_in("staging", services | {"POSTGRES_URL": copy_database(services["POSTGRES_URL"])})
    terminal = io.StringIO(f"{response}\n")
    monkeypatch.setattr(terminal, "isatty", lambda: True)
    monkeypatch.setattr("sys.stdin", terminal)

    ended = command(staging, "claim-bucket")

    assert (ended.returncode, "Claim the store?" in ended.stdout) == (exit_code, True)
    assert marker_line(production)["level"] == level


@pytest.mark.parametrize("is_by_hand", [False, True])
def test_a_transferred_backup_is_a_copy(is_by_hand, services, bucket, server_in, stack_in, tmp_path):
    server = server_in("server", bucket)
    server.start()
    image_id = upload(server)
    if is_by_hand:
        server.stop()
        shutil.copytree(server.folder / "data", tmp_path / "backup")
        server.start()
    else:
        assert command(server, "backup", str(tmp_path / "backup")).returncode == 0
    stack = stack_in("stack", services | {"LINK_KEYS": (server.folder / "data/link.key").read_text().strip()})

    transferred = command(stack, "transfer", "--data", str(tmp_path / "backup"))
    stack.start_gateway()
    deleted = stack.http.delete(f"/api/v1/images/{image_id}", headers=stack.as_user("admin-user"))

    assert (deleted.status_code, original(server, image_id) == PHOTO) == (200, True)
    assert "claim-bucket" in transferred.stdout


@pytest.mark.parametrize("has_claimed", [False, True])
def test_transfer_hands_the_bucket_over(has_claimed, services, bucket, server_in, stack_in):
    server = server_in("server", bucket)
    server.start()
    upload(server)
    if has_claimed:
        assert command(server, "claim-bucket").returncode == 0
    assert marker_line(server)["level"] == "ok"
    server.stop()
    stack = stack_in("stack", services | {"LINK_KEYS": (server.folder / "data/link.key").read_text().strip()})

    assert command(stack, "transfer", "--data", str(server.folder / "data")).returncode == 0

    stack.start_gateway()
    assert marker_line(stack)["level"] == "ok"
    assert sweep(stack).returncode == 0


def test_an_upgrade_marks_its_used_bucket(settings, cleanup, stack_in, tmp_path):
    unpack(BEFORE_MARKERS / "distributed.tar.xz", tmp_path)
    stack = stack_in("stack", ENVIRONMENT | restored(tmp_path, settings, cleanup))

    stack.start_gateway()

    assert marker_line(stack)["detail"] == "the store belongs to this database"
    assert "0 not of this service" in sweep(stack).stdout


def test_a_backup_without_a_marker_is_restored_over_a_started_stack(services, settings, stack_in, tmp_path):
    seen = unpack(BEFORE_MARKERS / "distributed.tar.xz", tmp_path)
    stack = stack_in("stack", ENVIRONMENT | services)
    stack.start_gateway()
    stack.stop()
    asyncio.run(execute(services["POSTGRES_URL"], "DROP SCHEMA public CASCADE; CREATE SCHEMA public"))
    asyncio.run(execute(services["POSTGRES_URL"], (tmp_path / "database.sql").read_text(encoding="utf-8")))
    for file in (path for path in (tmp_path / "objects").rglob("*") if path.is_file()):
        bucket, *key = file.relative_to(tmp_path / "objects").parts
        object_store(settings).fput_object(bucket, "/".join([services["S3_PREFIX"], *key]), str(file))
    migrate(services)

    stack.start_gateway()

    assert original(stack, seen["unfinished"]) == (tmp_path / "objects/raw-images" / seen["unfinished"]).read_bytes()
    assert "claim-bucket" in marker_line(stack)["advice"]
    assert sweep(stack).returncode == 1
    assert command(stack, "claim-bucket").returncode == 0
    assert sweep(stack).returncode == 0


def test_a_backup_without_a_marker_is_copied_over_its_upgraded_server(server_in, tmp_path):
    unpack(BEFORE_MARKERS / "embedded.tar.xz", tmp_path / "backup")
    for _ in range(2):
        for log in tmp_path.glob("server/data/images.db-*"):
            log.unlink()
        shutil.copytree(tmp_path / "backup/data", tmp_path / "server/data", dirs_exist_ok=True)
        server = server_in("server", {})
        server.start()
        assert marker_line(server)["level"] == "ok"
        server.stop()


def test_standalone_starts_after_its_database_was_deleted(tmp_path):
    for _ in range(2):
        for file in tmp_path.glob("data/images.db*"):
            file.unlink()
        upgrade(f"sqlite:///{tmp_path}/data/images.db")
        with closing(ForkedStack(tmp_path, {}, None)) as stack:
            stack.start()
            assert marker_line(stack)["level"] == "ok"
            stack.stop()

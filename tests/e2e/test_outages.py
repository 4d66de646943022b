"""Programs that start while a service is unavailable.

tests/chaos takes services from programs that run.
"""

import asyncio
from collections.abc import Iterator
from contextlib import ExitStack, closing
from datetime import timedelta
from pathlib import Path

import pytest

from common.adapters.sql.accounts.issuer_keys import SqlIssuerKeyStore
from common.config.settings import Settings
from tests.e2e.conftest import own_services
from tests.support.access.oidc_issuer import API, mint, running_issuer
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedProcess, ForkedStack
from tests.support.running.stack import Stack, free_port
from tests.support.servers.databases import opened

pytestmark = pytest.mark.slow


@pytest.fixture
def stack_without(request: pytest.FixtureRequest, settings: Settings, tmp_path: Path) -> Iterator[Stack]:
    """A gateway whose setting (the test's parameter) points at a closed port; no worker."""
    environment: dict[str, str] = request.getfixturevalue("migrated_environment")
    address = {
        "REDIS_URL": "redis://127.0.0.1:{}/0",
        "POSTGRES_URL": "postgresql://a:b@127.0.0.1:{}/c",
        "MINIO_ENDPOINT": "127.0.0.1:{}",
    }[request.param].format(free_port())
    # Only where no upload has to succeed: the timeout holds for the other services, too.
    short_timeout = {"SERVICE_TIMEOUT_SECONDS": "3"} if request.param in ("POSTGRES_URL", "MINIO_ENDPOINT") else {}
    stack = ForkedStack(tmp_path, environment | {request.param: address} | short_timeout, settings.issuer)
    try:
        stack.start_gateway()
        yield stack
    finally:
        stack.close()


def upload_and_read(stack: Stack) -> str:
    """Asserts that both work on a degraded gateway.

    Returns the image's id.
    """
    user = stack.as_user()

    accepted = stack.upload(user, photo_jpeg(64, 48))

    assert accepted.status_code == 202, accepted.text
    assert stack.http.get(accepted.json()["links"]["self"], headers=user).status_code == 200
    ready = stack.http.get("/health/ready")
    assert (ready.status_code, ready.json()["status"]) == (200, "degraded")
    return accepted.json()["id"]


@pytest.mark.parametrize("stack_without", ["REDIS_URL"], indirect=True)
def test_without_the_cache_uploads_and_reads_go_on(stack_without: Stack) -> None:
    upload_and_read(stack_without)


def test_a_worker_that_starts_without_the_broker_works_and_the_outage_shows(settings, tmp_path):
    missing = {"RABBITMQ_URL": f"amqp://127.0.0.1:{free_port()}", "WORKER_PROCESSES": "1"}
    port = free_port()
    with (
        own_services(settings) as services,
        closing(ForkedStack(tmp_path, services | missing, settings.issuer)) as stack,
    ):
        stack.workers.append(
            ForkedProcess(["worker"], stack.environment | {"WORKER_PORT": str(port)}, tmp_path / "worker.log")
        )
        stack.start_gateway()

        assert stack.final(stack.as_user(), upload_and_read(stack), 180)["status"] == "completed"

        assert stack.http.get(f"http://127.0.0.1:{port}/health/ready").json()["checks"]["consumer"] == "unavailable"
        assert (
            'image_processor_queue_depth{queue="normal"} NaN' in stack.http.get(f"http://127.0.0.1:{port}/metrics").text
        )
        assert "; the broker can't be used" in run_command("status", environment=stack.environment).stdout
        assert stack.stop() == [0, 0]


@pytest.mark.parametrize("stack_without", ["POSTGRES_URL", "MINIO_ENDPOINT"], indirect=True)
def test_without_database_or_object_store_it_is_503_and_says_when_to_come_again(stack_without: Stack) -> None:
    response = stack_without.upload(stack_without.as_user(), photo_jpeg(64, 48))

    assert (response.status_code, response.json()["type"]) == (503, "urn:image-processor:problem:unavailable")
    assert int(response.headers["Retry-After"]) > 0
    assert stack_without.http.get("/health/ready").status_code == 503


def test_a_gateway_that_starts_while_the_issuer_is_unavailable_accepts_tokens(migrated_environment, tmp_path):
    async def stored_keys():
        async with opened(migrated_environment["POSTGRES_URL"]) as database:
            return await SqlIssuerKeyStore(database).load(issuer.url.rstrip("/"), timedelta(hours=1))

    with ExitStack() as cleanup:
        with running_issuer() as issuer:
            environment = migrated_environment | {"OIDC_ISSUER": issuer.url, "OIDC_AUDIENCE": API}
            stack = cleanup.enter_context(closing(ForkedStack(tmp_path, environment, issuer.url)))
            stack.start_gateway()
            stack.http.get("/health/ready")
            wait_until(lambda: asyncio.run(stored_keys()), "the keys to be stored", 20)
            stack.kill()

        stack.start_gateway()

        token = mint({"iss": issuer.url, "sub": "alice", "aud": API, "scope": "openid"})
        assert stack.http.get("/api/v1/images", headers={"Authorization": f"Bearer {token}"}).status_code == 200


def test_programs_that_start_before_the_migration_wait_for_it(settings: Settings, tmp_path: Path) -> None:
    with (
        own_services(settings, is_migrated=False) as environment,
        closing(ForkedStack(tmp_path, environment, settings.issuer)) as stack,
    ):
        port = free_port()
        worker = ForkedProcess(["worker"], stack.environment | {"WORKER_PORT": str(port)}, tmp_path / "worker.log")
        stack.workers.append(worker)
        stack.start_gateway()
        wait_until(lambda: "waiting for the migration" in worker.log.read_text(), "the worker to wait", 60)
        assert "waiting for the migration" in stack.gateway.log.read_text()
        for url in (stack.url, f"http://127.0.0.1:{port}"):
            assert stack.http.get(f"{url}/health").status_code == 200
            ready = stack.http.get(f"{url}/health/ready")
            assert (ready.status_code, ready.json()["checks"]["database"]) == (503, "not migrated")
        early = stack.http.get("/api/v1/images")
        assert (early.status_code, "Retry-After" in early.headers) == (503, True)

        assert ForkedProcess(["migrate"], environment, tmp_path / "migrate.log").wait() == 0

        assert stack.http.get("/api/v1/images").status_code == 401
        wait_until(lambda: "worker started" in worker.log.read_text(), "the worker to start", 60)
        assert stack.stop() == [0, 0]
        assert "Traceback" not in stack.log()

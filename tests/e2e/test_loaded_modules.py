"""Each program loads only the libraries that its work needs.

Every other one would cost memory in each process.
"""

import sys
from contextlib import closing

import pytest

from tests.e2e.conftest import own_services
from tests.support.files.pictures import jpeg, photo
from tests.support.running.stack import OneServer, Stack

pytestmark = pytest.mark.slow

LISTING = (
    "import atexit, sys, cli; atexit.register(lambda: print('loaded:', *sys.modules, file=sys.stderr)); cli.start()"
)
PROGRAM = sys.executable, "-c", LISTING
BY_NONE = {
    "yaml",
    "opentelemetry.sdk.trace",
    "aiokafka",
    "botocore",
    "image_processor_client",
    "numpy",
    "PIL",
    "av",
    "rawpy",
}
BY_NONE |= {"ecdsa"}  # as SECURITY.md promises
BY_NONE |= {"rich", "opentelemetry.sdk.metrics", "pydantic.v1"}  # libraries import these if they can


def loaded_after_an_upload(stack):
    """Returns the modules of each process."""
    with closing(stack):
        stack.start()
        user = stack.as_user()
        logs = [process.log for process in stack.processes()]
        assert stack.final(user, stack.upload(user, jpeg(photo(64, 48))).json()["id"])["status"] == "completed"
        assert set(stack.stop()) == {0}
    modules = [set(log.read_text().rpartition("loaded:")[2].split()) for log in logs]
    assert all("common.wiring" in each for each in modules)
    return modules


def test_gateway_and_worker_load_only_what_they_use(settings, tmp_path):
    with own_services(settings) as environment:
        gateway, worker = loaded_after_an_upload(Stack(tmp_path, environment, settings.issuer, PROGRAM))

    assert gateway & (BY_NONE | {"alembic", "aiosqlite", "worker"}) == set()
    assert (
        worker & (BY_NONE | {"alembic", "aiosqlite", "fastapi", "httpx", "httpcore", "jose", "cryptography.hazmat"})
        == set()
    )
    assert worker & {"limits", "gateway"} == set()


def test_serve_loads_only_what_it_uses(tmp_path):
    (server,) = loaded_after_an_upload(OneServer(tmp_path, {}, PROGRAM))

    assert (
        server & (BY_NONE | {"aio_pika", "aiohttp", "minio", "redis", "httpx", "httpcore", "jose", "cryptography"})
        == set()
    )

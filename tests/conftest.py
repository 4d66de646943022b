"""Where the real services are, for tests that need them.

A missing service skips them, but fails `scripts/test --all`.

The addresses are the settings' own defaults, so the same environment variables point the tests elsewhere.
"""

import gc
import logging
import os
import socket
import sys
from collections.abc import Generator, Iterator
from functools import cache
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import hypothesis
import pytest
import structlog

from common.config.settings import Settings, load
from gateway.images.new_files import NEW_FILES

# A failed assertion there then shows its values. This must come before the package is imported.
pytest.register_assert_rewrite("tests.support")

from tests.support.access.stand_in_issuer import running_stand_in  # noqa: E402
from tests.support.servers.databases import TEMPLATES  # noqa: E402
from tests.support.servers.programs import missing  # noqa: E402
from tests.support.stories import has_test_for_every_change, is_for_every_change  # noqa: E402

# The same examples in every run, however busy the machine is.
hypothesis.settings.register_profile(
    "steady", derandomize=True, deadline=None, suppress_health_check=[hypothesis.HealthCheck.too_slow]
)
hypothesis.settings.load_profile("steady")

SHARED_STACKS = {"stack", "standalone_stack", "serve_stack", "services_stack"}


def pytest_configure() -> None:
    """Keeps tests, and the programs that they start, from this machine's AWS account and cloud metadata addresses."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    os.environ.update(dict.fromkeys(("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "BOTO_CONFIG"), os.devnull))


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Imports make many objects and little garbage, so the garbage collector rests meanwhile."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """A run without the slow tests, or without those of a release, doesn't import the modules that have no others."""
    if not collection_path.match("test_*.py"):
        return None
    match config.getoption("markexpr"):
        case "not slow":
            return b"\npytestmark = pytest.mark.slow\n" in collection_path.read_bytes() or None
        case "not release":
            return not has_test_for_every_change(collection_path) or None
    return None


def pytest_make_parametrize_id(val: object, argname: str) -> str | None:
    """Keeps binary data out of the names of tests.

    Every process must find the same names, and a gzip file holds the time.
    """
    return argname if isinstance(val, bytes) and not val.isascii() else None


def pytest_collection_finish() -> None:
    """Garbage collections pass over what the imports made.

    That takes a tenth off the time of the unit tests.
    """
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def templates_are_dropped() -> Iterator[None]:
    with TEMPLATES:
        yield


@pytest.fixture(scope="session", autouse=True)
def shared_routes() -> Iterator[None]:
    """All gateways in this process share their routes, which have no state and take a quarter of a second to build."""
    from gateway import app

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(app, "ROUTERS", tuple(map(cache, app.ROUTERS)))
        yield


@pytest.fixture(scope="session", autouse=True)
def shared_authorities():
    """Keeps httpx from reading all certificate authorities again and again.

    It would do so for each client and each `httpx.get`, which takes longer than most tests.
    """
    usual = cache(lambda trust_env, *_: httpx.create_ssl_context(trust_env=trust_env))

    def context(verify, cert, trust_env):
        if verify is True and not cert:
            return usual(trust_env, os.environ.get("SSL_CERT_FILE"), os.environ.get("SSL_CERT_DIR"))
        return httpx.create_ssl_context(verify, cert, trust_env)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("httpx._transports.default.create_ssl_context", context)
        yield


MODULES_THAT_CONFIGURE_LOGGING = (
    "cli.access.keys.command",
    "cli.installation",
    "cli.main",
    "cli.running",
    "cli.server.gateway",
    "cli.server.serve",
)


def configure_for_now(level: str, *_: object) -> None:
    """In place of `configure_logging`, which sets up Python's logging as well."""
    structlog.configure(
        wrapper_class=structlog.make_filtering_bound_logger(logging.getLevelNamesMapping()[level.upper()]),
        logger_factory=structlog.PrintLoggerFactory(file=sys.stderr),
    )


@pytest.fixture(autouse=True)
def logging_stays_as_it_is(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """A program sets up its logging for good.

    Where a test calls one in this process, that would be every later test's, too.
    """
    for module in MODULES_THAT_CONFIGURE_LOGGING:
        monkeypatch.setattr(f"{module}.configure_logging", configure_for_now)
    # By default, each traceback comes with all variables, which takes longer than most tests.
    structlog.configure(processors=[structlog.dev.ConsoleRenderer(exception_formatter=structlog.dev.plain_traceback)])
    yield
    structlog.reset_defaults()


@pytest.fixture(autouse=True)
def no_new_files() -> None:
    """The files of an earlier test would count against the bounds until its garbage is collected."""
    NEW_FILES.clear()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Marks the tests that the shorter runs leave out.

    CI leaves out those for a release. A plain `scripts/test` also leaves out what needs the real Keycloak, property
    tests, and all rows of a table but the first.

    Also gives tests that share programs to one process.
    """
    sampled = set()
    for item in items:
        fixtures = set(getattr(item, "fixturenames", ()))
        if not is_for_every_change(item.nodeid):
            item.add_marker(pytest.mark.release)
        is_for_release = item.get_closest_marker("release")
        if is_for_release or "keycloak_url" in fixtures or hypothesis.is_hypothesis_test(getattr(item, "obj", None)):
            item.add_marker(pytest.mark.slow)
        if not item.get_closest_marker("slow"):
            if (table := item.nodeid.partition("[")[0]) in sampled:
                item.add_marker(pytest.mark.slow)
            sampled.add(table)
        folder = item.path.parent.name
        shares_programs = folder in ("compose", "k8s") or (folder == "e2e" and fixtures & SHARED_STACKS)
        if not item.get_closest_marker("xdist_group"):
            item.add_marker(pytest.mark.xdist_group(folder if shares_programs else f"{folder}.{item.path.stem}"))


def responds(name: str, url: str, default_port: int) -> bool:
    """TEST_WITHOUT names the services that scripts/test has not started."""
    if name.lower().removesuffix("ql") in os.environ.get("TEST_WITHOUT", "").split():
        return False
    parts = urlsplit(url if "://" in url else f"//{url}")
    try:
        socket.create_connection((parts.hostname or "localhost", parts.port or default_port), timeout=10).close()
    except OSError:
        return False
    return True


def require_url(name: str, url: str, default_port: int) -> None:
    if not responds(name, url, default_port):
        missing(f"{name} is unavailable; start it with scripts/services up {name.lower().removesuffix('ql')}")


def require_services(settings: Settings) -> None:
    """All that the pipeline needs.

    Tokens come from `settings.issuer`.
    """
    for name, url, port in (
        ("PostgreSQL", settings.postgres_url.get_secret_value(), 5432),
        ("RabbitMQ", settings.rabbitmq_url.get_secret_value(), 5672),
        ("Redis", settings.redis_url.get_secret_value(), 6379),
        ("MinIO", settings.minio_endpoint, 9000),
    ):
        require_url(name, url, port)


@pytest.fixture(scope="session")
def settings(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Settings]:
    """Without Keycloak, they lead to an issuer that stands in for it."""
    usual = load()
    if os.environ.get("TEST_ALL") or responds("Keycloak", usual.keycloak_url, 8080):
        yield usual
        return
    with running_stand_in(usual, tmp_path_factory.mktemp("issuer")) as url:
        yield load(keycloak_url=url)


@pytest.fixture
def postgres_url(settings: Settings) -> str:
    url = settings.postgres_url.get_secret_value()
    require_url("PostgreSQL", url, 5432)
    return url


@pytest.fixture
def redis_url(settings: Settings) -> str:
    url = settings.redis_url.get_secret_value()
    require_url("Redis", url, 6379)
    return url


@pytest.fixture
def rabbitmq_url(settings: Settings) -> str:
    url = settings.rabbitmq_url.get_secret_value()
    require_url("RabbitMQ", url, 5672)
    return url


@pytest.fixture
def minio_endpoint(settings: Settings) -> str:
    require_url("MinIO", settings.minio_endpoint, 9000)
    return settings.minio_endpoint


@pytest.fixture(scope="session")
def keycloak_url() -> str:
    """Of the real one."""
    url = load().keycloak_url
    require_url("Keycloak", url, 8080)
    return url

"""Migrated databases of a test module's own."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from common.config.settings import Settings
from tests.conftest import require_url
from tests.support.servers.databases import migrated_template, postgres_database, sqlite_database
from tests.support.servers.old_databases import upgrade_to


@pytest.fixture(scope="session")
def postgres_template(settings: Settings) -> str:
    """The URL of one that is only copied, which is quicker than the migrations."""
    server = settings.postgres_url.get_secret_value()
    require_url("PostgreSQL", server, 5432)
    return migrated_template(server)


@pytest.fixture(scope="module")
async def database(settings: Settings, postgres_template: str) -> AsyncIterator[str]:
    """The URL of one on PostgreSQL."""
    async with postgres_database(settings.postgres_url.get_secret_value(), postgres_template) as url:
        yield url


@pytest.fixture
def sqlite_url(tmp_path: Path) -> str:
    return sqlite_database(tmp_path)


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.slow)])
async def empty_url(request, tmp_path, settings):
    """A database that was never migrated."""
    if request.param == "sqlite":
        yield f"sqlite:///{tmp_path / 'data' / 'images.db'}"
        return
    server = settings.postgres_url.get_secret_value()
    require_url("PostgreSQL", server, 5432)
    async with postgres_database(server) as database:
        yield database


@pytest.fixture(scope="session")
async def postgres_template_at(settings):
    """A function that returns the URL of a database at an earlier revision, which is only copied."""
    server = settings.postgres_url.get_secret_value()
    templates = {}

    async def template_at(revision):
        if revision not in templates:
            require_url("PostgreSQL", server, 5432)
            nearest = max((each for each in templates if each < revision), default=None)
            url = await made.enter_async_context(postgres_database(server, templates.get(nearest)))
            await upgrade_to(url, revision)
            templates[revision] = url
        return templates[revision]

    async with AsyncExitStack() as made:
        yield template_at


@pytest.fixture(scope="session")
def sqlite_bytes_at(tmp_path_factory):
    """A function that returns the content of a database at an earlier revision."""
    contents = {}

    async def bytes_at(revision):
        if revision not in contents:
            file = tmp_path_factory.mktemp("template") / "images.db"
            await upgrade_to(f"sqlite:///{file}", revision)
            contents[revision] = file.read_bytes()
        return contents[revision]

    return bytes_at


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.slow)])
async def database_at(request, tmp_path, settings, sqlite_bytes_at, postgres_template_at):
    """A function that returns the URL of an empty database at an earlier revision.

    It is a copy, so the revisions up to that one run only once.
    """

    async def on_sqlite(revision):
        (tmp_path / "images.db").write_bytes(await sqlite_bytes_at(revision))
        return f"sqlite:///{tmp_path / 'images.db'}"

    async def on_postgres(revision):
        server = settings.postgres_url.get_secret_value()
        return await made.enter_async_context(postgres_database(server, await postgres_template_at(revision)))

    async with AsyncExitStack() as made:
        yield on_sqlite if request.param == "sqlite" else on_postgres

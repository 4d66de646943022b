"""Migrated databases of a test module's own."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from common.config.settings import Settings
from tests.conftest import require_url
from tests.support.databases import migrated_template, postgres_database, sqlite_database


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

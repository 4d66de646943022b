import pytest

from tests.conftest import require_url


@pytest.fixture(scope="module")
def server(settings):
    """The URL of PostgreSQL, for fixtures that outlast a test."""
    server = settings.postgres_url.get_secret_value()
    require_url("PostgreSQL", server, 5432)
    return server

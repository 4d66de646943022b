import pytest

from tests.support.api.gateway import running


@pytest.fixture
async def world():
    """A gateway with the default settings."""
    async with running() as world:
        yield world

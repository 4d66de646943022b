"""The services that chaos tests break, once for the session; and a system on them, for each test."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.chaos.servers import Servers, running_servers
from tests.support.chaos.system import System, running_system
from tests.support.programs import missing


@pytest.fixture(scope="session")
def servers() -> Iterator[Servers]:
    with ExitStack() as stack:
        try:
            running = stack.enter_context(running_servers())
        except AssertionError as error:
            missing(str(error))
        yield running


@pytest.fixture
def system(tmp_path: Path, servers: Servers, keycloak_url: str) -> Iterator[System]:
    """One gateway and one worker; their names in the services are their own."""
    with running_system(tmp_path, servers) as system:
        yield system

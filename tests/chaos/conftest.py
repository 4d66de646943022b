"""The services that chaos tests break, and a system on them. The tests of a process share both."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

from tests.support.chaos.reuse import renew
from tests.support.chaos.servers import Servers, running_servers
from tests.support.chaos.system import System, running_system
from tests.support.servers.programs import missing


@contextmanager
def required_servers() -> Iterator[Servers]:
    with ExitStack() as stack:
        try:
            running = stack.enter_context(running_servers())
        except AssertionError as error:
            missing(str(error))
        yield running


@pytest.fixture(scope="session")
def servers() -> Iterator[Servers]:
    with required_servers() as running:
        yield running


@pytest.fixture
def own_servers() -> Iterator[Servers]:
    """For a test that runs another system, because a system takes the whole cache and object store."""
    with required_servers() as running:
        yield running


@pytest.fixture(scope="package")
def shared_system(tmp_path_factory: pytest.TempPathFactory, servers: Servers, keycloak_url: str) -> Iterator[System]:
    with running_system(tmp_path_factory.mktemp("system"), servers, gateways=0, workers=0) as system:
        system.forks = True
        yield system


@pytest.fixture
def system(shared_system: System) -> System:
    """One gateway and one worker, both ready, and no image."""
    renew(shared_system, with_worker=True)
    return shared_system


@pytest.fixture
def idle_system(shared_system: System) -> System:
    """A gateway and no worker yet."""
    renew(shared_system, with_worker=False)
    return shared_system

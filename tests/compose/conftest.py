"""One production stack for all modules, because it takes minutes to build and a minute to start."""

import pytest

from tests.support.deployment.docker_engine import ProductionStack, engine_is_running

# As an operator's, with a typing error and what is left of development.
ENV = "WORKERS=3\nMAX_ATTEMPTS=7\nRETENSION_DAY=3\nREDIS_URL=redis://localhost:1/0\nGATEWAY_HOST=127.0.0.1\n"


@pytest.fixture(scope="session")
def stack():
    if not engine_is_running():
        pytest.skip("no Docker engine with docker compose answers")
    stack = ProductionStack()
    stack.env_file.write_text(ENV)
    try:
        stack.up("--build")
        yield stack
    finally:
        stack.close()

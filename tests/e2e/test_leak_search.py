"""Whatever an owner does, a stranger never sees what the owner has hidden. See tests/support/leaks.

LEAK_SEEDS=300 runs that many seeds, and LEAK_FIRST_SEED=17 says where they begin.
LEAK_DATABASE=sqlite or postgres runs all of them on that database. LEAK_JUDGES=model or witness asks only that judge.
"""

import os
from contextlib import ExitStack, closing

import pytest

from tests.e2e.conftest import own_services
from tests.support.leaks.search import Judge, search
from tests.support.leaks.service import ForgetfulProcess, source_settings
from tests.support.running.forked import ForkedServer, ForkedStack

pytestmark = pytest.mark.slow

FIRST_SEED = int(os.environ.get("LEAK_FIRST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("LEAK_SEEDS", "30")))
DATABASES = os.environ.get("LEAK_DATABASE", "sqlite,postgres").split(",")
if not set(DATABASES) <= {"sqlite", "postgres"}:
    raise pytest.UsageError("LEAK_DATABASE must be sqlite or postgres")
JUDGES = [Judge(name) for name in os.environ.get("LEAK_JUDGES", "model,witness").split(",")]
# The seeds take turns with the databases. They are sorted by that, so each service starts only once.
RUNS = sorted((DATABASES[seed % len(DATABASES)], seed) for seed in SEEDS)


@pytest.fixture(scope="module")
def service(request, settings, tmp_path_factory):
    folder = tmp_path_factory.mktemp("leak-search")
    with ExitStack() as running:
        if request.param == "sqlite":
            stack = ForkedServer(folder, {})
        else:
            environment = running.enter_context(own_services(settings))
            stack = ForkedStack(folder, environment, settings.issuer)
        running.enter_context(closing(stack))
        stack.environment |= source_settings(stack)
        stack.process = ForgetfulProcess
        stack.start()
        yield stack


@pytest.mark.parametrize(("service", "seed"), RUNS, indirect=["service"], scope="module")
def test_a_stranger_sees_the_marker_only_where_nothing_hides_it(service, seed):
    search(service, seed, JUDGES)

"""A refactoring changes nothing that the API shows. See tests/support/same_answers.

SAME_AS=main compares this code with that commit. Without it, the code is compared with itself, which shows that the
operations still run, and that their responses don't depend on chance.

SAME_SEEDS=50 runs that many seeds, and SAME_FIRST_SEED=17 says where they begin.
SAME_DATABASE=sqlite or postgres runs all of them on that database.
"""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from itertools import zip_longest

import pytest
from anyio.from_thread import start_blocking_portal

from tests.support.same_answers.operations import play
from tests.support.same_answers.service import THIS_CODE, Service, code_of
from tests.support.servers.databases import migrated_template, postgres_database

pytestmark = pytest.mark.slow

COMMIT = os.environ.get("SAME_AS")
FIRST_SEED = int(os.environ.get("SAME_FIRST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("SAME_SEEDS", "10" if COMMIT else "2")))
DATABASES = os.environ.get("SAME_DATABASE", "sqlite,postgres").split(",")
if not set(DATABASES) <= {"sqlite", "postgres"}:
    raise pytest.UsageError("SAME_DATABASE must be sqlite or postgres")
# The seeds take turns with the databases. They are sorted by that, so each service starts only once.
RUNS = sorted((DATABASES[seed % len(DATABASES)], seed) for seed in SEEDS)


@contextmanager
def own_postgres(settings):
    url = settings.postgres_url.get_secret_value()
    database = postgres_database(url, copy_of=migrated_template(url))
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(database) as own_url:
        yield own_url


@pytest.fixture(scope="module")
def services(request, tmp_path_factory):
    other_code = code_of(COMMIT, tmp_path_factory.mktemp("code")) if COMMIT else THIS_CODE
    with ExitStack() as running, ThreadPoolExecutor() as threads:
        both = []
        for code in (THIS_CODE, other_code):
            url = None
            if request.param == "postgres":
                url = running.enter_context(own_postgres(request.getfixturevalue("settings")))
            both.append(running.enter_context(closing(Service(tmp_path_factory.mktemp("service"), code, SEEDS, url))))
        list(threads.map(Service.start, both))
        yield both


def first_difference(ours, theirs):
    """Returns the request whose responses differ, and both of them around the place. Returns None if none does."""
    for number, (our, their) in enumerate(zip_longest(ours, theirs, fillvalue="")):
        if our != their:
            operation = next(line for line in ours[number::-1] if line.startswith("#"))
            request = next(line for line in ours[number::-1] if not line.startswith(" "))
            place = next(at for at, (one, other) in enumerate(zip_longest(our, their)) if one != other)
            near = slice(max(place - 150, 0), place + 150)
            return f"line {number + 1}: {operation}\n{request}\nthis code: {our[near]}\nthe other: {their[near]}"
    return None


@pytest.mark.parametrize(("services", "seed"), RUNS, indirect=["services"], scope="module")
def test_both_versions_give_the_same_answers(services, seed, tmp_path):
    with ThreadPoolExecutor() as threads:
        ours, theirs = threads.map(play, services, [seed, seed])

    if difference := first_difference(ours, theirs):
        (tmp_path / "this.txt").write_text("\n".join(ours))
        (tmp_path / "other.txt").write_text("\n".join(theirs))
        pytest.fail(f"{difference}\nBoth transcripts are in {tmp_path}", pytrace=False)

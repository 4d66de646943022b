"""A refactoring changes nothing that the API shows. See tests/support/same_answers.

SAME_AS=main compares this code with that commit. Without it, the code is compared with itself, which shows that the
operations still run, and that their responses don't depend on chance.

SAME_SEEDS=50 runs that many seeds, and SAME_FIRST_SEED=17 says where they begin.
"""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from itertools import zip_longest

import pytest

from tests.support.same_answers.operations import play
from tests.support.same_answers.service import THIS_CODE, Service, code_of

pytestmark = pytest.mark.slow

COMMIT = os.environ.get("SAME_AS")
FIRST_SEED = int(os.environ.get("SAME_FIRST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("SAME_SEEDS", "10" if COMMIT else "2")))


@pytest.fixture(scope="module")
def services(tmp_path_factory):
    other_code = code_of(COMMIT, tmp_path_factory.mktemp("code")) if COMMIT else THIS_CODE
    with ExitStack() as running, ThreadPoolExecutor() as threads:
        both = [
            running.enter_context(closing(Service(tmp_path_factory.mktemp("service"), code, SEEDS)))
            for code in (THIS_CODE, other_code)
        ]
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


@pytest.mark.parametrize("seed", SEEDS)
def test_both_versions_give_the_same_answers(services, seed, tmp_path):
    with ThreadPoolExecutor() as threads:
        ours, theirs = threads.map(play, services, [seed, seed])

    if difference := first_difference(ours, theirs):
        (tmp_path / "this.txt").write_text("\n".join(ours))
        (tmp_path / "other.txt").write_text("\n".join(theirs))
        pytest.fail(f"{difference}\nBoth transcripts are in {tmp_path}", pytrace=False)

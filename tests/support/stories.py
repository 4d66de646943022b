"""The tests that every change runs. All others are marked `release`.

`python -P tests/support/stories.py` fails if a line of the lists selects no test.
"""

import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
WHOLE_FOLDERS = ("tests/unit/", "tests/contract/")
LISTS = ("tests/stories.txt", "tests/quick.txt")


def _read_lines():
    lines = [line for name in LISTS for line in (ROOT / name).read_text(encoding="utf-8").splitlines()]
    return {line for line in lines if line and not line.startswith("#")}


_LINES = _read_lines()
_FILES = {line.partition("::")[0] for line in _LINES}


def _lines_that_name(test_id):
    """A line names a file, a test, or one row of a test."""
    file = test_id.partition("::")[0]
    test = test_id.partition("[")[0]
    return _LINES & {file, test, test_id}


def is_for_every_change(test_id):
    return test_id.startswith(WHOLE_FOLDERS) or bool(_lines_that_name(test_id))


def has_test_for_every_change(path):
    file = path.relative_to(ROOT).as_posix()
    return file.startswith(WHOLE_FOLDERS) or file in _FILES


class _UsedLines:
    """A plugin of pytest that notes which lines have selected a test."""

    def __init__(self):
        self.lines = set()

    def pytest_collection_finish(self, session):
        for item in session.items:
            self.lines |= _lines_that_name(item.nodeid)


def check_lists():
    used = _UsedLines()
    files = sorted(file for file in _FILES if (ROOT / file).is_file())
    if pytest.main(["--collect-only", "-qqq", "-m", "not release", *files], plugins=[used]):
        sys.exit("The listed tests can't be collected.")
    if unused := _LINES - used.lines:
        sys.exit("\n".join([f"These lines of {' or '.join(LISTS)} select no test:", *sorted(unused)]))


if __name__ == "__main__":
    check_lists()

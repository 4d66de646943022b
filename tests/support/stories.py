"""The tests that every change runs. All others are marked `release`."""

from pathlib import Path

ROOT = Path(__file__).parents[2]
WHOLE_FOLDERS = ("tests/unit/", "tests/contract/")
LISTS = ("tests/stories.txt", "tests/quick.txt")


def _read_ids():
    lines = [line for name in LISTS for line in (ROOT / name).read_text(encoding="utf-8").splitlines()]
    return {line for line in lines if line and not line.startswith("#")}


# Each names a file, a test, or one row of a test.
_IDS = _read_ids()
_FILES = {each.partition("::")[0] for each in _IDS}


def is_for_every_change(test_id):
    file = test_id.partition("::")[0]
    test = test_id.partition("[")[0]
    return file.startswith(WHOLE_FOLDERS) or not _IDS.isdisjoint((file, test, test_id))


def has_test_for_every_change(path):
    file = path.relative_to(ROOT).as_posix()
    return file.startswith(WHOLE_FOLDERS) or file in _FILES

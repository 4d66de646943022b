"""Sums up pytest's JUnit reports: keeps each test's seconds in a file, and prints the slowest files and the totals.

python -m tests.support.summary DURATIONS REPORT…
"""

import os
import sys
from collections import Counter
from pathlib import Path
from xml.etree import ElementTree

SLOWEST = 30 if os.environ.get("TEST_ALL") else 5


def file_of(case):
    """`classname` is the module, and then the class, if there is one."""
    return "/".join(part for part in case.get("classname", "").split(".") if not part[:1].isupper()) + ".py"


def summary(reports):
    """Returns the lines for the file of durations, and those to print."""
    # pytest's own
    cases = [case for report in reports if report.stat().st_size for case in ElementTree.parse(report).iter("testcase")]  # noqa: S314
    rows = [(float(case.get("time", 0)), file_of(case), case.get("name")) for case in cases]
    by_file = Counter()
    for seconds, file, _ in rows:
        by_file[file] += seconds
    failed = sum(case.find("failure") is not None or case.find("error") is not None for case in cases)
    skipped = sum(case.find("skipped") is not None for case in cases)
    printed = [
        "The slowest files, in seconds:",
        *(f"{seconds:7.1f}  {file}" for file, seconds in by_file.most_common(SLOWEST)),
    ]
    printed.append(f"Total: {len(cases) - failed - skipped} passed, {failed} failed, {skipped} skipped")
    return [f"{seconds:.3f}\t{file}\t{name}" for seconds, file, name in sorted(rows, reverse=True)], printed


if __name__ == "__main__":
    kept, printed = summary([*map(Path, sys.argv[2:])])
    Path(sys.argv[1]).write_text("".join(f"{line}\n" for line in kept), encoding="utf-8")
    sys.stdout.writelines(f"{line}\n" for line in printed)

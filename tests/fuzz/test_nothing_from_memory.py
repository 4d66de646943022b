"""No result shows what was in memory before: another's picture, as a rule.

Files, whole, hostile and broken, are rendered twice: once all memory comes filled with one byte, once with another.
Where results differ, such bytes are in them. `FUZZ_FILES` and `FUZZ_SEED` say how many and which; a file that shows
something is kept in fuzz-failures, and belongs into tests/data/fuzz once it is mended.
"""

import os
import platform
import random
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.fuzz.seeding import KEPT, SEED
from tests.support.files.mutations import mutated
from tests.support.files.pictures import photo, png
from tests.support.files.seeds import hostile, seeds

FILES = int(os.environ.get("FUZZ_FILES", "1000"))
FILLS = (0x11, 0xEE)
ROOT = Path(__file__).parents[2]


def _rendered(folder: Path, fill: int) -> subprocess.Popen[str]:
    environment = os.environ | {"MALLOC_PERTURB_": str(fill), "PYTHONMALLOC": "malloc"}
    return subprocess.Popen(
        [sys.executable, "-m", "tests.support.imaging.outcomes", folder],
        cwd=ROOT,
        env=environment,
        stdout=subprocess.PIPE,
        text=True,
    )


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc fills memory when it is told to")
@pytest.mark.timeout(max(600, FILES // 5))
def test_results_do_not_depend_on_what_was_in_memory(tmp_path: Path) -> None:
    # given
    dice = random.Random(SEED)
    whole = [*seeds(), *hostile(), png(photo(1001, 701))]
    broken = (mutated(dice.choice(whole), dice, whole) for _ in range(FILES))
    for name, content in [(f"0.{place}", content) for place, content in enumerate(whole)] + [
        (f"{number}.0", content) for number, content in enumerate(broken, 1)
    ]:
        (tmp_path / name).write_bytes(content)

    # when
    runs = [_rendered(tmp_path, fill) for fill in FILLS]
    one, other = (run.communicate()[0].splitlines() for run in runs)

    # then
    assert [run.returncode for run in runs] == [0, 0]
    assert one[0] != other[0], "the memory was not filled"
    different = [(line, another) for line, another in zip(one[1:], other[1:], strict=True) if line != another]
    for line, _ in different:
        name = line.split()[0]
        KEPT.mkdir(exist_ok=True)
        shutil.copy(tmp_path / name, KEPT / f"memory-{SEED}-{name}")
    assert different == [], f"seed {SEED}; the files are in {KEPT}/"
    assert sum("refused" not in line for line in one) > FILES // 20

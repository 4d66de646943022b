"""The seed of a run of the fuzzer, and where it keeps what it finds."""

import os
from pathlib import Path

SEED = int(os.environ.get("FUZZ_SEED", "20261123"))
KEPT = Path("fuzz-failures")

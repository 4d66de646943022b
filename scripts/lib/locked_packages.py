"""Compares the environment it runs in with the lock files.

Every line must be pinned and hashed, and nothing may be installed but what they name.

    python locked_packages.py FILE... [--optional FILE...]

An optional file's packages aren't installed here, so only its lines are checked.
Prints a line for each problem, and exits with code 1. It works offline, and doesn't check for known vulnerabilities.
"""

import argparse
import re
import sys
import tomllib
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from importlib.metadata import distributions
from pathlib import Path

from packaging.markers import Marker
from packaging.utils import canonicalize_name

# A requirement as `uv pip compile` writes it, its continued lines joined.
ENTRY = re.compile(
    r"(?P<name>[\w.-]+)==(?P<version>[^\s;]+)(?:\s*;(?P<marker>.+?))?(?P<hashes>(?:\s+--hash=\S+)*)\s*", re.ASCII
)
HASH = re.compile(r"--hash=sha256:[0-9a-f]{64}")
# The project and its client, and what every environment is made with.
PROJECTS = [Path(__file__).parents[2] / folder / "pyproject.toml" for folder in (".", "client")]
UNLOCKED = {
    canonicalize_name(tomllib.loads(file.read_text(encoding="utf-8"))["project"]["name"]) for file in PROJECTS
} | {"pip"}


def problems(files: Iterable[Path], optional: Collection[Path]) -> list[str]:
    locked: dict[str, set[str]] = defaultdict(set)
    found = [problem for file in files for problem in _read(file, defaultdict(set) if file in optional else locked)]
    installed = {canonicalize_name(package.metadata["Name"]): package.version for package in distributions()}
    for name, version in sorted(installed.items()):
        if name not in UNLOCKED and version not in locked.get(name, ()):
            found.append(f"{name} {version} is installed, and no lock file names it; rm -r .venv, and make it anew")
    # Not every machine has these two.
    missing = locked.keys() - installed.keys() - {"pillow-simd", "kornia-rs"}
    return found + [f"{name} is locked, and not installed" for name in sorted(missing)]


def _read(file: Path, locked: dict[str, set[str]]) -> Iterator[str]:
    """Adds the packages that are locked for this platform, and returns the file's problems."""
    lines = [line for line in file.read_text(encoding="utf-8").splitlines() if not line.startswith("#")]
    for entry in "\n".join(lines).replace("\\\n", " ").splitlines():
        found = ENTRY.fullmatch(entry)
        if found is None:
            yield f"{file}: not pinned to one version: {entry[:80]}"
            continue
        hashes = found["hashes"].split()
        if not hashes or not all(HASH.fullmatch(given) for given in hashes):
            yield f"{file}: {found['name']} has no SHA-256 hashes"
        if found["marker"] is None or Marker(found["marker"]).evaluate():
            locked[canonicalize_name(found["name"])].add(found["version"])


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("files", nargs="+", type=Path)
    parser.add_argument("--optional", nargs="*", type=Path, default=[])
    sys.exit("\n".join(problems(**vars(parser.parse_args()))) or 0)

"""Checks the packages that scripts/release has built into dist/.

Prints a line for each problem, and exits with code 1.
"""

import json
import re
import subprocess
import sys
import tarfile
import tomllib
import zipfile
from collections.abc import Iterator
from email import message_from_bytes
from pathlib import Path

ROOT = Path(__file__).parents[2]
# Each folder of dist/, and the folder of the checkout that its packages are built from.
SOURCES = {"service": ROOT, "client": ROOT / "client", "npm": ROOT / "client/js"}
# The build writes these files, or moves them.
GENERATED = re.compile(r"PKG-INFO|pyproject\.toml\.orig|[^/]+\.dist-info/.+|[^/]+\.data/purelib/[^/]+\.pth")


def files_in(package: Path) -> dict[str, bytes]:
    """Returns each file's content by its path, without the folder that wraps a tar archive."""
    if package.suffix == ".whl":
        with zipfile.ZipFile(package) as wheel:
            return {name: wheel.read(name) for name in wheel.namelist() if not name.endswith("/")}
    with tarfile.open(package) as archive:
        return {
            member.name.partition("/")[2]: file.read() for member in archive if (file := archive.extractfile(member))
        }


def metadata_in(files: dict[str, bytes]) -> dict[str, object]:
    if "package.json" in files:
        return dict(json.loads(files["package.json"]))
    text = next(content for name, content in files.items() if name.endswith(("PKG-INFO", ".dist-info/METADATA")))
    return {field.lower(): value for field, value in message_from_bytes(text).items()}


def problems(files: dict[str, bytes], source: Path) -> Iterator[str]:
    version = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"]
    metadata = metadata_in(files)
    if metadata["version"] != version:
        yield f"its version is {metadata['version']}, but pyproject.toml has {version}"
    if (ROOT / "LICENSE").read_bytes() not in (
        files[name] for name in files if name == "LICENSE" or ".dist-info/" in name
    ):
        yield "it has no copy of LICENSE"

    tracked = set(subprocess.check_output(["git", "ls-files"], cwd=source, text=True).splitlines())  # noqa: S607, git is on the PATH
    own = {name for name in files if not GENERATED.fullmatch(name)}
    yield from (f"it has {name}, which git doesn't track" for name in sorted(own - tracked))
    folders = tuple(f"{Path(name).parent}/" for name in own if name.endswith("/__init__.py"))
    yield from (f"it lacks {name}" for name in sorted(tracked - own) if name.startswith(folders))


if __name__ == "__main__":
    found = [
        f"{package.name}: {problem}"
        for folder, source in SOURCES.items()
        for package in sorted((ROOT / "dist" / folder).glob("[!.]*"))
        for problem in problems(files_in(package), source)
    ]
    sys.exit("\n".join(found) or 0)

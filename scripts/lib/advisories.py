"""Lists the shipped packages for pip-audit, and checks its report against judged_advisories.toml.

scripts/upstream runs both.

python advisories.py packages       prints a pylock.toml
python advisories.py check REPORT   prints a line for each problem, and then exits with code 1
"""

import json
import re
import sys
import tomllib
from pathlib import Path
from typing import NamedTuple

LOCKS = Path(__file__).parents[2] / "requirements"
JUDGED = Path(__file__).with_name("judged_advisories.toml")
_NOT_SHIPPED = {"build", "dev", "uv", "wagtail"}
_PIN = re.compile(r"^([\w.-]+)==([^\s;]+)", re.MULTILINE)


class Package(NamedTuple):
    name: str
    version: str

    def __str__(self) -> str:
        return f"{self.name}=={self.version}"


def shipped_packages() -> set[Package]:
    """Returns the locked packages of every platform and Python.

    Given the locks, pip-audit takes only this machine's.
    """
    locks = [file for file in LOCKS.glob("*.txt") if file.stem not in _NOT_SHIPPED]
    return {package for file in locks for package in _pinned_in(file)} | {pillow_of_kernels()}


def pillow_of_kernels() -> Package:
    """Returns the Pillow that pillow-simd is based on, because advisories name only Pillow."""
    (fork,) = _pinned_in(LOCKS / "pillow-simd.txt")
    return Package("pillow", fork.version.partition(".post")[0])


def _pinned_in(lock: Path) -> list[Package]:
    return [Package(*pin) for pin in _PIN.findall(lock.read_text(encoding="utf-8"))]


def pylock() -> str:
    """Returns the shipped packages in the one format in which pip-audit accepts two versions of a package."""
    tables = [f'[[packages]]\nname = "{name}"\nversion = "{version}"\n' for name, version in sorted(shipped_packages())]
    return "\n".join(['lock-version = "1.0"\n', *tables])


def problems(report: Path) -> list[str]:
    """Returns a line for each advisory that isn't judged yet, and for whatever pip-audit didn't look up."""
    if not report.exists() or not report.stat().st_size:
        return ["Didn't look for advisories: pip-audit made no report. It needs the internet."]
    entries = json.loads(report.read_text(encoding="utf-8"))["dependencies"]
    found = {
        Package(entry["name"], entry["version"]): entry["vulns"] for entry in entries if "skip_reason" not in entry
    }
    # A mirror of the index may leave the advisories out, and then every package seems to have none.
    if not found.get(pillow_of_kernels()):
        return [
            f"Didn't look for advisories: the index named none for {pillow_of_kernels()}, "
            "which has many. Is it a mirror?"
        ]

    lines = [
        f"Didn't look up {package}: pip-audit skipped it." for package in sorted(shipped_packages() - found.keys())
    ]
    for package, advisories in found.items():
        judged = _judged_ids(package)
        for advisory in advisories:
            ids = [advisory["id"], *advisory["aliases"]]
            if judged.isdisjoint(ids):
                fixes = ", ".join(advisory["fix_versions"]) or "no release"
                lines.append(
                    f"{package} has {', '.join(ids)}, fixed in {fixes}. Upgrade it, or give a reason in {JUDGED.name}."
                )
    return lines


def _judged_ids(package: Package) -> set[str]:
    groups = tomllib.loads(JUDGED.read_text(encoding="utf-8"))["group"]
    return {each for group in groups if group["package"] in (package.name, str(package)) for each in group["ids"]}


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["packages"]:
            sys.stdout.write(pylock())
        case ["check", report]:
            if found := problems(Path(report)):
                sys.exit("\n".join(found))
            sys.stdout.write(f"None of the {len(shipped_packages())} shipped packages has a new advisory.\n")
        case _:
            sys.exit(__doc__)

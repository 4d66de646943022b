"""Installs a package of conda-forge without conda: `conda_forge.py PREFIX PACKAGE=VERSION CACHE`.

Run by scripts/conda_forge.
"""

import asyncio
import os
import sys
from pathlib import Path

from rattler import Gateway, VirtualPackage, install, solve


async def create(prefix: Path, package: str, cache: Path) -> None:
    gateway = Gateway(cache_dir=cache / "index")
    records = await solve(["conda-forge"], [package], gateway=gateway, virtual_packages=VirtualPackage.detect())
    await install(records, prefix, cache_dir=cache / "packages", show_progress=False)


if __name__ == "__main__":
    try:
        asyncio.run(create(Path(sys.argv[1]), sys.argv[2], Path(sys.argv[3])))
    except Exception as error:  # noqa: BLE001 - rattler's errors have no common class
        sys.exit(f"{sys.argv[2]} could not be installed from conda-forge: {' '.join(str(error).split())}")
    # rattler's threads may still call into Python while it shuts down, which would abort the process.
    os._exit(0)

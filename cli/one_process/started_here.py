"""Lets `token` find a `standalone` that was started in the same working folder, whatever its port and data folder.

Each one keeps a link to its data folder in the user's cache. That folder's lock says whether it still runs, and where.
"""

import hashlib
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from cli.one_process.settings import service_using


@contextmanager
def noted_as_started_here(data: Path) -> Iterator[None]:
    """Keeps the link during the block. A user without a writable home gets none."""
    with ExitStack() as cleanup:
        with suppress(OSError, RuntimeError):
            link = _links() / f"{_working_folder_id()}-{os.getpid()}"
            link.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            link.unlink(missing_ok=True)
            link.symlink_to(data.absolute())
            cleanup.callback(link.unlink, missing_ok=True)
        yield


def addresses_started_here() -> list[str]:
    """Returns the addresses of those that are running."""
    try:
        links = list(_links().glob(f"{_working_folder_id()}-*"))
    except OSError, RuntimeError:
        return []
    return sorted({address for link in links if (address := service_using(link))})


def _links() -> Path:
    """Raises RuntimeError if the user has no home."""
    return Path(os.getenv("XDG_CACHE_HOME") or Path.home() / ".cache") / "image-processor" / "standalone"


def _working_folder_id() -> str:
    return hashlib.sha256(bytes(Path.cwd())).hexdigest()[:16]

"""Keeps libraries from importing optional parts that no command uses.

httpx and structlog import `rich` whenever it is installed, which takes longer than their own import.
Python raises ImportError for a module that is None in `sys.modules`, and both libraries then go on without it.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager


def skip_httpx_command() -> None:
    """Keeps httpx from importing its own command line, and with it `click`, `pygments` and `rich`."""
    sys.modules.setdefault("httpx._main", None)  # type: ignore[arg-type] # the stubs don't know of None


@contextmanager
def hiding_rich() -> Iterator[None]:
    """Makes `rich` look uninstalled inside the block, unless it is loaded already."""
    if "rich" in sys.modules:
        yield
        return
    sys.modules["rich"] = None  # type: ignore[assignment] # the stubs don't know of None
    try:
        yield
    finally:
        del sys.modules["rich"]

"""Keeps libraries from importing optional parts that no command uses.

Some libraries import another whenever it is installed, which takes time, and megabytes in each process.
Python raises ImportError for a module that is None in `sys.modules`, and they then go on without it.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module


def skip_httpx_command() -> None:
    """Keeps httpx from importing its own command line, and with it `click`, `pygments` and `rich`."""
    sys.modules.setdefault("httpx._main", None)  # type: ignore[arg-type] # the stubs don't know of None


@contextmanager
def hiding(module: str) -> Iterator[None]:
    """Makes the module look uninstalled inside the block, unless it is loaded already.

    Other threads can't import it either meanwhile, so use this only while a program starts.
    """
    if module in sys.modules:
        yield
        return
    sys.modules[module] = None  # type: ignore[assignment] # the stubs don't know of None
    try:
        yield
    finally:
        del sys.modules[module]


def import_structlog() -> None:
    """Imports structlog without `rich`, because the logs have plain tracebacks.

    Call it before importing the service.
    """
    with hiding("rich"):
        import_module("structlog")

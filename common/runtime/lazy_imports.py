"""Keeps out what libraries import for features that the service doesn't use. Together, that is about 10 MB in each process.

Nothing is replaced, and nothing stays hidden: whoever imports one of these modules later gets the real one.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec, module_from_spec
from typing import Any

# By library: the module that it imports if it can, and does without otherwise.
EXTRAS = {
    "alembic": "mako.ext.pygmentplugin",  # for errors in templates as HTML, with pygments
    "fastapi": "pydantic.v1",  # to refuse models of pydantic 1 when a route is made
    "httpx": "httpx._main",  # its command line, with rich and pygments
    "redis": "opentelemetry.sdk.metrics",  # for metrics that are off
    "structlog": "rich",  # for tracebacks in colour, with local variables
}


@contextmanager
def without_extras(library: str) -> Iterator[None]:
    """Inside the block, the library's optional module seems not to be installed, unless it is loaded already."""
    with _hidden(EXTRAS[library]):
        yield


@contextmanager
def _hidden(name: str) -> Iterator[None]:
    if name in sys.modules:
        yield
        return
    sys.modules[name] = None  # type: ignore[assignment]  # Python's documented way to make an import fail
    try:
        yield
    finally:
        del sys.modules[name]


def import_minio_without_admin() -> None:
    """Imports the package `minio` up to its last line, which loads the admin client and two cryptography libraries.

    The first use of `minio.MinioAdmin` runs the whole file."""
    if "minio" in sys.modules or (spec := find_spec("minio")) is None or (loader := spec.loader) is None:
        return
    admin, package = "minio.minioadmin", module_from_spec(spec)

    def import_the_rest(name: str) -> Any:
        if name not in ("MinioAdmin", "minioadmin"):
            raise AttributeError(f"module 'minio' has no attribute {name!r}")
        del package.__getattr__
        loader.exec_module(package)
        return getattr(package, name)

    sys.modules["minio"] = package
    try:
        with _hidden(admin):
            loader.exec_module(package)
    except BaseException as error:
        if not isinstance(error, ModuleNotFoundError) or error.name != admin:
            del sys.modules["minio"]
            raise
        package.__getattr__ = import_the_rest  # type: ignore[method-assign]  # PEP 562

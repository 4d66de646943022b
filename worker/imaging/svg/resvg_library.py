"""Loads resvg and the fonts.

A fork server does this at its start, because the sandbox allows no file to be opened.
"""

import codecs
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from typing import Any

from common.domain.images.rendition import FailureCode
from common.domain.jobs import abilities
from common.errors import PictureRefused
from worker.imaging.text import fonts

# In the sandbox, only these can be used, because each is a module.
_ENCODINGS = (
    "utf-16-le",
    "cp1250",
    "cp1251",
    "cp1252",
    "iso8859-2",
    "iso8859-15",
    "koi8-r",
    "mac-roman",
    "shift_jis",
    "gbk",
    "gb2312",
)
_BROWSERS_FONT_SIZE = 16


def load(fonts_folder: str | None) -> None:
    with suppress(PictureRefused):
        resvg()
    for name in _ENCODINGS:
        codecs.lookup(name)
    fonts.load(fonts_folder)


def resvg() -> Any:
    """Imports and returns the package resvg.

    Raises PictureRefused if it isn't installed.
    """
    try:
        return import_module("resvg")
    except (ImportError, OSError) as error:
        detail = (
            "This installation can't draw SVG, because the package resvg is missing. "
            "Send a PNG, or ask the operator to install it."
        )
        # This code concerns one rendition, and doesn't call the file damaged.
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail, lacking=abilities.RESVG) from error


@contextmanager
def refused_if_it_fails() -> Iterator[None]:
    """Turns resvg's error into PictureRefused.

    The code is `limit-exceeded`, which concerns one rendition. A library that fails doesn't prove that the file is
    damaged.
    """
    try:
        yield
    except BaseException as error:
        # A panic in Rust is no Exception, and its class can't be imported.
        if not isinstance(error, ValueError | RuntimeError) and type(error).__name__ != "PanicException":
            raise
        detail = f"The SVG can't be drawn ({str(error)[:200]}). Simplify it, or send a PNG."
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, detail) from error


def resvg_options(font_files: Iterable[bytes] = ()) -> Any:
    options = resvg().usvg.Options.default()
    options.font_family = fonts.FAMILY
    options.font_size = _BROWSERS_FONT_SIZE
    # resvg takes a fragment that names no element for a file's name. No file can be below this one.
    options.resources_dir = "/dev/null"
    for font in font_files:
        options.load_font_data(font)
    return options

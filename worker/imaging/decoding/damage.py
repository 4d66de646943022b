"""Tells a damaged file from a lack of memory, which many libraries report in the same way."""

import mmap
import re
from collections.abc import Iterator
from contextlib import contextmanager

# How libraries report that they ran out of memory: Pillow, libheif, libwebp (encoding errors 1 and 2, and 0 if it
# happens while it compresses transparency), and libavif, which gives no other reason.
_OUT_OF_MEMORY = re.compile(
    r"out of memory|decoder error -9\b|Allocating \d+ bytes failed|^encoding error [012]\b|WebPEncodingError: [12]\b"
    r"|^could not create encoder|Encoding of \w+ planes failed",
    re.IGNORECASE,
)


def check_memory(size_bytes: int) -> None:
    """Checks that this many bytes are free, and raises MemoryError if not.

    Some libraries report damage when they run out of memory, so this comes first.
    """
    try:
        mmap.mmap(-1, max(1, size_bytes)).close()
    except OSError:
        raise MemoryError(f"{size_bytes} bytes") from None


class Damaged(Exception):
    """Part of the picture is missing or was changed on its way."""


@contextmanager
def lack_of_memory_is_told() -> Iterator[None]:
    """Turns what a library raises when it runs out of memory into MemoryError."""
    try:
        yield
    except (OSError, RuntimeError, ValueError) as error:
        if _OUT_OF_MEMORY.search(str(error)):
            raise MemoryError from error
        raise


@contextmanager
def errors_as_damage() -> Iterator[None]:
    """Turns what a library's decoder raises for a broken file into Damaged.

    Wrap it around that call, and nothing else.
    """
    try:
        with lack_of_memory_is_told():
            yield
    except (EOFError, LookupError, OSError, RuntimeError, SyntaxError, ValueError) as error:
        raise Damaged(str(error)) from error

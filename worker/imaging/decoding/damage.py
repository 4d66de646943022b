"""What the decoders raise for a file that can't be decoded as a whole picture, and what libraries raise without enough memory."""

import re
import zlib
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

# How libraries report that they ran out of memory: Pillow, libheif, libwebp (encoding errors 1 and 2, and 0 if it happens while it
# compresses transparency), and libavif, which gives no other reason.
_OUT_OF_MEMORY = re.compile(
    r"out of memory|decoder error -9\b|Allocating \d+ bytes failed|^encoding error [012]\b|WebPEncodingError: [12]\b"
    r"|^could not create encoder|Encoding of \w+ planes failed",
    re.IGNORECASE,
)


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
    """Turns what a library's decoder raises for a broken file into Damaged. Wrap it around that call, and nothing else."""
    try:
        with lack_of_memory_is_told():
            yield
    except (EOFError, LookupError, OSError, RuntimeError, SyntaxError, ValueError) as error:
        raise Damaged(str(error)) from error


def inflated_bytes(pieces: Iterable[bytes], enough: int) -> int:
    """Returns how many bytes the deflated pieces have together once they are inflated, and stops counting at `enough`. Raises
    zlib.error if they are damaged."""
    inflater, count = zlib.decompressobj(), 0
    for piece in pieces:
        while piece and count < enough and not inflater.eof:
            count += len(inflater.decompress(piece, 1 << 16))
            piece = inflater.unconsumed_tail
    return count

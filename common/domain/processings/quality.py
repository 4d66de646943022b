"""The quality of lossy formats.

This translates it from JPEG's scale to the others, and finds the one that fits into `max-bytes`.
"""

from collections.abc import Callable
from itertools import pairwise

from common.formats import Format

# From this quality on, a JPEG stores colours at full resolution.
FULL_COLOUR_QUALITY = 90


def same_look(quality: int, output: Format) -> int:
    """Returns the quality at which a picture in that format looks like a JPEG of `quality`, which is from 1 to 100."""
    for (low, at_low), (high, at_high) in pairwise(output.traits.same_look):
        if quality <= high:
            return round(at_low + (at_high - at_low) * (quality - low) / (high - low))
    return quality


def fitted(write: Callable[[int], bytes], quality: int, max_bytes: int) -> bytes:
    """Returns the file with the highest quality up to `quality` that has at most `max_bytes`.

    If there is none, it returns the one with quality 1.

    `write` returns the file for a quality. This bisects, so it calls `write` at most `1 + max_retries(quality)` times.
    """
    content = write(quality)
    if len(content) <= max_bytes:
        return content
    best = b""
    fits = 0
    too_large = quality
    while too_large - fits > 1:
        middle = (fits + too_large) // 2
        content = write(middle)
        if len(content) <= max_bytes:
            best = content
            fits = middle
        else:
            too_large = middle
    return best or content


def max_retries(quality: int) -> int:
    """Returns how many lower qualities `fitted` may try."""
    return (quality - 1).bit_length()

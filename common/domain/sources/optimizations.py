"""Says in which ways a worker may depart from a variant's processing, so that the visitor gets a lighter file.

The URL only allows an optimization. The worker decides whether to apply it, because only the worker sees the pixels.
The allowed optimizations aren't part of the processing, so a render call carries them in a field of their own.
"""

from enum import CONFORM, Flag


class Optimizations(Flag, boundary=CONFORM):
    """The values are part of variants' names and of render calls, so they must never change.

    A value of a later release is ignored.
    """

    NONE = 0
    ORIGINAL = 1
    """The original's compressed data, if they are smaller."""
    LOSSLESS_WEBP = 2
    """A graphic becomes a WebP without loss, if that is no larger."""
    PALETTE = 4
    """A PNG gets a new palette that keeps its look, if it would otherwise have more bytes than the original."""
    PNG = 8
    """A transparent picture or a graphic becomes a PNG in place of a JPEG."""

    @classmethod
    def of_url(cls, *, names_quality: bool, is_lossless: bool = False) -> Optimizations:
        """Returns what a URL allows in any dialect.

        The dialect's default quality doesn't count as named.
        """
        optimizations = cls.NONE
        if not names_quality:
            optimizations |= cls.ORIGINAL
        if not is_lossless:
            optimizations |= cls.PALETTE | cls.LOSSLESS_WEBP
        return optimizations

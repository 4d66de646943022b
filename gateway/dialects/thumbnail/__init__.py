"""Computes a picture's colours and its BlurHash, for the URLs that describe a picture.

Both are computed from a *thumbnail*: a tiny copy that a worker renders and the gateway reads.
"""

from gateway.dialects.thumbnail.blurhash import MAX_COMPONENTS, blurhash_of
from gateway.dialects.thumbnail.colours import dominant_colours, main_colours, mean_of
from gateway.dialects.thumbnail.sampling import SIDE, SIDE_FOR_COLOURS, Thumbnail

__all__ = [
    "MAX_COMPONENTS",
    "SIDE",
    "SIDE_FOR_COLOURS",
    "Thumbnail",
    "blurhash_of",
    "dominant_colours",
    "main_colours",
    "mean_of",
]

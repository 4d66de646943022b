"""Translates a quality from JPEG's scale to those of other formats."""

from itertools import pairwise

from common.formats import Format

# From this quality on, a JPEG stores colours at full resolution.
FULL_COLOUR_QUALITY = 90

# JPEG's quality, and the one that looks the same on photos: between that of equal SSIMULACRA2 and that of equal PSNR.
# Links find their stored renditions by these figures, so a change would change what they show.
_SAME_LOOK = {
    Format.WEBP: ((1, 1), (10, 1), (30, 27), (50, 50), (70, 73), (80, 82), (85, 86), (90, 93), (95, 99), (100, 100)),
    Format.AVIF: ((1, 1), (10, 11), (30, 38), (50, 48), (70, 56), (80, 62), (85, 70), (90, 84), (95, 92), (100, 100)),
}


def same_look(quality: int, output: Format) -> int:
    """Returns the quality at which a picture in that format looks like a JPEG of `quality`, which is from 1 to 100."""
    for (low, at_low), (high, at_high) in pairwise(_SAME_LOOK.get(output, ())):
        if quality <= high:
            return round(at_low + (at_high - at_low) * (quality - low) / (high - low))
    return quality

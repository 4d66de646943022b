"""Finds a picture's mean colour, main colours and dominant colours in a sample of its pixels.

The *main colours* are the most frequent ones. The *dominant colours* are six of those, chosen by their saturation and
lightness as Android's Palette does: vibrant and muted, each also light and dark.

To find the main colours, the pixels are split into *groups* of similar colours, and groups that look alike are merged
again. A *level* is the value of one channel (red, green or blue), from 0 to 255.
"""

import heapq
import math
from collections.abc import Mapping, Sequence
from colorsys import hls_to_rgb, rgb_to_hls
from operator import mul
from typing import NamedTuple

from gateway.dialects.thumbnail.sampling import Rgb, Rgba

_ALPHA = 3  # the index in a pixel

# A group whose pixels differ by less than about three levels counts as one colour, and isn't split further.
_MAX_VARIANCE_OF_ONE_COLOUR = 9
# Even if only one colour is wanted, this many groups are made. Otherwise the largest could mix several colours.
_MIN_GROUPS = 8
# Two colours that are nearer than this in RGB are merged.
_MERGE_DISTANCE = 8
# Resizing leaves a *halo* of slightly wrong colours along edges. A colour is taken for another's halo, and merged into
# it, if it lies within this distance and has less than this share of the other's pixels.
_HALO_DISTANCE = 32
_HALO_SHARE = 0.25
# A colour with a smaller share of the pixels is no main colour.
_MIN_SHARE = 0.002
# The dominant colours are chosen from this many main colours.
_CANDIDATE_COUNT = 32


class MainColour(NamedTuple):
    """A frequent colour of a picture."""

    rgba: Rgba
    share: float  # the fraction of the visible pixels that it stands for


class _Group(NamedTuple):
    """Pixels of similar colours. Groups sort by `priority`, so a heap yields the group that varies most."""

    priority: float  # minus the spread of `channel` (heapq pops the smallest), or 0 if the group is one colour
    channel: int  # the channel that varies most
    mean: float  # of that channel
    pixels: list[Rgba]

    @property
    def can_be_split(self) -> bool:
        return self.priority < 0


class _Hls(NamedTuple):
    hue: float
    lightness: float
    saturation: float


class _Target(NamedTuple):
    """The lightness or the saturation that a dominant colour should have, from 0 to 1."""

    minimum: float
    ideal: float
    maximum: float

    def allows(self, value: float) -> bool:
        return self.minimum <= value <= self.maximum


# A dominant colour's name joins a key of each table, as in `dark_muted`.
_LIGHTNESS = {"": _Target(0.3, 0.5, 0.7), "light_": _Target(0.55, 0.74, 1), "dark_": _Target(0, 0.26, 0.45)}
_SATURATION = {"vibrant": _Target(0.35, 1, 1), "muted": _Target(0, 0.3, 0.4)}


def mean_of(pixels: Sequence[Rgba]) -> Rgba:
    """Returns the mean colour, in which each pixel counts by its opacity, and the mean opacity."""
    if not any(pixel[_ALPHA] for pixel in pixels):
        return 0, 0, 0, 0
    *channels, alphas = zip(*pixels, strict=True)
    total_alpha = sum(alphas)
    red, green, blue = (round(sum(map(mul, levels, alphas, strict=False)) / total_alpha) for levels in channels)
    return red, green, blue, round(total_alpha / len(alphas))


def main_colours(pixels: Sequence[Rgba], count: int) -> list[MainColour]:
    """Returns up to `count` colours of the visible pixels, the most frequent first."""
    visible = _visible_pixels(pixels)
    if not visible:
        return []

    groups = _split_into_groups(visible, max(count, _MIN_GROUPS))
    colours = [
        MainColour(colour, pixel_count / len(visible))
        for colour, pixel_count in _count_by_colour(groups).items()
        if pixel_count >= _MIN_SHARE * len(visible)
    ]
    colours.sort(key=lambda colour: colour.share, reverse=True)
    return colours[:count]


def _visible_pixels(pixels: Sequence[Rgba]) -> list[Rgba]:
    """Returns the pixels that have more than a quarter of the highest opacity."""
    alpha_threshold = max((pixel[_ALPHA] for pixel in pixels), default=0) // 4
    return [pixel for pixel in pixels if pixel[_ALPHA] > alpha_threshold]


def _split_into_groups(pixels: list[Rgba], count: int) -> list[list[Rgba]]:
    """Splits the group that varies most at its mean, until there are `count` groups or each group is one colour."""
    heap = [_make_group(pixels)]
    while len(heap) < count and heap[0].can_be_split:
        _, channel, mean, members = heapq.heappop(heap)
        heapq.heappush(heap, _make_group([pixel for pixel in members if pixel[channel] <= mean]))
        heapq.heappush(heap, _make_group([pixel for pixel in members if pixel[channel] > mean]))
    return [group.pixels for group in heap]


def _make_group(pixels: list[Rgba]) -> _Group:
    """Makes a group, and finds the channel along which to split it.

    That is the channel with the largest *spread*: the sum of the squared distances of its levels from their mean.
    """
    *channels, _alphas = zip(*pixels, strict=True)
    channel_statistics = []
    for channel, levels in enumerate(channels):
        total = sum(levels)
        spread = sum(map(mul, levels, levels, strict=False)) - total**2 / len(pixels)
        channel_statistics.append((spread, channel, total / len(pixels)))

    spread, channel, mean = max(channel_statistics)
    is_one_colour = spread <= _MAX_VARIANCE_OF_ONE_COLOUR * len(pixels)
    return _Group(0 if is_one_colour else -spread, channel, mean, pixels)


def _count_by_colour(groups: list[list[Rgba]]) -> dict[Rgba, int]:
    """Returns the number of pixels that each colour stands for. Small groups merge into similar larger ones."""
    counts: dict[Rgba, int] = {}
    for group in sorted(groups, key=len, reverse=True):
        group_colour = _typical_colour(group)
        colour = _colour_to_merge_into(counts, group_colour, len(group)) or group_colour
        counts[colour] = counts.get(colour, 0) + len(group)
    return counts


def _typical_colour(group: list[Rgba]) -> Rgba:
    """Returns the pixel that is nearest to the median. The mean could be a colour that no pixel has."""
    median = [sorted(levels)[len(group) // 2] for levels in zip(*group, strict=True)]
    return min(group, key=lambda pixel: math.dist(pixel, median))


def _colour_to_merge_into(counts: Mapping[Rgba, int], colour: Rgba, pixel_count: int) -> Rgba | None:
    """Returns the first colour in `counts` that is near enough to absorb a group, or None if there is none."""
    for other, other_count in counts.items():
        may_be_halo = pixel_count < _HALO_SHARE * other_count
        max_distance = _HALO_DISTANCE if may_be_halo else _MERGE_DISTANCE
        if math.dist(other[:_ALPHA], colour[:_ALPHA]) < max_distance:
            return other
    return None


def dominant_colours(pixels: Sequence[Rgba], *, builds_missing: bool) -> dict[str, Rgb]:
    """Returns the dominant colours, by names such as `vibrant` and `dark_muted`.

    A colour that the picture lacks is left out. With `builds_missing`, it is made from the most frequent colour.
    """
    candidates = {colour: _to_hls(colour.rgba) for colour in main_colours(pixels, _CANDIDATE_COUNT)}
    if not candidates:
        return {}
    most_frequent = next(iter(candidates.values()))

    dominant: dict[str, Rgb] = {}
    for name, saturation in _SATURATION.items():
        for prefix, lightness in _LIGHTNESS.items():
            best = _best_match(candidates, lightness, saturation)
            if best:
                del candidates[best]  # each main colour is used only once
                red, green, blue, _ = best.rgba
                dominant[prefix + name] = red, green, blue
            elif builds_missing:
                dominant[prefix + name] = _derive_colour(most_frequent, lightness, saturation)
    return dominant


def _best_match(candidates: Mapping[MainColour, _Hls], lightness: _Target, saturation: _Target) -> MainColour | None:
    """Returns the allowed candidate that is most frequent and nearest to the ideal. Lightness counts double."""
    scores: dict[MainColour, float] = {}
    for colour, hls in candidates.items():
        if lightness.allows(hls.lightness) and saturation.allows(hls.saturation):
            lightness_error = abs(hls.lightness - lightness.ideal)
            saturation_error = abs(hls.saturation - saturation.ideal)
            scores[colour] = colour.share - 2 * lightness_error - saturation_error
    return max(scores, key=lambda colour: scores[colour], default=None)


def _derive_colour(colour: _Hls, lightness: _Target, saturation: _Target) -> Rgb:
    """Returns a colour of the same hue, with the ideal lightness and the nearest allowed saturation."""
    allowed_saturation = min(max(colour.saturation, saturation.minimum), saturation.maximum)
    red, green, blue = hls_to_rgb(colour.hue, lightness.ideal, allowed_saturation)
    return round(255 * red), round(255 * green), round(255 * blue)


def _to_hls(colour: Rgba) -> _Hls:
    red, green, blue, _ = colour
    return _Hls(*rgb_to_hls(red / 255, green / 255, blue / 255))

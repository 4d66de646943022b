"""Chooses a palette for a picture, and turns its pixels into indices.

Pillow's own way shifts the colours of flat areas, so that white becomes 252, and dithers text. libimagequant does
better, but is under the GPL.
"""

from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
from PIL import Image, ImageChops

from common.domain.processings.encoder_effort import Effort
from common.formats.header import Box
from worker.imaging.encoding.frame_differences import above

Palette = list[tuple[int, ...]]

MAX_COLOURS = 256
_STRIP_PIXELS = 1 << 19
_SAMPLE_PIXELS = 12_000
# A colour is flat where four pixels in a row have it. It stays exact if that is so in this share of the picture. Such
# colours get up to a quarter of the palette.
_FLAT_RUN = 4
_FLAT_SHARE = 0.001
# A palette is large enough once the mean squared error of the other pixels is this small.
_SMALL_ERROR = 10
# How much the eye minds an error in red, green and blue.
_EYE = (3, 6, 1)
# A colour counts by its pixels to this power, which leaves some of the palette to small things.
_WEIGHT = 0.7
_ROUNDS = {Effort.NORMAL: 1, Effort.HIGH: 8}
# Dithering hides bands in smooth areas. Where neighbours differ by more levels than this, it only adds noise and bytes.
_SMOOTH = 1
# From so many pixels on, a table of all possible colours pays.
_MANY_PIXELS = 50_000
# For a hash table of a palette. About every second size has no collisions. But colours can be chosen to collide in
# thousands of sizes, so after these a slower binary search takes over.
_TABLE_SIZES = range(60_001, 60_017, 2)


def strips(image: Image.Image) -> Iterator[Box]:
    """Yields the picture's area from top to bottom, in parts whose copies take little memory."""
    rows = max(1, _STRIP_PIXELS // image.width)
    for top in range(0, image.height, rows):
        yield 0, top, image.width, min(top + rows, image.height)


def colours_in(image: Image.Image, max_colours: int, mask: Image.Image | None = None) -> Palette | None:
    """Returns the colours of an RGB or RGBA picture within the mask, or None if there are more than `max_colours`."""
    if mask is not None and not mask.getextrema()[0]:
        first = mask.tobytes().find(255)
        if first < 0:
            return [(0,) * len(image.mode)]
        ground = Image.new(image.mode, image.size, image.getpixel((first % image.width, first // image.width)))
        ground.paste(image, mask=mask)
        image = ground
    counted: Any = image.getcolors(max_colours)
    return sorted(colour for _, colour in counted) if counted else None


def looked_up(image: Image.Image, palette: Palette) -> tuple[Image.Image, Image.Image]:
    """Returns the indices of an RGB or RGBA picture, and a mask.

    The mask shows the pixels that have exactly a colour of the palette.

    The indices of the others mean nothing.
    """
    keys = np.array([int.from_bytes(bytes(colour), "little") for colour in palette], np.uint32)
    find = _finder(keys)
    indices = Image.new("L", image.size)
    exact = Image.new("L", image.size)
    for box in strips(image):
        pixels = _packed(image.crop(box))
        found = find(pixels)
        indices.paste(Image.fromarray(found), box)
        exact.paste(Image.fromarray((keys.take(found) == pixels) * np.uint8(255)), box)
    return indices, exact


def _finder(keys: Any) -> Callable[[Any], Any]:
    """Returns a function that gives each pixel the index of its key, or any index if it has none."""
    different = len({*keys.tolist()})
    size = next((size for size in _TABLE_SIZES if len({*(keys % size).tolist()}) == different), None)
    if size is None:
        order = keys.argsort(kind="stable").astype(np.uint8)
        return lambda pixels: order.take(keys[order].searchsorted(pixels), mode="clip")
    table = np.zeros(size, np.uint8)
    table[keys % size] = range(len(keys))
    return lambda pixels: table.take(pixels - pixels // size * size)  # several times as fast as %


def _packed(image: Image.Image) -> Any:
    """Returns an array with one number for each pixel."""
    pixels = np.frombuffer(image.tobytes("raw", image.mode.ljust(4, "X")), "<u4").reshape(image.height, image.width)
    return pixels if image.mode == "RGBA" else pixels & 0xFFFFFF


def chosen_palette(image: Image.Image, max_colours: int, mask: Image.Image, effort: Effort) -> Palette:
    """Returns at most so many colours for the pixels of an RGB picture within the mask.

    Flat areas keep theirs exactly.
    """
    masked = mask.histogram()[255]
    step = max(1, masked // _SAMPLE_PIXELS)
    samples = []
    flats = []
    for box in strips(image):
        pixels = _packed(image.crop(box))[np.asarray(mask.crop(box)) > 0]
        # Uneven steps, or the sample could miss all but a few columns.
        positions = np.arange(0, len(pixels), step)
        positions += positions * positions % 65_521 % step
        run = pixels.take(positions + np.arange(_FLAT_RUN)[:, None], mode="clip")
        samples.append(run[0])
        flats.append(run[0][(run == run[0]).all(axis=0)])
    sample = np.concatenate(samples)
    flat, counts = np.unique(np.concatenate(flats), return_counts=True)
    flat = flat[np.argsort(-counts, kind="stable")[: min(max_colours // 4, (counts > _FLAT_SHARE * len(sample)).sum())]]
    # The flat colours may be nearly all of the sample, so the others get one of their own.
    others = sample[(sample != flat[:, None]).all(axis=0)]  # `isin` may import a module, which the sandbox forbids
    if step > 1 and len(others) < len(sample) // 4:
        others = _sample_without(image, mask, flat)
    colours, counts = np.unique(others, return_counts=True)
    means = (
        _means(_channels(colours).astype(float), counts**_WEIGHT, max_colours - len(flat), _ROUNDS[effort])
        if len(colours)
        else []
    )
    return sorted({tuple(colour) for colour in (*_channels(flat).T.tolist(), *means)})


def _sample_without(image: Image.Image, mask: Image.Image, colours: Any) -> Any:
    rest = ImageChops.subtract(mask, looked_up(image, [tuple(colour) for colour in _channels(colours).T.tolist()])[1])
    step = rest.histogram()[255] // _SAMPLE_PIXELS | 1
    return np.concatenate([_packed(image.crop(box))[np.asarray(rest.crop(box)) > 0][::step] for box in strips(image)])


def _channels(packed: Any) -> Any:
    """Returns three rows: red, green and blue."""
    return packed.astype("<u4").view("u1").reshape(-1, 4).T[:3].copy()


def _means(colours: Any, weights: Any, max_colours: int, rounds: int) -> Any:
    """Returns the mean colours of at most so many groups.

    Each pass halves the groups with the largest squared error, across the channel in which they vary most. Then come so
    many rounds of k-means.
    """
    moments = [weights, *(colours * weights), *(colours**2 * weights)]
    groups = np.zeros(len(weights), np.intp)
    positions = np.arange(len(weights))
    while True:
        sums = np.array([np.bincount(groups, moment) for moment in moments])
        means = sums[1:4] / sums[0]
        made = sums.shape[1]
        spread = (sums[4:] - means * sums[1:4]) * np.array(_EYE)[:, None]
        errors = spread.sum(axis=0)
        if made == max_colours or errors.sum() <= _SMALL_ERROR * sums[0].sum():
            break
        halved = np.argsort(-errors, kind="stable")[: min(max_colours - made, (errors > errors.max() / 3).sum())]
        upper = np.arange(made)
        upper[halved] = range(made, made + len(halved))
        channel = spread.argmax(axis=0)[groups]
        groups = np.where(colours[channel, positions] > means[channel, groups], upper[groups], groups)
    for _ in range(rounds):
        groups = _nearest(colours, means.round())
        sums = np.array([np.bincount(groups, moment) for moment in moments[:4]])
        means = sums[1:, sums[0] > 0] / sums[0, sums[0] > 0]
    return means.T.round().astype(int).tolist()


def _nearest(colours: Any, palette: Any) -> Any:
    """Returns the index of the nearest colour for each.

    Both have three rows of whole numbers, so the sums are exact everywhere.
    """
    # The squared distance, less the square of the colour itself, as one product.
    weighed = palette * np.array(_EYE)[:, None]
    factors = np.vstack([-2 * weighed, (weighed * palette).sum(axis=0)]).astype(np.float32)
    rows = np.vstack([colours, np.ones(colours.shape[1])]).T.astype(np.float32, order="C")
    return np.concatenate([(rows[at : at + 512] @ factors).argmin(axis=1) for at in range(0, len(rows), 512)])


def approximated(image: Image.Image, palette: Palette, mask: Image.Image) -> Image.Image:
    """Returns the indices of colours that are near those of an RGB picture, within the mask.

    In smooth areas, every second pixel makes up for its neighbours' error, which is like its own. Such a fixed pattern
    compresses better than error diffusion, and doesn't flicker in an animation.
    """
    colours = np.array(palette, np.int16).T
    indices = Image.new("L", image.size)
    for box in strips(image):
        masked = np.asarray(mask.crop(box)) > 0
        if not masked.any():
            continue
        part = image.crop(box)
        pixels = _packed(part)
        found = np.zeros(masked.shape, np.uint8)
        found[masked] = _nearest_to_pixels(pixels[masked], colours)
        dithered = masked & (np.asarray(_smooth(part)) > 0)
        dithered[box[1] % 2 :: 2, ::2] = dithered[1 - box[1] % 2 :: 2, 1::2] = False
        if dithered.any():
            beyond = 2 * _channels(pixels[dithered]).astype(np.int16) - colours.take(found[dithered], axis=1)
            red, green, blue = beyond.clip(0, 255).astype(np.uint32)
            found[dithered] = _nearest_to_pixels(red | green << 8 | blue << 16, colours)
        indices.paste(Image.fromarray(found), box)
    return indices


def _nearest_to_pixels(packed: Any, palette: Any) -> Any:
    """Searches only once for each colour."""
    if len(packed) < _MANY_PIXELS:
        colours, positions = np.unique(packed, return_inverse=True)
        return _nearest(_channels(colours), palette)[positions]
    ordered = np.sort(packed)
    colours = ordered[np.append(True, ordered[1:] != ordered[:-1])]
    table = np.empty(1 << 24, np.uint8)
    table[colours] = _nearest(_channels(colours), palette)
    return table.take(packed)


def _smooth(image: Image.Image) -> Image.Image:
    levels = image.convert("L")
    steps = ImageChops.difference(levels, levels.crop((1, 1, image.width + 1, image.height + 1)))
    return ImageChops.invert(above(steps.reduce(4), _SMOOTH)).resize(image.size, Image.Resampling.NEAREST)


def table_of(palette: Palette) -> bytes:
    """Returns red, green and blue of each colour."""
    return b"".join(bytes(colour[:3]) for colour in palette)

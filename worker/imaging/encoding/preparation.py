"""Prepares pictures for the writers: without Pillow's notes, invisible colours, or alpha that a format doesn't have."""

from PIL import Image, ImageColor

from worker.imaging.encoding.frame_differences import above

# Colours spread in blocks of 2, 8 and 16 pixels. Larger blocks take fewer bytes, and the black beyond them is too far
# away to show.
_SPREAD_FACTORS = (2, 4, 2)


def has_alpha(image: Image.Image) -> bool:
    return image.mode in ("LA", "RGBA")


def bare(image: Image.Image) -> Image.Image:
    """Returns the picture without comments, profiles and tags, which the writers would copy."""
    plain = image if type(image) is Image.Image else image.copy()
    plain.info = {}
    return plain


def as_gray(image: Image.Image) -> Image.Image:
    """Returns the same pixels in mode L, or in LA if some are transparent. A coloured picture stays as it is."""
    if image.mode == "L":
        return image
    levels = image.getchannel(0)
    if image.mode.startswith("RGB") and not levels == image.getchannel("G") == image.getchannel("B"):
        return image
    is_opaque = not has_alpha(image) or image.getchannel("A").getextrema()[0] == 255
    return levels if is_opaque else Image.merge("LA", (levels, image.getchannel("A")))


def without_invisible_colours(image: Image.Image) -> Image.Image:
    """Returns the picture with black under full transparency."""
    if not has_alpha(image) or image.getchannel("A").getextrema()[0]:
        return bare(image)
    clean = Image.new(image.mode, image.size)
    clean.paste(image, mask=image.getchannel("A").point([0] + [255] * 255))
    return clean


def with_colours_spread(image: Image.Image) -> Image.Image:
    """Returns the picture with the colours of nearby visible pixels under full transparency.

    For lossy formats. They mix the colours of neighbours, so black there would give the visible pixels a gray rim.
    """
    if not has_alpha(image) or (alpha := image.getchannel("A")).getextrema()[0]:
        return bare(image)
    spread = _filled(image, above(alpha), _SPREAD_FACTORS)
    spread.putalpha(alpha)
    return bare(spread)


def _filled(image: Image.Image, visible: Image.Image, factors: tuple[int, ...]) -> Image.Image:
    """Returns a copy with new pixels outside of the mask.

    They come from ever smaller copies, in which the visible parts have grown.
    """
    if factors:
        factor = factors[0]
        small = _grown(image.reduce(factor))  # `reduce` weighs colours by alpha, so invisible ones don't count
        small = _filled(small, small.getchannel("A"), factors[1:])
        ground = small.resize(image.size, Image.Resampling.NEAREST, (0, 0, image.width / factor, image.height / factor))
    else:
        ground = Image.new(image.mode, image.size)
    ground.paste(image, mask=visible)
    return ground


def _grown(image: Image.Image) -> Image.Image:
    """Makes the visible pixels opaque, and copies them onto their transparent neighbours."""
    image.putalpha(above(image.getchannel("A")))
    for x, y in ((1, 0), (0, 1)):
        before = image.copy()
        visible = image.getchannel("A")
        for step in (-1, 1, 0):
            image.paste(before, (step * x, step * y), visible)
    return image


def flattened(image: Image.Image, colour: str) -> Image.Image:
    """Returns the picture on a colour, which is `#RRGGBB`."""
    if not has_alpha(image):
        return bare(image)
    red, green, blue = ImageColor.getrgb(colour)[:3]
    mode = "L" if image.mode == "LA" and red == green == blue else "RGB"
    flat = Image.new(mode, image.size, colour)
    flat.paste(image.convert(mode), mask=image.getchannel("A"))
    return flat

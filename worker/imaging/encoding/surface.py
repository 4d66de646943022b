"""Prepares pictures for the writers: without Pillow's notes, hidden colours, or alpha that a format doesn't have."""

from PIL import Image, ImageColor


def has_alpha(image: Image.Image) -> bool:
    return image.mode in ("LA", "RGBA")


def bare(image: Image.Image) -> Image.Image:
    """Returns the picture without comments, profiles and tags, which the writers would copy."""
    plain = image if type(image) is Image.Image else image.copy()
    plain.info = {}
    return plain


def without_hidden_colours(image: Image.Image) -> Image.Image:
    """Returns the picture with black under full transparency."""
    if not has_alpha(image) or image.getchannel("A").getextrema()[0]:
        return bare(image)
    clean = Image.new(image.mode, image.size)
    clean.paste(image, mask=image.getchannel("A").point([0] + [255] * 255))
    return clean


def flattened(image: Image.Image, colour: str) -> Image.Image:
    """Returns the picture on a colour, which is `#RRGGBB`."""
    if not has_alpha(image):
        return bare(image)
    red, green, blue = ImageColor.getrgb(colour)[:3]
    mode = "L" if image.mode == "LA" and red == green == blue else "RGB"
    flat = Image.new(mode, image.size, colour)
    flat.paste(image.convert(mode), mask=image.getchannel("A"))
    return flat

"""The named colours of CSS."""

from tinycss2.color4 import Color, parse_color


def digits_of(text: str) -> str:
    """Returns RRGGBB for an opaque colour's name, and any other text as it is."""
    colour = parse_color(text) if text.isascii() and text.isalpha() else None
    if isinstance(colour, Color) and colour.alpha:
        return bytes(round(255 * level) for level in colour.coordinates).hex()
    return text

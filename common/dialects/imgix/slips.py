"""Finds the usual slips in a query: parameters that do nothing at imgix either, although their writer expects an effect."""

from collections.abc import Mapping

from common.dialects.imgix.steps import CUTS, PADS, Layout

# Other services' names, and the long forms of imgix's.
_MISTAKEN_NAMES = frozenset(
    {"format", "output", "quality", "size", "resize", "scale", "zoom", "mode", "ratio", "aspect", "gravity", "position"}
    | {"rotate", "mirror", "flop", "background", "padding", "radius", "text", "watermark", "sharpen", "pixelate"}
    | {"brightness", "contrast", "saturation", "grayscale", "greyscale"}
)
_AUTO_WORDS = {"format", "compress", ""}


def find_slips(given: Mapping[str, str], layout: Layout, crop: str) -> tuple[str, ...]:
    """Returns the names of the parameters that have no effect here.

    `given`: the URL's own parameters. `crop`: that parameter's value, which may come from the source's defaults."""
    is_cut = layout.fit in CUTS
    in_vain = {*_MISTAKEN_NAMES}
    if not is_cut:
        in_vain |= {"crop"} if layout.fit in PADS else {"crop", "ar", "fill-color"}
    if not (is_cut and crop.lower().startswith("focalpoint")):
        in_vain |= {"fp-x", "fp-y", "fp-z"}
    if {word.strip() for word in given.get("auto", "").lower().split(",")} - _AUTO_WORDS:
        in_vain.add("auto")
    return tuple(name for name, value in given.items() if name in in_vain and value.lower() not in ("", "0", "false"))

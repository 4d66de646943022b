"""Finds the usual slips in a query.

They are parameters that do nothing at imgix either, although their writer expects an effect.
"""

from collections.abc import Mapping
from itertools import product

from common.dialects.imgix.steps import CUTS, PADS, Layout

# Other services' names, and the long forms of imgix's, by the parameter that does it here.
_MEANT = {
    "fm": "format output", "q": "quality", "w": "size resize", "dpr": "scale zoom", "fit": "mode", "ar": "ratio aspect",
    "crop": "gravity position", "rot": "rotate", "flip=h": "mirror flop", "bg": "background", "pad": "padding",
    "corner-radius": "radius", "txt": "text", "mark": "watermark", "sharp": "sharpen", "px": "pixelate",
    "bri": "brightness", "con": "contrast", "sat": "saturation", "sat=-100": "grayscale greyscale",
    "steps=redact:WxH+X+Y": "blur-area blur-areas blur_areas blur-region blur_region",
}  # fmt: skip
# Guesses at how to hide faces, such as `blur-faces`, `face_blur` and `hidefaces`.
FACE_SLIPS = dict.fromkeys(("redact", "anonymize", "anonymise", "censor"), "face-blur") | {
    name: "face-pixel" if verb.startswith("pixel") else "face-blur"
    for verb, noun, joint in product(("blur", "hide", "redact", "pixel", "pixelate"), ("face", "faces"), ("-", "_", ""))
    for name in (verb + joint + noun, noun + joint + verb)
    if name not in ("face-blur", "face-pixel", "face-pixelate")
}
_MISTAKEN_NAMES = {name: meant for meant, names in _MEANT.items() for name in names.split()} | FACE_SLIPS
# The words of CSS and of other services for `fit`.
MISTAKEN_FITS = {
    "cover": "crop",
    "contain": "clip",
    "inside": "clip",
    "scale-down": "max",
    "pad": "fill",
    "stretch": "scale",
}
# For each name that `find_slips` may return.
SLIP_REASONS = {
    **{name: f"use `{meant}`" for name, meant in _MISTAKEN_NAMES.items()},
    **dict.fromkeys(("crop", "ar"), "it needs `fit=crop`"),
    **dict.fromkeys(("fp-x", "fp-y", "fp-z"), "it needs `fit=crop&crop=focalpoint`"),
    "fill-color": "it needs `fit=fill`",
    "auto": "only `format` and `compress` have an effect",
}
_AUTO_WORDS = {"format", "compress", ""}


def find_slips(given: Mapping[str, str], layout: Layout, crop: str) -> tuple[str, ...]:
    """Returns the names of the parameters that have no effect here.

    `given`: the URL's own parameters. `crop`: that parameter's value, which may come from the source's defaults.
    """
    is_cut = layout.fit in CUTS
    in_vain = {*_MISTAKEN_NAMES}
    if not is_cut:
        in_vain |= {"crop"} if layout.fit in PADS else {"crop", "ar", "fill-color"}
    if not (is_cut and crop.lower().startswith("focalpoint")):
        in_vain |= {"fp-x", "fp-y", "fp-z"}
    if {word.strip() for word in given.get("auto", "").lower().split(",")} - _AUTO_WORDS:
        in_vain.add("auto")
    return tuple(name for name, value in given.items() if name in in_vain and value.lower() not in ("", "0", "false"))

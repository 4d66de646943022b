"""Finds the usual slips in a query.

They are parameters that do nothing at imgix either, although their writer expects an effect.
"""

from collections.abc import Collection, Mapping
from itertools import product

from common.errors import InvalidParameter
from gateway.dialects.imgix.steps import CROPPING_FITS, PADDING_FITS, Layout

# Other services' names, and the long forms of imgix's, by the parameter that does it here.
_MEANT = {
    "fm": "format output", "q": "quality", "w": "size resize", "dpr": "scale zoom", "fit": "mode", "ar": "ratio aspect",
    "crop": "gravity position", "rot": "rotate", "flip=h": "mirror flop", "bg": "background", "pad": "padding",
    "mask=corners&corner-radius": "radius", "txt": "text", "sharp": "sharpen",
    "bri": "brightness", "con": "contrast", "sat": "saturation", "sat=-100": "grayscale greyscale",
}  # fmt: skip
_MISTAKEN_NAMES = {name: meant for meant, names in _MEANT.items() for name in names.split()}
_PIXELATE = ("pixelate", "pixellate", "pixelize", "pixelise")


def _joined(verbs: Collection[str], nouns: Collection[str]) -> list[str]:
    """Returns names such as `blur-faces`, `faces_blur` and `blurfaces`."""
    parts = product(verbs, nouns, ("-", "_", ""))
    return [name for verb, noun, joint in parts for name in (verb + joint + noun, noun + joint + verb)]


# Guesses at how to hide or mark something, each with what to write. They are refused.
HIDING_SLIPS = {
    name: meant
    for meant, names in {
        "face-blur=1": (
            *("redact", "anonymize", "anonymise", "censor"),
            *_joined(("blur", "hide", "redact"), ("face", "faces")),
        ),
        "face-pixel=1": _joined(("pixel", *_PIXELATE), ("face", "faces")),
        "px=32": _PIXELATE,
        "steps=redact:WxH+X+Y": _joined(("blur", "hide", "redact", "pixelate"), ("area", "areas", "region", "regions")),
        "mark=logo.png": ("watermark",),
    }.items()
    for name in names
    if name not in ("face-blur", "face-pixel", "face-pixelate")
}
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
    "corner-radius": "it needs `mask=corners`",
    "auto": "only `format` and `compress` have an effect",
}
_NEUTRAL = ("", "0", "false")
_AUTO_WORDS = {"format", "compress", ""}


def refuse_hiding_slips(parameters: Mapping[str, str]) -> None:
    """Raises InvalidParameter for a name that means to hide something, because the picture would show it."""
    for name, value in parameters.items():
        if name in HIDING_SLIPS and value.lower() not in _NEUTRAL:
            raise InvalidParameter(name, f"isn't a parameter, so it would have no effect; write {HIDING_SLIPS[name]}")


def find_slips(parameters: Mapping[str, str], layout: Layout, crop: str) -> tuple[str, ...]:
    """Returns the names of the parameters that have no effect here.

    `parameters`: the URL's own parameters. `crop`: that parameter's value, which may come from the source's defaults.
    """
    is_cut = layout.fit in CROPPING_FITS
    in_vain = {*_MISTAKEN_NAMES}
    if not is_cut:
        in_vain |= {"crop"} if layout.fit in PADDING_FITS else {"crop", "ar", "fill-color"}
    if not (is_cut and crop.lower().startswith("focalpoint")):
        in_vain |= {"fp-x", "fp-y", "fp-z"}
    if not layout.radii and parameters.get("mask", "").lower() != "corners":
        in_vain.add("corner-radius")
    if {word.strip() for word in parameters.get("auto", "").lower().split(",")} - _AUTO_WORDS:
        in_vain.add("auto")
    return tuple(name for name, value in parameters.items() if name in in_vain and value.lower() not in _NEUTRAL)

"""Writes a processing as imgix's parameters.

Parameters have a fixed order of steps, and fewer options. So a result is only a proposal: parse it, and compare the
processings.
"""

import math
from decimal import Decimal

from common.dialects.imgix.colours import GAM_PER_DOUBLING
from common.dialects.imgix.layout import BLUR_PER_SIGMA, SHARP_PER_AMOUNT
from common.dialects.imgix.redaction import PARAMETERS
from common.domain.processings.processing import Processing
from common.domain.steps import (
    Blur,
    Brightness,
    Contrast,
    Corners,
    Crop,
    Fit,
    Flip,
    Grayscale,
    Margin,
    Mirror,
    Pad,
    Pixelate,
    Recolor,
    Redact,
    Resize,
    Rotate,
    Saturation,
    Sharpen,
    Step,
    Trim,
)
from common.domain.steps.arguments import CENTER, POSITIONS, plain
from common.formats import Format

Parameters = dict[str, str]

_AMOUNTS: dict[type[Step], tuple[str, int]] = {
    Brightness: ("bri", 1),
    Contrast: ("con", 1),
    Saturation: ("sat", 1),
    Sharpen: ("sharp", SHARP_PER_AMOUNT),
    Blur: ("blur", BLUR_PER_SIGMA),
}


def proposed_parameters(processing: Processing, *, picks_format: bool, has_focus: bool) -> Parameters:
    """Returns the parameters that come nearest to a processing.

    `has_focus`: the image has one, which a crop keeps by default.
    """
    found: Parameters = {}
    for step in processing.steps:
        found |= _resize(step, has_focus) if isinstance(step, Resize) else _step(step, found)
    output = {
        "page": processing.page,
        "video-thumbnail": processing.second is not None and f"{processing.second.normalize():f}",
        "frame": int(processing.first_frame),
        "bg": processing.background,
        "fm": processing.format and format_word(processing.format),
        "q": processing.quality,
        "lossless": int(processing.lossless),
        "cs": processing.keeps_gamut and "origin",
        "auto": picks_format and "format",
    }
    return found | {name: str(value) for name, value in output.items() if value}


def format_word(kind: Format) -> str:
    """Returns the value of `fm` for a format."""
    return "jpg" if kind is Format.JPEG else kind.label


def _resize(step: Resize, has_focus: bool) -> Parameters:
    box = {name: str(side) for name, side in (("w", step.width), ("h", step.height)) if side}
    if step.fit is Fit.STRETCH:
        return box | {"fit": "scale"}
    if step.fit is Fit.FIT:
        return box | ({"fit": "max"} if step.down else {})
    if step.zoom:
        return box | {"fit": "facearea", "facepad": plain(step.zoom)}
    box["fit"] = "min" if step.down else "crop"
    if step.focus is None:
        return box | {"crop": "entropy"}
    if step.focus == CENTER and not has_focus:
        return box
    if name := next((name for name, point in POSITIONS.items() if point == step.focus), None):
        return box | {"crop": name.replace("-", ",")}
    return box | {"crop": "focalpoint", "fp-x": plain(step.focus[0]), "fp-y": plain(step.focus[1])}


def _recolor(step: Recolor) -> Parameters:
    match step.effect:
        case "invert":
            return {"invert": "true"}
        case "gamma":
            return {"gam": plain(round(Decimal(GAM_PER_DOUBLING * math.log2(step.amount)), 3))}
        case "duotone":
            return {"duotone": ",".join(step.colours)} | (
                {"duotone-alpha": plain(step.amount)} if step.amount < 100 else {}
            )
    return {step.effect: plain(step.amount)}


def _step(step: Step, before: Parameters) -> Parameters:
    """`w` and `h` are the sides of the result, so a turn, a canvas and a margin change those that came before."""
    match step:
        case Crop():
            return {"rect": f"{step.x},{step.y},{step.width},{step.height}"}
        case Trim():
            return {"trim": "color", "trim-tol": plain(step.amount)}
        case Flip() | Mirror():
            return {"flip": before.get("flip", "") + ("v" if isinstance(step, Flip) else "h")}
        case Rotate(degrees=180):
            return {"rot": "180"}
        case Rotate():
            turned = {
                "w": before.pop("h", ""),
                "h": before.pop("w", ""),
                "rot": str(360 - step.degrees),
                "rot-type": "pivot",
            }
            return {name: value for name, value in turned.items() if value}
        case Grayscale():
            return {"sat": "-100"}
        case Brightness() | Contrast() | Saturation() | Sharpen() | Blur():
            name, factor = _AMOUNTS[type(step)]
            return {name: plain(Decimal(step.amount * factor))}
        case Recolor():
            return _recolor(step)
        case Redact(area=None) if step.style in PARAMETERS:
            return {PARAMETERS[step.style]: "100"}
        case Pixelate():
            return {"px": str(step.side)}
        case Pad():
            keeps_size = before.get("fit") == "max" or not before.keys() & {"w", "h"}
            return {"w": str(step.width), "h": str(step.height), "fit": "fillmax" if keeps_size else "fill"}
        case Margin() if step.top == step.right == step.bottom == step.left:
            return {name: str(int(before[name]) + 2 * step.top) for name in "wh" if name in before} | {
                "pad": str(step.top)
            }
        case Corners():
            return {"corner-radius": ",".join(map(str, step.radii[:1] if len(set(step.radii)) == 1 else step.radii))}
    return {}

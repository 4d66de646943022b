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
        found = _with_step(found, step, has_focus)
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


def _with_step(before: Parameters, step: Step, has_focus: bool) -> Parameters:
    """Returns the parameters of the earlier steps and this one together. Some steps change the earlier values."""
    match step:
        case Resize():
            return before | _resize(step, has_focus)
        case Flip():
            return _with_flip(before, "v")
        case Mirror():
            return _with_flip(before, "h")
        case Rotate():
            return _with_rotation(before, step)
        case Pad():
            return _with_canvas(before, step)
        case Margin() if step.top == step.right == step.bottom == step.left:
            return _with_margin(before, step.top)
    return before | _step(step)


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


def _step(step: Step) -> Parameters:
    """Returns the parameters for a step that doesn't depend on earlier ones. They are empty if imgix has none."""
    match step:
        case Crop():
            return {"rect": f"{step.x},{step.y},{step.width},{step.height}"}
        case Trim():
            return {"trim": "color", "trim-tol": plain(step.amount)}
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
        case Corners():
            are_alike = len(set(step.radii)) == 1
            radii = step.radii[:1] if are_alike else step.radii
            return {"corner-radius": ",".join(map(str, radii))}
    return {}


def _with_flip(before: Parameters, axis: str) -> Parameters:
    return before | {"flip": before.get("flip", "") + axis}


def _with_rotation(before: Parameters, step: Rotate) -> Parameters:
    """Adds `rot`, which turns anticlockwise. `w` and `h` are the result's sides, so a quarter turn swaps them."""
    if step.degrees == 180:
        return before | {"rot": "180"}

    turned = {name: value for name, value in before.items() if name not in ("w", "h")}
    if "h" in before:
        turned["w"] = before["h"]
    if "w" in before:
        turned["h"] = before["w"]
    return turned | {"rot": str(360 - step.degrees), "rot-type": "pivot"}


def _with_canvas(before: Parameters, step: Pad) -> Parameters:
    """Makes `w` and `h` the canvas's sides. The picture is enlarged to them only if an earlier resize may enlarge."""
    is_resized = "w" in before or "h" in before
    may_enlarge = is_resized and before.get("fit") != "max"
    return before | {"w": str(step.width), "h": str(step.height), "fit": "fill" if may_enlarge else "fillmax"}


def _with_margin(before: Parameters, margin: int) -> Parameters:
    """Adds `pad`. It lies within `w` and `h`, so they grow by it on both sides."""
    grown = {name: str(int(before[name]) + 2 * margin) for name in ("w", "h") if name in before}
    return before | grown | {"pad": str(margin)}

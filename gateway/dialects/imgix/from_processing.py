"""Writes a processing as imgix's parameters: a resize to a width of 400 in WebP becomes `w=400&fm=webp`.

imgix's parameters run in a fixed order and have fewer options than steps do, so not every processing can be written.
The result is only a proposal. The caller must parse it again, and check that it gives the same processing.
"""

import math
from decimal import Decimal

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
from common.domain.steps.arguments import CENTER, POSITIONS, Point, plain
from common.formats import Format
from gateway.dialects.imgix.colours import GAM_PER_DOUBLING
from gateway.dialects.imgix.filters import BLUR_PER_SIGMA, SHARP_PER_AMOUNT
from gateway.dialects.imgix.redaction import PARAMETERS

Parameters = dict[str, str]

# For each step with an amount: its parameter, and the factor that converts the amount to the parameter's value.
_PARAMETER_AND_FACTOR: dict[type[Step], tuple[str, int]] = {
    Brightness: ("bri", 1),
    Contrast: ("con", 1),
    Saturation: ("sat", 1),
    Sharpen: ("sharp", SHARP_PER_AMOUNT),
    Blur: ("blur", BLUR_PER_SIGMA),
}


def proposed_parameters(processing: Processing, *, picks_format: bool, has_focus: bool) -> Parameters:
    """Returns the parameters that come nearest to a processing.

    Args:
        picks_format: The format is to depend on what the client accepts.
        has_focus: The image has a stored focus point. A crop keeps that point by default, so a centred crop must then
            say `crop=center`.
    """
    parameters: Parameters = {}
    for step in processing.steps:
        parameters = _with_step(parameters, step, has_focus)
    return parameters | _output_parameters(processing, picks_format=picks_format)


def _output_parameters(processing: Processing, *, picks_format: bool) -> Parameters:
    """Returns the parameters that make no step, such as the format. Options that aren't set are left out."""
    values = {
        "page": processing.page,
        "video-thumbnail": None if processing.second is None else f"{processing.second.normalize():f}",
        "frame": int(processing.first_frame),
        "bg": processing.background,
        "fm": format_word(processing.format) if processing.format else None,
        "q": processing.quality,
        "lossless": int(processing.lossless),
        "cs": "origin" if processing.keeps_gamut else None,
        "auto": "format" if picks_format else None,
    }
    return {name: str(value) for name, value in values.items() if value}


def format_word(kind: Format) -> str:
    """Returns the value of `fm` for a format."""
    return "jpg" if kind is Format.JPEG else kind.label


def _with_step(parameters: Parameters, step: Step, has_focus: bool) -> Parameters:
    """Adds a step to the parameters of the steps before it. A turn, a pad or a margin also changes `w` and `h`."""
    match step:
        case Resize():
            return parameters | _resize_parameters(step, has_focus)
        case Flip():
            return _with_flip(parameters, "v")
        case Mirror():
            return _with_flip(parameters, "h")
        case Rotate():
            return _with_rotation(parameters, step)
        case Pad():
            return _with_canvas(parameters, step)
        case Margin() if step.top == step.right == step.bottom == step.left:
            return _with_margin(parameters, step.top)
    return parameters | _independent_parameters(step)


def _resize_parameters(step: Resize, has_focus: bool) -> Parameters:
    box = {name: str(side) for name, side in (("w", step.width), ("h", step.height)) if side}
    if step.fit is Fit.STRETCH:
        return box | {"fit": "scale"}
    if step.fit is Fit.FIT:
        return box | ({"fit": "max"} if step.down else {})
    if step.zoom:
        return box | {"fit": "facearea", "facepad": plain(step.zoom)}
    # Without a position, a URL's crop follows the focus.
    position = {} if step.follows_focus else _crop_parameters(step.focus, has_focus or step.keeps_middle)
    return box | {"fit": "min" if step.down else "crop"} | position


def _crop_parameters(focus: Point | None, names_center: bool) -> Parameters:
    """Returns the parameters that say which part a crop keeps. Without a `focus`, the worker searches for it."""
    if focus is None:
        return {"crop": "entropy"}
    if focus == CENTER and not names_center:
        return {}
    for name, point in POSITIONS.items():
        if point == focus:
            return {"crop": name.replace("-", ",")}  # `top-left` becomes `top,left`
    x, y = focus
    return {"crop": "focalpoint", "fp-x": plain(x), "fp-y": plain(y)}


def _recolor_parameters(step: Recolor) -> Parameters:
    match step.effect:
        case "invert":
            return {"invert": "true"}
        case "gamma":
            return {"gam": plain(round(Decimal(GAM_PER_DOUBLING * math.log2(step.amount)), 3))}
        case "duotone":
            parameters = {"duotone": ",".join(step.colours)}
            if step.amount < 100:
                parameters["duotone-alpha"] = plain(step.amount)
            return parameters
    return {step.effect: plain(step.amount)}


def _independent_parameters(step: Step) -> Parameters:
    """Returns the parameters for a step that doesn't depend on earlier steps, or {} if imgix can't express it."""
    match step:
        case Crop():
            return {"rect": f"{step.x},{step.y},{step.width},{step.height}"}
        case Trim(colour="transparent"):
            return {"trim": "alpha", "trim-alpha": plain(step.amount)}
        case Trim():
            return {"trim": "color", "trim-tol": plain(step.amount)}
        case Grayscale():
            return {"sat": "-100"}
        case Brightness() | Contrast() | Saturation() | Sharpen() | Blur():
            name, factor = _PARAMETER_AND_FACTOR[type(step)]
            return {name: plain(Decimal(step.amount * factor))}
        case Recolor():
            return _recolor_parameters(step)
        case Redact(area=None) if step.style in PARAMETERS:  # Without an area, the step hides faces.
            return {PARAMETERS[step.style]: "100"}
        case Pixelate():
            return {"px": str(step.side)}
        case Corners():
            are_all_equal = len(set(step.radii)) == 1
            radii = step.radii[:1] if are_all_equal else step.radii
            return {"mask": "corners", "corner-radius": ",".join(map(str, radii))}
    return {}


def _with_flip(parameters: Parameters, axis: str) -> Parameters:
    return parameters | {"flip": parameters.get("flip", "") + axis}


def _with_rotation(parameters: Parameters, step: Rotate) -> Parameters:
    """Adds `rot`, which turns anticlockwise. `w` and `h` are the result's sides, so a quarter turn swaps them."""
    if step.degrees == 180:
        return parameters | {"rot": "180"}

    turned = {name: value for name, value in parameters.items() if name not in ("w", "h")}
    if "h" in parameters:
        turned["w"] = parameters["h"]
    if "w" in parameters:
        turned["h"] = parameters["w"]
    return turned | {"rot": str(360 - step.degrees), "rot-type": "pivot"}


def _with_canvas(parameters: Parameters, step: Pad) -> Parameters:
    """Makes `w` and `h` the canvas's sides. The picture is enlarged to them only if an earlier resize may enlarge."""
    is_resized = "w" in parameters or "h" in parameters
    may_enlarge = is_resized and parameters.get("fit") != "max"
    return parameters | {"w": str(step.width), "h": str(step.height), "fit": "fill" if may_enlarge else "fillmax"}


def _with_margin(parameters: Parameters, margin: int) -> Parameters:
    """Adds `pad`, which imgix counts as a part of `w` and `h`: `w=400` with a margin of 10 is `w=420&pad=10`."""
    grown = {name: str(int(parameters[name]) + 2 * margin) for name in ("w", "h") if name in parameters}
    return parameters | grown | {"pad": str(margin)}

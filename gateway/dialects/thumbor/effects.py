"""Writes the steps for thumbor's effects: the filters that work on the resized picture, such as `blur` or `fill`.

thumbor paints a filter's colour at once. Here, `fill` and `round_corner` add transparent pixels, and the background
colours them after all steps. So each later effect that changes colours must change the background too: in
`fill(red):grayscale()`, the background becomes gray.

The *box* is the size that the URL asks for. The `Plan` collects the steps, and tracks the size and the background.
"""

from gateway.dialects.thumbor.filters import Colour, Effect
from gateway.dialects.thumbor.plan import Plan

_MIDDLE_GRAY = 128
_LEVELS_PER_PERCENT = 2.55


def apply_effect(plan: Plan, effect: Effect) -> None:
    """Adds the steps for one effect to the plan."""
    match effect.name:
        case "watermark" if effect.mark:
            plan.add(effect.mark.placeholder_step.canonical)
        case "upscale":
            _upscale(plan)
        case "proportion":
            _shrink(plan, effect.amount)
        case "fill":
            _fill(plan, effect)
        case "background_color":
            plan.offer_background(effect.colour)
        case "round_corner":
            _round_corners(plan, effect)
        case "colorize" if effect.colour:
            _colorize(plan, effect.colour, percent=effect.amount)
        case _:
            _add_step_of_same_name(plan, effect)


def _upscale(plan: Plan) -> None:
    """Enlarges a picture that is smaller than the box on both sides, until it fits the box."""
    box_width, box_height = plan.box
    if plan.is_trimmed:
        if box_width and box_height:
            plan.add(f"resize:{box_width}x{box_height}")
        return

    width, height = plan.size
    if width >= box_width or height >= box_height:
        return
    is_wider_than_box = width * box_height >= height * box_width
    if is_wider_than_box:
        plan.scale(box_width, height * box_width // width)
    else:
        plan.scale(width * box_height // height, box_height)


def _shrink(plan: Plan, factor: float) -> None:
    """Scales the picture down, unless a side would be shorter than a pixel."""
    width, height = plan.size
    if min(width, height) * factor >= 1:
        plan.scale(int(width * factor), int(height * factor))


def _fill(plan: Plan, effect: Effect) -> None:
    """Gives the picture the size of the box, and colours the pixels that this adds."""
    if effect.fills_transparent:
        plan.offer_background(effect.colour)
    if plan.is_trimmed and not all(plan.box):
        return  # the box's open side would come from the trimmed size, which only the worker knows

    width, height = plan.size
    box_width, box_height = plan.box
    canvas_width = box_width or width
    canvas_height = box_height or height
    if width > canvas_width or height > canvas_height:
        left = _centred_start(width, canvas_width)
        top = _centred_start(height, canvas_height)
        plan.add(f"crop:{min(width, canvas_width)}x{min(height, canvas_height)}+{left}+{top}")
    if plan.is_trimmed or plan.size != (canvas_width, canvas_height):
        plan.add(f"pad:{canvas_width}x{canvas_height}")
        plan.offer_background(effect.colour)


def _centred_start(side: int, canvas_side: int) -> int:
    """Returns where a centred crop to `canvas_side` begins. As in thumbor, half a pixel is rounded up."""
    return max(0, (side - canvas_side + 1) // 2)


def _round_corners(plan: Plan, effect: Effect) -> None:
    radius = min(int(effect.amount), min(plan.size) // 2)
    if radius:
        plan.add(f"corners:{radius}")
        plan.offer_background(effect.colour)


def _colorize(plan: Plan, colour: Colour, *, percent: float) -> None:
    alpha = round(255 * percent / 100)
    plan.add(f"overlay:{bytes(colour).hex()}{alpha:02x}:keep-alpha")
    if plan.background:
        plan.background = _mix(plan.background, colour, percent / 100)


def _add_step_of_same_name(plan: Plan, effect: Effect) -> None:
    """Adds an effect such as `blur` or `grayscale`, whose step has the filter's name, and adjusts the background."""
    plan.add(f"{effect.name}:{effect.amount:g}" if effect.amount else effect.name)
    if plan.background:
        plan.background = _colour_after(effect, plan.background)


def _mix(colour: Colour, added: Colour, share: float) -> Colour:
    red, green, blue = (round(own + (other - own) * share) for own, other in zip(colour, added, strict=True))
    return red, green, blue


def _colour_after(effect: Effect, colour: Colour) -> Colour:
    """Returns the colour that an effect makes of a flat area."""
    red, green, blue = colour
    gray = 0.299 * red + 0.587 * green + 0.114 * blue  # the luma of ITU-R BT.601
    factor = 1 + effect.amount / 100
    match effect.name:
        case "grayscale":
            levels = [gray, gray, gray]
        case "brightness":
            levels = [level + _LEVELS_PER_PERCENT * effect.amount for level in colour]
        case "contrast":
            levels = [_MIDDLE_GRAY + (level - _MIDDLE_GRAY) * factor for level in colour]
        case "saturation":
            levels = [gray + (level - gray) * factor for level in colour]
        case _:
            return colour
    red, green, blue = (max(0, min(255, round(level))) for level in levels)
    return red, green, blue

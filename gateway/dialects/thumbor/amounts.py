"""Converts the arguments of a thumbor filter to the *amount* of the step that does the filter's work.

The units often differ. For example, `rotate(90)` becomes the step `rotate:270`, and `saturation(1.5)` becomes
`saturation:50`. The upper limits in this module are the largest amounts that the steps accept.
"""

import math

from gateway.dialects.thumbor.syntax import clamp, number_of

_MAX_BLUR_RADIUS = 150
# A smaller sigma or amount of sharpening changes nothing.
_LEAST_VISIBLE = 0.1


def step_amount(name: str, arguments: tuple[str, ...]) -> float:
    """Converts a filter's arguments to its step's argument, within the step's limits. 0 means no change."""
    number = number_of(arguments[0])
    match name:
        case "rotate":
            # thumbor rotates counterclockwise, and only by right angles.
            return 0 if number % 90 else -number % 360
        case "proportion":
            return number if 0 < number < 1 else 0
        case "pixelate":
            return min(number, 1000) if number > 1 else 0
        case "brightness":
            return clamp(-100, number, 100)
        case "contrast":
            # thumbor scales by the square of 1 + N/100.
            return min((number + 100) ** 2 // 100 - 100, 300)
        case "saturation":
            return clamp(-100, (number - 1) * 100, 900)
        case "sharpen":
            return _sharpen_amount(number, radius=number_of(arguments[1]))
        case _:  # blur
            sigma = abs(number_of(arguments[1] or "0"))
            return _blur_sigma(radius=int(number), sigma=sigma or number)


def _sharpen_amount(amount: float, *, radius: float) -> float:
    # A larger radius strengthens coarser details than the step does, so it gets a lower amount.
    step_radius = 1.5
    amount = amount * step_radius / max(step_radius, radius)
    return min(amount, 10) if amount >= _LEAST_VISIBLE else 0


def _blur_sigma(*, radius: int, sigma: float) -> float:
    """Returns the sigma of a full Gaussian curve that blurs as much as thumbor's, which is cut off at `radius`."""
    if sigma < _LEAST_VISIBLE:
        return 0
    distances = range(1, min(radius, _MAX_BLUR_RADIUS) + 1)
    weights = {x: math.exp(-((x / sigma) ** 2) / 2) for x in distances}
    # The curve is symmetric, and its centre has the weight 1.
    total_weight = 1 + 2 * sum(weights.values())
    variance = 2 * sum(weight * x * x for x, weight in weights.items()) / total_weight
    full_sigma = math.sqrt(variance)
    return min(full_sigma, 100) if full_sigma >= _LEAST_VISIBLE else 0

"""Reads the options of imgproxy's paid edition that hide a part of the picture, colour it, or shrink its file.

The readers follow imgproxy's documentation. Their results weren't compared with the paid edition's pictures.

A wrong argument raises ValueError. The caller puts the option's name before the message.
"""

from decimal import Decimal

from common.domain.processings.processing import MAX_STEPS
from common.domain.steps import Overlay
from common.domain.steps.overlay import DIRECTIONS, KEEP_ALPHA
from gateway.dialects.imgproxy.option_syntax import (
    LARGEST,
    colour,
    flag,
    from_base64,
    is_off,
    number,
    padded,
    single,
    whole,
)
from gateway.dialects.imgproxy.options import Area, Options

_NUMBERS_PER_AREA = 4
_MIN_CROP_RATIO = 0.0001
_MAX_CROP_RATIO = 10_000


def are_faces(classes: list[str]) -> bool:
    """Returns whether a list of object classes asks only for faces.

    `all` and an empty list count as faces, because imgproxy's default model detects nothing else.
    """
    return set(classes) <= {"face", "all", ""}


def _read_blur_areas(options: Options, arguments: list[str]) -> None:
    """Reads `blur_areas:SIGMA`, followed by `LEFT:TOP:WIDTH:HEIGHT` for each area."""
    sigma, *coordinates = arguments
    if not _is_blur_on(sigma):
        options.hidden_areas = ()
        return

    area_count, left_over = divmod(len(coordinates), _NUMBERS_PER_AREA)
    if left_over or not 1 <= area_count <= MAX_STEPS:
        raise ValueError(
            "takes a sigma, and the left, top, width and height of a few areas, as in ba:10:0.1:0.2:0.3:0.3"
        )
    fractions = [number(text, 0, 1) for text in coordinates]
    starts = range(0, len(fractions), _NUMBERS_PER_AREA)
    options.hidden_areas = tuple(Area(*fractions[start : start + _NUMBERS_PER_AREA]) for start in starts)


def _read_blur_detections(options: Options, arguments: list[str]) -> None:
    """Reads `blur_detections:SIGMA:CLASS…`. The sigma only turns the hiding on or off."""
    sigma, *classes = arguments
    options.hides_faces = _is_blur_on(sigma)
    options.unsupported.pop("blur_detections", None)
    if options.hides_faces and not are_faces(classes):
        options.unsupported["blur_detections"] = "blur_detections of other classes than face"


def _is_blur_on(sigma: str) -> bool:
    return not is_off(sigma) and number(sigma) > 0


def _read_colorize(options: Options, arguments: list[str]) -> None:
    """Reads `colorize:OPACITY:COLOUR:KEEP_ALPHA`."""
    if is_off(arguments[0]):
        options.colorize = None
        return

    opacity, hex_colour, keeps_alpha = padded(arguments, 3)
    blend = KEEP_ALPHA if flag(keeps_alpha) else ""
    options.colorize = Overlay(colour=_rgba(hex_colour, opacity), blend=blend)


def _read_gradient(options: Options, arguments: list[str]) -> None:
    """Reads `gradient:OPACITY:COLOUR:DIRECTION:START:STOP`."""
    if is_off(arguments[0]):
        options.gradient = None
        return

    opacity, hex_colour, direction, start_text, stop_text = padded(arguments, 5)
    degrees = _gradient_degrees(direction or "0")
    start = _gradient_position(start_text or "0")
    stop = _gradient_position(stop_text or "1")
    options.gradient = Overlay(colour=_rgba(hex_colour, opacity), degrees=degrees, start=start, stop=stop)


def _gradient_degrees(direction: str) -> int:
    if direction in DIRECTIONS:
        return DIRECTIONS[direction]
    return round(number(direction, -LARGEST)) % 360


def _gradient_position(text: str) -> Decimal:
    fraction = abs(number(text, 0, 1))  # turns `-0` into 0, because the step's syntax allows no minus
    return Decimal(f"{fraction:.3f}")


def _rgba(hex_colour: str, opacity: str) -> str:
    """Joins a colour and an opacity as RRGGBBAA: `f00` and `0.5` give `ff000080`. The default colour is black."""
    rgb = colour(hex_colour or "000")
    alpha = round(255 * number(opacity, 0, 1))
    return f"{rgb}{alpha:02x}"


def _read_crop_aspect_ratio(options: Options, arguments: list[str]) -> None:
    """Reads `crop_aspect_ratio:RATIO:ENLARGE`."""
    if is_off(arguments[0]):
        options.crop_ratio = 0
        return

    ratio, enlarge = padded(arguments, 2)
    options.crop_ratio = number(ratio, _MIN_CROP_RATIO, _MAX_CROP_RATIO)
    options.enlarges_crop = flag(enlarge)


def _read_autoquality(options: Options, arguments: list[str]) -> None:
    """Reads `autoquality:METHOD:TARGET:MIN_QUALITY:MAX_QUALITY:ALLOWED_ERROR`. Only the method `size` has an effect."""
    method, target, _, max_quality, _ = padded(arguments, 5)
    options.autoquality_bytes = 0
    options.autoquality_maximum = 0
    options.ignored.pop("autoquality", None)
    if method == "none" or all(map(is_off, arguments)):
        return

    if method == "size":
        options.autoquality_bytes = whole(target, 1)
        options.autoquality_maximum = whole(max_quality or "0", 0, 100)
    elif method in ("dssim", "ml", ""):  # an empty method means the one in imgproxy's settings
        options.ignored["autoquality"] = "autoquality"
    else:
        raise ValueError("takes the methods none, size, dssim and ml")


def _read_background_alpha(options: Options, arguments: list[str]) -> None:
    options.background_alpha = number(single(arguments) or "1", 0, 1)


def _read_disable_animation(options: Options, arguments: list[str]) -> None:
    options.is_still = flag(arguments[0])


def _read_fallback_image_url(options: Options, arguments: list[str]) -> None:
    options.fallback = from_base64(single(arguments))


READERS = {
    "blur_areas": _read_blur_areas,
    "blur_detections": _read_blur_detections,
    "colorize": _read_colorize,
    "gradient": _read_gradient,
    "crop_aspect_ratio": _read_crop_aspect_ratio,
    "disable_animation": _read_disable_animation,
    "autoquality": _read_autoquality,
    "background_alpha": _read_background_alpha,
    "fallback_image_url": _read_fallback_image_url,
}

"""Reads one option of imgproxy into `Options`.

Each option has a *reader*: a function that takes the option's arguments and sets the fields of `Options`. In most
options, an empty argument keeps the earlier value, so `s:300:200/s::100` asks for 300 x 100 pixels.

A wrong argument raises ValueError. The caller puts the option's name before the message.
"""

from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from urllib.parse import unquote

from common.domain.steps.output import MAX_PAGE
from common.formats import OUTPUTS, Format
from gateway.dialects.imgproxy import option_names as names
from gateway.dialects.imgproxy.gravity import ANCHORS, Axis, Gravity
from gateway.dialects.imgproxy.option_syntax import (
    LARGEST,
    colour,
    factor,
    flag,
    from_base64,
    is_off,
    number,
    padded,
    single,
    whole,
)
from gateway.dialects.imgproxy.options import Margins, Options
from gateway.dialects.imgproxy.paid_options import READERS as PAID_READERS
from gateway.dialects.imgproxy.paid_options import are_faces
from gateway.dialects.imgproxy.watermark import READERS as MARK_READERS

_LONGEST_FILENAME = 200
_LATEST_TIMESTAMP = int(datetime(9999, 1, 1, tzinfo=UTC).timestamp())
_RESIZING_TYPES = ("fit", "fill", "fill-down", "force", "auto")
_FORMATS = OUTPUTS | {"jpg": Format.JPEG}
# imgproxy accepts these names too, but they name no format that this service writes.
_IMGPROXY_ONLY_FORMATS = ("heic", "best", "mp4")

Reader = Callable[[Options, list[str]], None]


def apply_option(options: Options, name: str, arguments: list[str]) -> None:
    """Changes `options` as one option asks. `name` is the option's long name.

    `preset`, `cachebuster` and the `-` between pipelines change nothing here.
    """
    if name in _READERS:
        _READERS[name](options, arguments)
    elif name in names.UNSUPPORTED:
        _update_report(options.unsupported, name, applies=not is_off(arguments[0]))
    elif name in names.IGNORED:
        _update_report(options.ignored, name, applies=not all(map(is_off, arguments)))
    elif name in names.ALWAYS_ON:
        # The service always does what these options ask for, so only turning one off is ignored.
        _update_report(options.ignored, name, applies=not flag(single(arguments)))
    elif name == "adjust":
        # The parser splits a valid `adjust` into its three options, so only an invalid one gets here.
        raise ValueError("takes at most 3 arguments: brightness, contrast and saturation")


def _update_report(reports: dict[str, str], option: str, *, applies: bool, text: str = "") -> None:
    """Adds an option to `options.unsupported` or `options.ignored`, whichever is passed as `reports`.

    If `applies` is false, the option is removed instead: in `raw:1/raw:0`, the second use cancels the first.
    """
    if applies:
        reports[option] = text or option
    else:
        reports.pop(option, None)


def _field_reader(field: str, convert: Callable[[str], object]) -> Reader:
    """Returns the reader of an option that has one argument and sets one field."""

    def read(options: Options, arguments: list[str]) -> None:
        setattr(options, field, convert(single(arguments)))

    return read


def _resizing_type(text: str) -> str:
    if text not in _RESIZING_TYPES:
        raise ValueError(f"takes the types {', '.join(_RESIZING_TYPES)}")
    return text


def _degrees(text: str) -> int:
    degrees = whole(text, -LARGEST, LARGEST)
    if degrees % 90:
        raise ValueError("takes a multiple of 90 degrees")
    return degrees % 360


def _expiry(text: str) -> datetime | None:
    """Converts a Unix timestamp. Returns None for 0 or less, which means that the URL never expires."""
    seconds = whole(text, -LARGEST)
    if seconds <= 0:
        return None
    return datetime.fromtimestamp(min(seconds, _LATEST_TIMESTAMP), UTC)


def _format(text: str) -> Format | None:
    """Returns the format with this name, or None if only imgproxy knows it."""
    name = text.lower()
    if name not in _FORMATS and name not in _IMGPROXY_ONLY_FORMATS:
        raise ValueError(f"takes the formats {', '.join(_FORMATS)}")
    return _FORMATS.get(name)


def _gravity(arguments: list[str], previous: Gravity | None) -> Gravity:
    """Converts `TYPE:X_OFFSET:Y_OFFSET`, or the focus point `fp:X:Y`. An omitted offset comes from `previous`."""
    kind, x_text, y_text = padded(arguments, 3)
    if kind not in ANCHORS:
        raise ValueError(f"takes the gravities {', '.join(ANCHORS)}; for a crop also sm, without offsets")
    if kind == "fp" and len(arguments) != 3:
        raise ValueError("takes a focus point as fp:X:Y, each from 0 to 1")

    minimum, maximum = (0, 1) if kind == "fp" else (-LARGEST, LARGEST)
    defaults = previous or Gravity()
    x_offset = number(x_text, minimum, maximum) if x_text else defaults.x.offset
    y_offset = number(y_text, minimum, maximum) if y_text else defaults.y.offset
    x_anchor, y_anchor = ANCHORS[kind]
    return Gravity(Axis(x_anchor, x_offset), Axis(y_anchor, y_offset))


def _crop_gravity(options: Options, option: str, arguments: list[str], previous: Gravity | None) -> Gravity | None:
    """Converts the gravity of a crop, which may also be `sm` (smart) or `obj` (detected objects).

    The service detects only faces, so it reports other objects as unsupported.
    """
    kind, *classes = arguments
    finds_faces = kind == "obj" and are_faces(classes)
    finds_other_objects = kind in ("obj", "objw") and not finds_faces
    _update_report(options.unsupported, option, applies=finds_other_objects, text=f"gravity:{kind}")
    if finds_faces:
        return Gravity(is_smart=True, keeps_faces=True)
    if finds_other_objects:
        return previous
    if arguments == ["sm"]:
        return Gravity(is_smart=True)
    return _gravity(arguments, previous)


def _read_resize(options: Options, arguments: list[str]) -> None:
    """Reads `resize:TYPE`, followed by the arguments of `size`."""
    resizing_type, *_ = padded(arguments, 8)
    if resizing_type:
        options.resizing_type = _resizing_type(resizing_type)
    _read_size(options, arguments[1:])


def _read_size(options: Options, arguments: list[str]) -> None:
    """Reads `size:WIDTH:HEIGHT:ENLARGE`, followed by the arguments of `extend`."""
    width, height, enlarge, extend, *_ = padded(arguments, 7)
    if width:
        options.width = whole(width)
    if height:
        options.height = whole(height)
    if enlarge:
        options.enlarge = flag(enlarge)
    if extend:
        _read_extend(options, arguments[3:])


def _read_zoom(options: Options, arguments: list[str]) -> None:
    """Reads `zoom:X:Y`. A single factor applies to both sides."""
    x, y = padded(arguments, 2)
    options.zoom_x = factor(x)
    options.zoom_y = factor(y) if len(arguments) == 2 else options.zoom_x


def _read_gravity(options: Options, arguments: list[str]) -> None:
    options.gravity = _crop_gravity(options, "gravity", arguments, options.gravity)


def _read_crop(options: Options, arguments: list[str]) -> None:
    """Reads `crop:WIDTH:HEIGHT`, followed by a gravity."""
    options.crop_width = number(arguments[0])
    if len(arguments) > 1:
        options.crop_height = number(arguments[1])
    if len(arguments) > 2:
        options.crop_gravity = _crop_gravity(options, "crop", arguments[2:], options.crop_gravity)


def _read_extend(options: Options, arguments: list[str]) -> None:
    """Reads `extend:IS_ON`, followed by a gravity."""
    is_on, *gravity = arguments
    options.extend = flag(is_on)
    if gravity:
        options.extend_gravity = _gravity(gravity, options.extend_gravity)


def _read_extend_aspect_ratio(options: Options, arguments: list[str]) -> None:
    is_on, *gravity = arguments
    options.extend_aspect_ratio = flag(is_on)
    if gravity:
        options.aspect_gravity = _gravity(gravity, options.aspect_gravity)


def _read_padding(options: Options, arguments: list[str]) -> None:
    """Reads `padding:TOP:RIGHT:BOTTOM:LEFT`. Missing sides follow from the others, as in CSS."""
    top_text, right_text, bottom_text, left_text = padded(arguments, 4)
    top = whole(top_text) if top_text else options.padding.top
    right = whole(right_text) if right_text else top
    bottom = whole(bottom_text) if bottom_text else top
    left = whole(left_text) if left_text else right
    options.padding = Margins(top, right, bottom, left)


def _read_trim(options: Options, arguments: list[str]) -> None:
    """Reads `trim:THRESHOLD:COLOUR:EQUAL_HORIZONTAL:EQUAL_VERTICAL`."""
    threshold, border_colour, equal_x, equal_y = padded(arguments, 4)
    options.trim = number(threshold, -LARGEST) if threshold else None
    options.trim_colour = colour(border_colour) if border_colour else None
    if equal_x:
        options.trim_equal_x = flag(equal_x)
    if equal_y:
        options.trim_equal_y = flag(equal_y)


def _read_flip(options: Options, arguments: list[str]) -> None:
    horizontal, vertical = padded(arguments, 2)
    if horizontal:
        options.mirror = flag(horizontal)
    if vertical:
        options.flip = flag(vertical)


def _read_background(options: Options, arguments: list[str]) -> None:
    match arguments:
        case [""]:
            options.background = None
        case [digits]:
            options.background = colour(digits)
        case [_, _, _]:
            options.background = bytes(whole(level, 0, 255) for level in arguments).hex()
        case _:
            raise ValueError("takes a colour as RRGGBB, or as R:G:B")


def _read_contrast(options: Options, arguments: list[str]) -> None:
    contrast = number(single(arguments) or "1")
    # imgproxy has no contrast of 0, so 0 leaves the picture unchanged.
    options.contrast = 1 if contrast == 0 else contrast


def _read_monochrome(options: Options, arguments: list[str]) -> None:
    intensity, tint = padded(arguments, 2)
    if tint:
        options.monochrome_colour = colour(tint)
    options.monochrome_intensity = 0 if is_off(intensity) else number(intensity, 0, 1)


def _read_duotone(options: Options, arguments: list[str]) -> None:
    intensity, dark, light = padded(arguments, 3)
    if dark:
        options.duotone_dark = colour(dark)
    if light:
        options.duotone_light = colour(light)
    options.duotone_intensity = 0 if is_off(intensity) else number(intensity, 0, 1)


def _read_format(options: Options, arguments: list[str]) -> None:
    name = single(arguments).lower()
    options.format = _format(name)
    options.picks_best = name == "best"
    is_unsupported = options.format is None and not options.picks_best
    _update_report(options.unsupported, "format", applies=is_unsupported, text=f"format:{name}")


def _read_format_quality(options: Options, arguments: list[str]) -> None:
    if len(arguments) % 2:
        raise ValueError("takes pairs of a format and a quality, as in fq:jpeg:80:webp:70")
    for name, quality_text in zip(arguments[::2], arguments[1::2], strict=True):
        quality = whole(quality_text, 0, 100)
        kind = _format(name)
        if kind:
            options.format_qualities[kind] = quality


def _read_filename(options: Options, arguments: list[str]) -> None:
    """Reads `filename:NAME:IS_BASE64`, and drops unprintable characters, because the name goes into a header."""
    text, is_base64 = padded(arguments, 2)
    name = from_base64(text).decode(errors="replace") if flag(is_base64) else unquote(text)
    printable_name = "".join(filter(str.isprintable, name[:_LONGEST_FILENAME]))
    options.filename = printable_name or None


_READERS: dict[str, Reader] = {
    "resize": _read_resize,
    "size": _read_size,
    "resizing_type": _field_reader("resizing_type", _resizing_type),
    "width": _field_reader("width", whole),
    "height": _field_reader("height", whole),
    "min-width": _field_reader("min_width", whole),
    "min-height": _field_reader("min_height", whole),
    "max_result_dimension": _field_reader("max_result_dimension", whole),
    "zoom": _read_zoom,
    "dpr": _field_reader("dpr", factor),
    "enlarge": _field_reader("enlarge", flag),
    "extend": _read_extend,
    "extend_aspect_ratio": _read_extend_aspect_ratio,
    "gravity": _read_gravity,
    "crop": _read_crop,
    "trim": _read_trim,
    "padding": _read_padding,
    "rotate": _field_reader("rotate", _degrees),
    "flip": _read_flip,
    "auto_rotate": _field_reader("auto_rotate", flag),
    "brightness": _field_reader("brightness", lambda text: whole(text or "0", -255, 255)),
    "contrast": _read_contrast,
    "saturation": _field_reader("saturation", lambda text: number(text or "1")),
    "monochrome": _read_monochrome,
    "duotone": _read_duotone,
    "strip_color_profile": _field_reader("keeps_gamut", lambda text: not flag(text)),
    "background": _read_background,
    "blur": _field_reader("blur", number),
    "sharpen": _field_reader("sharpen", number),
    "pixelate": _field_reader("pixelate", whole),
    "quality": _field_reader("quality", partial(whole, maximum=100)),
    "format_quality": _read_format_quality,
    "max_bytes": _field_reader("max_bytes", whole),
    "format": _read_format,
    "max_animation_frames": _field_reader("max_animation_frames", partial(whole, minimum=1)),
    "page": _field_reader("page", lambda text: 0 if is_off(text) else whole(text, 0, MAX_PAGE - 1)),
    "video_thumbnail_second": _field_reader("second", lambda text: number(text) if text else None),
    "expires": _field_reader("expires_at", _expiry),
    "filename": _read_filename,
    "return_attachment": _field_reader("is_attachment", flag),
    **MARK_READERS,
    **PAID_READERS,
}

"""Writes the steps that give a picture the look that imgproxy would give it.

The steps are written as text, such as `resize:300x200:fill:auto`, and parsed once at the end. Usually geometry.py
computes each size in advance. After a trim only the worker knows the picture's size, so the steps name the box instead.

The *box* is the width and height that the URL asks for. A *fill* scales the picture to cover a box and cuts off the
rest. *Turning* is rotating, mirroring and flipping. A *pipeline* is one part of a URL that is chained with `-`.
"""

from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction

from common.domain.processings.processing import Processing, parse
from common.domain.steps import Step
from common.domain.steps.redact import Redact, covering
from common.formats import Format, Size
from gateway.dialects import Original
from gateway.dialects.imgproxy.geometry import Layout, box_of, layout_of, padding_of
from gateway.dialects.imgproxy.gravity import Anchor, Axis, Gravity
from gateway.dialects.imgproxy.options import LEAST_BLUR, LEAST_SHARPEN, Margins, Options
from gateway.dialects.imgproxy.output import output_steps, underlay_step
from gateway.dialects.imgproxy.watermark import TextWatermark
from gateway.dialects.values import tint

# The largest arguments that the steps accept.
_MAX_TRIM_TOLERANCE = 255
_MAX_BLUR = 100
_MAX_PIXELATE = 1000
_MAX_CONTRAST_PERCENT = 300
_MAX_SATURATION_PERCENT = 900

Watermarks = Sequence[Step | TextWatermark]


def processing_of(
    options: Options, watermarks: Sequence[Watermarks], original: Original, *, usual_quality: int, picks_format: bool
) -> Processing:
    """Turns the pipelines of a URL into one processing for an original.

    Args:
        options: The options of the URL's last pipeline.
        watermarks: For each pipeline, the watermarks that are drawn at its end.
        original: The picture that the URL names.
        usual_quality: The quality in the operator's settings.
        picks_format: Whether the gateway chooses the format for each client.

    Raises:
        InvalidProcessing: A side would be too long, or there are too many steps.
    """
    if options.format is Format.ICO:
        # imgproxy shrinks a picture that is too large for an icon.
        longest = Format.ICO.max_side
        options = replace(options, max_result_dimension=min(options.max_result_dimension or longest, longest))

    steps = _chain_steps(options.pipelines, watermarks, original)
    steps += output_steps(options, original, usual_quality=usual_quality, picks_format=picks_format)
    processing = parse("|".join(steps))
    if options.format is Format.SVG:
        # `parse` doesn't accept `format:svg` together with other steps.
        return replace(processing, format=Format.SVG)
    return processing


def _chain_steps(pipelines: Sequence[Options], watermarks: Sequence[Watermarks], original: Original) -> list[str]:
    """Returns the steps of all pipelines, in order."""
    # A later pipeline measures its `blur_areas` in the cropped picture. If the crop followed the image's focus, the
    # content would move away from under these areas, so the focus is ignored.
    if any(pipeline.hidden_areas for pipeline in pipelines[1:]):
        original = replace(original, focus=None)

    steps: list[str] = []
    for index, pipeline in enumerate(pipelines):
        picture = _picture_after(steps, original)
        # A vector is sharp at any size, so the first pipeline with steps may always enlarge it.
        is_still_vector = original.kind.is_drawn and not steps
        steps += _pipeline_steps(replace(pipeline, enlarge=True) if is_still_vector else pipeline, picture)

        # The output step applies only the last pipeline's background. If the next pipeline changes the colour, this
        # pipeline's background must be drawn now.
        is_last = index == len(pipelines) - 1
        if pipeline.background and not is_last and pipeline.background != pipelines[index + 1].background:
            steps.append(underlay_step(pipeline))

        watermark_steps = [_watermark_step(watermark, steps, original) for watermark in watermarks[index]]
        steps += [step.canonical for step in (pipeline.colorize, pipeline.gradient, *watermark_steps) if step]
    return steps


def _picture_after(steps: list[str], original: Original) -> Original:
    """Returns the picture that the steps leave. It has no focus, because the steps may have moved that point."""
    if not steps:
        return original
    size = parse("|".join(steps)).applied_to(original.kind).size_after(original.size)
    return replace(original, size=size, focus=None)


def _watermark_step(watermark: Step | TextWatermark, earlier_steps: list[str], original: Original) -> Step:
    if isinstance(watermark, TextWatermark):
        return watermark.step_for(_picture_after(earlier_steps, original).size)
    return watermark


def _pipeline_steps(options: Options, picture: Original) -> list[str]:
    """Returns the steps that hide, crop, resize, turn, filter and pad the picture, in imgproxy's order."""
    redactions = _redactions(options, picture.size)
    if options.is_trimmed:
        return [*redactions, *_steps_for_unknown_size(options)]

    layout = layout_of(options, picture.size)
    crop_gravity = options.crop_gravity or options.gravity or Gravity()
    return [
        *redactions,
        *_crop_steps(picture.size, options.turned(layout.cropped), options.unturned(crop_gravity)),
        *_resize_and_turn(options, layout, _focus_gravity(options, picture)),
        *_filters(options),
        *_margin_steps(layout.margins),
    ]


def _redactions(options: Options, size: Size) -> list[str]:
    """Returns the steps for `blur_detections` and `blur_areas`, with the areas converted to pixels."""
    width, height = size
    redactions = [Redact(area=None)] if options.hides_faces else []  # without an area, the step hides faces
    for area in options.hidden_areas:
        if area.width and area.height:
            pixels = covering(area.left * width, area.top * height, area.width * width, area.height * height)
            redactions.append(Redact(area=pixels))
    return [redaction.canonical for redaction in redactions]


def _focus_gravity(options: Options, picture: Original) -> Gravity | None:
    """Returns the image's focus as a gravity. Returns None if it has no focus, or if the URL says what to keep."""
    url_chooses_part = options.gravity or options.has_crop or options.crop_ratio
    if picture.focus is None or url_chooses_part:
        return None
    x, y = picture.focus
    return _point_gravity(float(x), float(y))


def _resize_and_turn(options: Options, layout: Layout, focus: Gravity | None) -> list[str]:
    """Returns the steps that scale the cropped picture, turn it, and cut it to the box."""
    gravity = options.gravity or Gravity()
    # The layout describes the rotated picture, but the resize comes before the rotation.
    scaled = options.turned(layout.scaled)
    visible = options.turned(layout.visible)

    if _is_fill(layout):
        # One fill is faster than a resize and a crop, because the worker doesn't scale the part that is cut off.
        fill_gravity = focus or options.unturned(_without_offsets(gravity, layout))
        return [_fill_step(visible, fill_gravity), *_turn_steps(options)]

    scaling = [] if layout.scaled == layout.cropped else [f"resize:{_size_text(scaled)}:stretch"]
    if focus:
        return [*scaling, *_crop_steps(scaled, visible, focus), *_turn_steps(options)]
    return [*scaling, *_turn_steps(options), *_crop_steps(layout.scaled, layout.visible, gravity, layout.dpr)]


def _is_fill(layout: Layout) -> bool:
    """Returns whether the picture is scaled in proportion, and then cut along exactly one side."""
    scaled_width, scaled_height = layout.scaled
    visible_width, visible_height = layout.visible
    cuts_one_side = (visible_width == scaled_width) != (visible_height == scaled_height)
    return cuts_one_side and layout.keeps_shape and layout.scaled != layout.cropped


def _without_offsets(gravity: Gravity, layout: Layout) -> Gravity:
    """Converts a gravity with offsets to a focus point that keeps the same part, because a fill takes no offsets."""
    if not gravity.is_shifted:
        return gravity
    left, top = gravity.corner(layout.scaled, layout.visible, layout.dpr)
    scaled_width, scaled_height = layout.scaled
    visible_width, visible_height = layout.visible
    return _point_gravity((left + visible_width / 2) / scaled_width, (top + visible_height / 2) / scaled_height)


def _point_gravity(x: float, y: float) -> Gravity:
    return Gravity(Axis(Anchor.POINT, x), Axis(Anchor.POINT, y))


def _crop_steps(whole: Size, part: Size, gravity: Gravity, dpr: float = 1) -> list[str]:
    """Returns the steps that cut a part out of the picture, without scaling it."""
    if part == whole:
        return []
    if not gravity.is_smart:
        left, top = gravity.corner(whole, part, dpr)
        return [f"crop:{_size_text(part)}+{left}+{top}"]

    # Only a fill can choose the part by its content. A fill that keeps the length of one side scales nothing, so each
    # side gets its own fill.
    whole_width, whole_height = whole
    width, height = part
    steps = []
    if width != whole_width:
        steps.append(_fill_step((width, whole_height), gravity))
    if height != whole_height:
        steps.append(_fill_step(part, gravity))
    return steps


def _steps_for_unknown_size(options: Options) -> list[str]:
    """Returns the steps of a pipeline that trims, or follows a trim.

    The result equals imgproxy's if the trimmed picture is large enough for the box, or if it may be enlarged.
    """
    box = box_of(options, options.dpr)
    return [
        *_trim_steps(options),
        *_turn_steps(options),
        *_resize_to_box(options, box),
        *_filters(options),
        *_pad_to_box(options, box),
        *_margin_steps(padding_of(options, options.dpr)),
    ]


def _trim_steps(options: Options) -> list[str]:
    if options.trim is None:
        return []
    tolerance = min(_MAX_TRIM_TOLERANCE, max(0, options.trim))
    step = f"trim:{tolerance:.3f}"
    if options.trim_colour:
        step += f":{options.trim_colour}"
    if options.trim_equal_x:
        step += ":equal-x"
    if options.trim_equal_y:
        step += ":equal-y"
    return [step]


def _resize_to_box(options: Options, box: Size) -> list[str]:
    """Returns the step that resizes a picture of unknown size to the box. `:down` forbids enlarging."""
    width, height = box
    if not width and not height:
        return []

    if not height:
        step = f"resize:{width}"
    elif not width:
        step = f"resize:x{height}"
    elif options.resizing_type == "fit":
        step = f"resize:{_size_text(box)}:fit"
    elif options.resizing_type == "force":
        step = f"resize:{_size_text(box)}:stretch"
    else:
        step = _fill_step(box, options.gravity or Gravity())
    return [step if options.enlarge else f"{step}:down"]


def _pad_to_box(options: Options, box: Size) -> list[str]:
    if not all(box):
        return []
    if options.extend:
        return [f"pad:{_size_text(box)}:{_position_text(options.extend_gravity)}"]
    if options.extend_aspect_ratio and options.resizing_type == "fit":
        return [f"pad:{_size_text(box)}:{_position_text(options.aspect_gravity)}"]
    return []


def _turn_steps(options: Options) -> list[str]:
    steps = []
    if options.rotate:
        steps.append(f"rotate:{options.rotate}")
    if options.mirror:
        steps.append("mirror")
    if options.flip:
        steps.append("flip")
    return steps


def _filters(options: Options) -> list[str]:
    steps = []
    if options.blur >= LEAST_BLUR:
        steps.append(f"blur:{min(_MAX_BLUR, options.blur):.3f}")
    if options.sharpen >= LEAST_SHARPEN:
        # imgproxy takes a sigma, and the step takes an amount. This formula comes nearest to imgproxy on a photo.
        steps.append(f"sharpen:{2 - 0.9 / options.sharpen:.2f}")
    if options.pixelate > 1:
        steps.append(f"pixelate:{min(_MAX_PIXELATE, options.pixelate)}")
    return steps + _colour_filters(options)


def _colour_filters(options: Options) -> list[str]:
    """Converts imgproxy's levels and factors to the percentages that the steps take."""
    steps = []
    if options.brightness:
        steps.append(f"brightness:{100 * options.brightness / 255:.3f}")
    if options.contrast != 1:
        steps.append(f"contrast:{min(_MAX_CONTRAST_PERCENT, 100 * (options.contrast - 1)):.3f}")
    if options.saturation != 1:
        steps.append(f"saturation:{min(_MAX_SATURATION_PERCENT, 100 * (options.saturation - 1)):.3f}")
    if options.monochrome_intensity:
        steps.append(tint(options.monochrome_colour, Fraction(options.monochrome_intensity)).canonical)
    if options.duotone_intensity:
        percent = 100 * options.duotone_intensity
        steps.append(f"recolor:duotone:{options.duotone_dark}:{options.duotone_light}:{percent:.3f}")
    return steps


def _margin_steps(margins: Margins) -> list[str]:
    if not any(margins):
        return []
    return [f"margin:{margins.top}:{margins.right}:{margins.bottom}:{margins.left}"]


def _fill_step(size: Size, gravity: Gravity) -> str:
    return f"resize:{_size_text(size)}:fill:{_position_text(gravity)}"


def _size_text(size: Size) -> str:
    width, height = size
    return f"{width}x{height}"


def _position_text(gravity: Gravity) -> str:
    """Writes a gravity as a step's position, such as `0.500x1.000` for the middle of the bottom edge."""
    if gravity.is_smart:
        return "faces" if gravity.keeps_faces else "auto"
    return f"{gravity.x.fraction:.3f}x{gravity.y.fraction:.3f}"

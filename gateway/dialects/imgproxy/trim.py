"""Finds the options that can't go with `trim`.

The gateway writes the steps before the picture is decoded, but only the worker learns the size that a trim leaves. An
option that depends on this size is refused, or ignored if it only moves the picture.
"""

from gateway.dialects.imgproxy.gravity import Gravity
from gateway.dialects.imgproxy.options import Options
from gateway.dialects.notes import IgnoredUse, Note


def impossible_with_trim(options: Options) -> list[str]:
    """Returns the options of a pipeline that must be refused, such as "trim with crop"."""
    if not options.is_trimmed:
        return []

    follows_trim = any(pipeline.trim is not None for pipeline in options.earlier_pipelines)
    asked_sides = bool(options.width) + bool(options.height)
    zoom_stretches = options.zoom_x != options.zoom_y
    dpr_scales = options.dpr < 1 or (options.dpr > 1 and options.enlarge)
    needs_size = {
        "crop": options.has_crop,
        "crop_aspect_ratio": options.crop_ratio,
        "blur_areas": options.hidden_areas and follows_trim,
        "min-width": options.min_width,
        "min-height": options.min_height,
        "max_result_dimension": options.max_result_dimension,
        "resizing_type:auto": options.resizing_type == "auto" and asked_sides == 2,
        "resizing_type:force": options.resizing_type == "force" and asked_sides == 1,
        "zoom": zoom_stretches or (options.zoom_x != 1 and asked_sides == 0),
        "dpr": dpr_scales and asked_sides == 0,
        "extend": options.extend and asked_sides == 1,
    }
    return [f"trim with {name}" for name, applies in needs_size.items() if applies]


def ignored_with_trim(options: Options) -> list[Note]:
    """Returns a note if a trimmed pipeline has a gravity with offsets. The offsets have no effect."""
    gravities = (options.gravity or Gravity(), options.extend_gravity, options.aspect_gravity)
    if options.is_trimmed and any(gravity.is_shifted for gravity in gravities):
        return [IgnoredUse("trim", condition=" with offsets")]
    return []

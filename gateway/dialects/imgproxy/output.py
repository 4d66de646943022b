"""Chooses the format, the quality and the background as imgproxy does, and writes the steps for them."""

from common.domain.steps.output import MAX_BYTES
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.imgproxy.options import Options

# If the URL names no format, imgproxy keeps only these.
_UNCHANGED_FORMATS = (Format.JPEG, Format.PNG, Format.GIF)
_NEGOTIATED_FORMATS = (Format.WEBP, Format.AVIF, Format.JXL)
# imgproxy's defaults. Its setting for the quality applies to the other formats.
_QUALITIES = {Format.WEBP: 79, Format.AVIF: 63, Format.JXL: 77}


def output_steps(options: Options, original: Original, *, usual_quality: int, picks_format: bool) -> list[str]:
    """Returns the steps that describe the result's file. `processing_of` explains the arguments."""
    is_animated = original.frames > 1 and options.max_animation_frames > 1 and not options.is_still
    kind = options.format or _default_format(options, original, is_animated=is_animated)

    steps = _background_steps(options, kind)
    needs_format_step = options.format or not _is_implied(kind, original, picks_format=picks_format)
    if needs_format_step and kind is not Format.SVG:
        steps.append(f"format:{kind.label}")
    steps.append(f"quality:{_quality(options, kind, usual_quality)}")
    if options.keeps_gamut:
        steps.append("gamut:p3")
    if options.page:
        steps.append(f"page:{options.page + 1}")
    if options.second is not None and original.kind.is_video:
        steps.append(f"second:{abs(options.second):.3f}")
    if original.frames > 1 and not is_animated:
        steps.append("frame:1")

    byte_limits = [limit for limit in (options.max_bytes, options.autoquality_bytes) if limit]
    if byte_limits and min(byte_limits) <= MAX_BYTES:
        steps.append(f"max-bytes:{min(byte_limits)}")
    return steps


def underlay_step(options: Options) -> str:
    """Returns the step that puts the background, with its opacity, under the picture."""
    alpha = round(255 * options.background_alpha)
    return f"overlay:{options.background}{alpha:02x}:under"


def _background_steps(options: Options, kind: Format) -> list[str]:
    if not options.background:
        return []
    if options.background_alpha == 1 or not kind.traits.has_alpha:
        return [f"background:{options.background}"]
    if options.background_alpha == 0:
        return []
    return [underlay_step(options)]


def _default_format(options: Options, original: Original, *, is_animated: bool) -> Format:
    """Returns the format for a URL that names none: the first of JPEG, PNG and GIF that loses nothing."""
    if original.kind in _UNCHANGED_FORMATS:
        return original.kind
    if is_animated:
        return Format.GIF
    if options.background and options.background_alpha == 1:
        return Format.JPEG

    # A TIFF counts as transparent, because its header doesn't say whether it is.
    is_opaque = original.is_photo or original.kind is Format.BMP or original.kind.traits.default_output is Format.JPEG
    adds_canvas = any(pipeline.extend or any(pipeline.padding) for pipeline in options.pipelines)
    return Format.JPEG if is_opaque and not adds_canvas else Format.PNG


def _is_implied(kind: Format, original: Original, *, picks_format: bool) -> bool:
    """Returns whether the service arrives at this default format without a `format` step."""
    if kind is original.kind:
        return True
    if kind is not Format.PNG:
        return False
    # For a client that accepts no newer format, the gateway chooses between JPEG and PNG as imgproxy does.
    gateway_chooses = picks_format and original.kind in _NEGOTIATED_FORMATS
    return gateway_chooses or original.kind.is_drawn


def _quality(options: Options, kind: Format, usual_quality: int) -> int:
    asked = options.quality or options.autoquality_maximum or options.format_qualities.get(kind)
    return asked or _QUALITIES.get(kind, usual_quality)

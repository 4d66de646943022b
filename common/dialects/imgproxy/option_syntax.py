"""Reads the arguments of imgproxy's options. ValueError from here has the end of a sentence that begins with the option.

The names of imgproxy's options, those of its paid edition included. Each entry has the long name first, then the short ones.
"""

import base64
import re

# Far beyond any picture, and small enough that no product of such numbers overflows.
LARGEST = 1_000_000_000
_SMALLEST_FACTOR = 0.000_001

_WHOLE = re.compile(r"[+-]?[0-9]{1,19}")
_NUMBER = re.compile(r"[+-]?([0-9]{1,30}(\.[0-9]{0,30})?|\.[0-9]{1,30})([eE][+-]?[0-9]{1,3})?")


def padded(arguments: list[str], maximum: int) -> list[str]:
    """Returns exactly `maximum` arguments. Those that are left out are empty."""
    if len(arguments) > maximum:
        raise ValueError("takes one argument" if maximum == 1 else f"takes at most {maximum} arguments")
    return arguments + [""] * (maximum - len(arguments))


def whole(text: str, minimum: int = 0, maximum: int = 2**63) -> int:
    if not _WHOLE.fullmatch(text):
        raise ValueError("takes whole numbers")
    if not minimum <= int(text) <= maximum:
        raise ValueError(f"takes whole numbers from {minimum}" + (f" to {maximum}" if maximum < 2**63 else ""))
    return int(text)


def number(text: str, minimum: float = 0, maximum: float = LARGEST) -> float:
    if not _NUMBER.fullmatch(text) or not minimum <= float(text) <= maximum:
        raise ValueError(f"takes numbers from {minimum} to {maximum}")
    return float(text)


def factor(text: str) -> float:
    try:
        return number(text, _SMALLEST_FACTOR)
    except ValueError:
        raise ValueError("takes a factor above 0, such as 1.5") from None


def flag(text: str) -> bool:
    """Any other text is false, as in imgproxy."""
    return text in ("1", "t", "T", "true", "True", "TRUE")


def colour(text: str) -> str:
    """Returns RRGGBB."""
    if not re.fullmatch("[0-9a-fA-F]{3}|[0-9a-fA-F]{6}", text):
        raise ValueError("takes a colour as RGB or RRGGBB, such as ffffff")
    return (text if len(text) == 6 else "".join(2 * digit for digit in text)).lower()


def from_base64(text: str) -> bytes:
    text = text.rstrip("=")
    if not re.fullmatch("[A-Za-z0-9_-]*", text) or len(text) % 4 == 1:
        raise ValueError("takes URL-safe base64")
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))


def _by_spelling(*entries: str) -> dict[str, str]:
    return {alias: entry.split()[0] for entry in entries for alias in entry.split()}


SUPPORTED = _by_spelling(
    *("resize rs", "size s", "resizing_type rt", "width w", "height h", "min-width mw", "min-height mh", "zoom z", "dpr"),
    *("enlarge el", "extend ex", "extend_aspect_ratio extend_ar exar", "gravity g", "crop c", "trim t", "padding pd"),
    *("rotate rot", "flip fl", "background bg", "blur bl", "sharpen sh", "pixelate pix", "watermark wm"),
    *("quality q", "format_quality fq", "max_bytes mb", "format f ext", "max_animation_frames maf", "max_result_dimension mrd"),
    *("preset pr", "cachebuster cb", "expires exp", "filename fn", "return_attachment att"),
    *("auto_rotate ar", "adjust a", "brightness br", "contrast co", "saturation sa", "page pg"),
)
# In an unsigned URL these do nothing, unless the source's `unsigned` has the name beside them.
OPT_IN = {"auto_rotate": "auto-rotate", "brightness": "brightness", "contrast": "contrast", "saturation": "saturation"}
# The service always does what these do when they are on.
ALWAYS_ON = _by_spelling("strip_metadata sm", "strip_color_profile scp")
IGNORED = _by_spelling(
    *("keep_copyright kcr", "preserve_hdr ph", "enforce_thumbnail eth", "dpi", "color_profile cp icc"),
    *("max_src_resolution msr", "max_src_file_size msfs", "max_animation_frame_resolution mafr"),
    *("resizing_algorithm ra", "unsharp_masking ush", "background_alpha bga", "disable_animation da"),
    *("monochrome mc", "duotone dt"),
    *("autoquality aq", "jpeg_options jpgo", "png_options pngo", "webp_options webpo", "avif_options avifo"),
    *("fallback_image_url fiu", "bypass_cache bc", "cache_tags ct"),
)
# These draw on the picture, hide or choose a part of it, check the original, or send its bytes.
LACKING = _by_spelling(
    *("watermark_url wmu", "watermark_text wmt", "watermark_size wms", "watermark_rotate wm_rot wmr"),
    *("watermark_shadow wmsh", "blur_areas ba", "progressive_blur pbl", "blur_detections bd", "draw_detections dd"),
    *("colorize col", "gradient gr", "style st stl", "crop_objects c_obj", "objects_position obj_pos op"),
    *("crop_aspect_ratio crop_ar car", "pages pgs", "video_thumbnail_second vts", "video_thumbnail_keyframes vtk"),
    *("video_thumbnail_tile vtt", "video_thumbnail_animation vta", "hashsum hs", "raw", "skip_processing skp"),
)
LONG_NAMES = SUPPORTED | ALWAYS_ON | IGNORED | LACKING

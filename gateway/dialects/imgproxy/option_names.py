"""The names of imgproxy's options, including the options of its paid edition.

Each table maps every spelling of an option to its long name: `rs` and `resize` both map to `resize`.
"""


def _by_spelling(*options: str) -> dict[str, str]:
    """Builds a table from entries such as "resize rs", which have the long name first."""
    long_names = {}
    for option in options:
        spellings = option.split()
        long_names.update(dict.fromkeys(spellings, spellings[0]))
    return long_names


SUPPORTED = _by_spelling(
    # Size
    "resize rs",
    "size s",
    "resizing_type rt",
    "width w",
    "height h",
    "min-width mw",
    "min-height mh",
    "max_result_dimension mrd",
    "zoom z",
    "dpr",
    "enlarge el",
    # Crop, canvas and orientation
    "gravity g",
    "crop c",
    "crop_aspect_ratio crop_ar car",
    "trim t",
    "extend ex",
    "extend_aspect_ratio extend_ar exar",
    "padding pd",
    "auto_rotate ar",
    "rotate rot",
    "flip fl",
    # Filters and colours
    "blur bl",
    "blur_areas ba",
    "blur_detections bd",
    "sharpen sh",
    "pixelate pix",
    "adjust a",
    "brightness br",
    "contrast co",
    "saturation sa",
    "monochrome mc",
    "duotone dt",
    "colorize col",
    "gradient gr",
    "background bg",
    "background_alpha bga",
    # Watermark
    "watermark wm",
    "watermark_url wmu",
    "watermark_text wmt",
    "watermark_size wms",
    # Output
    "format f ext",
    "quality q",
    "format_quality fq",
    "autoquality aq",
    "max_bytes mb",
    "strip_color_profile scp",
    "max_animation_frames maf",
    "disable_animation da",
    "page pg",
    "video_thumbnail_second vts",
    # Request and response
    "preset pr",
    "cachebuster cb",
    "expires exp",
    "filename fn",
    "return_attachment att",
    "fallback_image_url fiu",
)

# The service always behaves as if this option were on.
ALWAYS_ON = _by_spelling("strip_metadata sm")

# The service accepts these options, but they have no effect.
IGNORED = _by_spelling(
    "keep_copyright kcr",
    "preserve_hdr ph",
    "enforce_thumbnail eth",
    "dpi",
    "color_profile cp icc",
    "max_src_resolution msr",
    "max_src_file_size msfs",
    "max_animation_frame_resolution mafr",
    "resizing_algorithm ra",
    "unsharp_masking ush",
    "jpeg_options jpgo",
    "png_options pngo",
    "webp_options webpo",
    "avif_options avifo",
    "bypass_cache bc",
    "cache_tags ct",
)

# The service refuses these options, because it isn't safe to ignore them. They draw on the picture, hide or choose a
# part of it, check the original, or send the original's bytes.
UNSUPPORTED = _by_spelling(
    "watermark_rotate wm_rot wmr",
    "watermark_shadow wmsh",
    "progressive_blur pbl",
    "draw_detections dd",
    "style st stl",
    "crop_objects c_obj",
    "objects_position obj_pos op",
    "pages pgs",
    "video_thumbnail_keyframes vtk",
    "video_thumbnail_tile vtt",
    "video_thumbnail_animation vta",
    "hashsum hs",
    "raw",
    "skip_processing skp",
)

LONG_NAMES = SUPPORTED | ALWAYS_ON | IGNORED | UNSUPPORTED

# The segment that starts the next pipeline, as in `w:300/-/bl:2`.
CHAIN = "-"

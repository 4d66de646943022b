"""Names the parameters that a URL has in vain. The names come from fixed lists, so a header never holds a visitor's text."""

import re
from collections.abc import Collection

from common.dialects import UrlOptions
from common.dialects.cloudinary.parameters import IGNORED as CLOUDINARY_NAMES
from common.dialects.imgix.names import OPT_IN
from common.dialects.imgix.slips import FACE_SLIPS, MISTAKEN_FITS, SLIP_REASONS
from common.dialects.imgproxy import option_names

_IMGIX = (
    "fit crop fill auto page exp high shad usm usmrad vib nr nrs htn or orient min-w min-h min-width min-height trim-alpha "
    "trim-color trim-md trim-sd fill-max faceindex facepad upscale transparency chromasub colorquant cs dpi fps loop reverse skip "
    # With these, imgix sends another type of file.
    "palette colors faces rasterize-bypass video-thumbnail "
    # These are ignored only after an `&amp;`.
    "w h dpr ar fp-x fp-y fp-z rect flip rot bg fill-color blur sharp bri con sat px corner-radius frame q fm mark txt preset "
    "steps expires s"
)
_IMGPROXY = (
    "strip_metadata keep_copyright preserve_hdr enforce_thumbnail color_profile resizing_algorithm unsharp_masking "
    "fallback_image_url jpeg_options png_options webp_options avif_options format_quality"
)
_THUMBOR = "background_color convolution equalize format noise red_eye rgb round_corner"
_CLOUDINARY = "a_ignore b_auto b_blurred b_gen_fill dpr_auto g_custom w_auto"
_NAMES = frozenset({*OPT_IN, *FACE_SLIPS, *option_names.OPT_IN, *f"{_IMGIX} {_IMGPROXY} {_THUMBOR} {_CLOUDINARY}".split()})
# The dialects' notes are phrases for `check-urls`, such as `fit=clamp` or `a_ignore, unless …`.
_NAME_IN_NOTE = re.compile(r"(?:an unknown value of )?([\w-]*)")


def ignored_names(options: UrlOptions) -> list[str]:
    """Returns the sorted names of the parameters that were ignored although they would change the picture."""
    noted = (found[1] for note in options.ignored if (found := _NAME_IN_NOTE.match(note)))
    return sorted({*options.slips, *(name for name in noted if name in _NAMES or CLOUDINARY_NAMES.fullmatch(name))})


def ignored_reasons(options: UrlOptions, fit: str, unsigned: Collection[str] | None) -> list[str]:
    """Returns a sentence for each of `ignored_names`, with code between backticks.

    `fit`: that parameter's value. `unsigned`: the source's field, or None for a signed URL."""
    notes = {found[1]: note for note in options.ignored if (found := _NAME_IN_NOTE.match(note))}
    return [
        f"Ignored `{name}`: {SLIP_REASONS[name]}." if name in options.slips else _explain(name, notes[name], fit.lower(), unsigned)
        for name in ignored_names(options)
    ]


def _explain(name: str, note: str, fit: str, unsigned: Collection[str] | None) -> str:
    step = OPT_IN.get(name) or option_names.OPT_IN.get(name)
    if note.endswith("after &amp;"):
        return f"Ignored `{name}`: write `&` in place of `&amp;`."
    if not note.startswith(name):
        if name == "fit" and fit in MISTAKEN_FITS:
            return f"Ignored `fit={fit}`: use `{MISTAKEN_FITS[fit]}`."
        return f"Ignored `{name}`: its value is unknown."
    if step and note == name:
        if unsigned is not None and step not in unsigned:
            return f"Ignored `{name}`: it needs a signature, or `{step}` in the source's `unsigned`."
        return f"Ignored `{name}`: its value is invalid, or doesn't go with the other parameters."
    written, condition = re.split(r"(?=[, ]|$)", note, maxsplit=1)
    return f"Ignored `{written}`{condition}." if condition else f"Ignored `{written}`: this service doesn't support it."

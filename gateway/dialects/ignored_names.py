"""Names the parameters of a URL that were ignored, and explains why.

The names come from fixed lists, so a header never holds a visitor's text.
"""

from gateway.dialects import UrlOptions
from gateway.dialects.cloudinary.parameters import IGNORED as CLOUDINARY_NAMES
from gateway.dialects.imgix.names import IGNORED as IMGIX_NAMES
from gateway.dialects.imgix.slips import HIDING_SLIPS, MISTAKEN_FITS, SLIP_REASONS
from gateway.dialects.notes import IgnoredUse, Note, UnknownValue

_IMGIX = (
    "fit crop fill auto page lossless trim "
    # These are ignored only for one of a source's `files`.
    "w h dpr ar fp-x fp-y fp-z rect flip rot bg fill-color blur sharp bri con sat px corner-radius frame q fm mark "
    "txt preset steps orient pad max-w max-h gam hue invert duotone monochrome sepia video-thumbnail"
)
_IMGPROXY = (
    "strip_metadata keep_copyright preserve_hdr enforce_thumbnail color_profile resizing_algorithm unsharp_masking "
    "autoquality fallback_image_url jpeg_options png_options webp_options avif_options format_quality"
)
_THUMBOR = "autojpg background_color equalize extract_focal focal format max_age noise red_eye rgb round_corner"
_CLOUDINARY = "b_auto b_blurred dpr_auto g_custom l_text q w_auto"
_NAMES = frozenset({*HIDING_SLIPS, *f"{_IMGIX} {_IMGPROXY} {_THUMBOR} {_CLOUDINARY}".split()})


def ignored_names(options: UrlOptions) -> list[str]:
    """Returns the sorted names of the parameters that were ignored although they would change the picture."""
    noted = [_name_of(note) for note in options.ignored]
    return sorted({*options.slips, *filter(_is_listed, noted)})


def ignored_reasons(options: UrlOptions, fit: str) -> list[str]:
    """Returns a sentence for each of `ignored_names`, with code between backticks.

    `fit` is the value of the URL's parameter `fit`.
    """
    notes = {_name_of(note): note for note in options.ignored}
    reasons = []
    for name in ignored_names(options):
        if name in options.slips:
            reasons.append(f"Ignored `{name}`: {SLIP_REASONS[name]}.")
        else:
            reasons.append(_explain(name, notes[name], fit.lower()))
    return reasons


def _is_listed(name: str) -> bool:
    return name in _NAMES or any(names.fullmatch(name) for names in (IMGIX_NAMES, CLOUDINARY_NAMES))


def _name_of(note: Note) -> str:
    return note if isinstance(note, str) else note.name


def _explain(name: str, note: Note, fit: str) -> str:
    match note:
        case UnknownValue("fit") if fit in MISTAKEN_FITS:
            return f"Ignored `fit={fit}`: use `{MISTAKEN_FITS[fit]}`."
        case UnknownValue():
            return f"Ignored `{name}`: its value is unknown."
        case IgnoredUse() if note.condition:
            return f"Ignored `{name}{note.argument}`{note.condition}."
    return f"Ignored `{note}`: this service doesn't support it."

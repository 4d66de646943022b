"""The names of imgix's parameters: their aliases, and what becomes of those that this service lacks.

Source: imgix's list of parameters (the npm package imgix-url-params, 11.36).
"""

import re

ALIASES = {
    "width": "w",
    "height": "h",
    "f": "fit",
    "fillcolor": "fill-color",
    "maskbg": "mask-bg",
    "rottype": "rot-type",
    "rott": "rot-type",
    "m": "mark",
    "malph": "mark-alpha",
    **{f"m{name[0]}": f"mark-{name}" for name in ("align", "fit", "h", "pad", "scale", "w", "x", "y")},
    **{f"mark{name}": f"mark-{name}" for name in ("align", "alpha", "fit", "h", "pad", "scale", "w", "x", "y")},
    "t": "txt",
    "tsz": "txt-size",
    "txtclr": "txt-color",
    "txt-clr": "txt-color",
    **{f"t{name[0]}": f"txt-{name}" for name in ("align", "color", "font", "pad")},
    **{f"txt{name}": f"txt-{name}" for name in ("align", "color", "font", "pad", "size", "width")},
    "face-pixelate": "face-pixel",
    "or": "orient",
    "inv": "invert",
    "mono": "monochrome",
    "max-width": "max-w",
    "max-height": "max-h",
    "trimcolor": "trim-color",
    "trimmd": "trim-md",
    "trimpad": "trim-pad",
    "trimsd": "trim-sd",
    "trimtol": "trim-tol",
}

# These draw on the picture, hide a part of it, or make something else of it. A name that only begins alike, such as
# `market`, isn't one of them.
_REFUSED = re.compile(
    r"""
      (mark|txt|blend|mask|border|object-removal|(bg|background)-(remove|removal|replace))(-.*)?
    | mark(align|alpha|base|fit|h|pad|scale|tile|w|x|y) | m(a|alph|b|f|h|p|s|tile|w|x|y)?
    | txt(align|clip|clr|color|fit|font|lead|line|lineclr|linecolor|pad|shad|size|track|width|x|y)
    | t(a|c|cl|f|l|p|sh|sz|t)?
    | blend(align|alpha|clr|color|crop|fit|h|mode|pad|size|w|x|y) | b(a|alph|c|f|h|m|p|s|w|x|y)?
    | (lp|license-plate)-blur | fp-debug | htn | reverse | palette
    """,
    re.VERBOSE | re.DOTALL,
)
# These change the look or the file, and the picture is still right without them. Some count here only with a value that
# isn't read. ignored_names.py puts matching names into a response header, so add no wildcard.
IGNORED = re.compile(
    r"""
      exp | high | shad | usm(rad)? | vib | nrs? | min-(w|h|width|height) | trim-?(alpha|color|md|sd)
    | fill-gen(erative)?(-(fallback|neg(ative)?-prompt|pos(ition)?|prompt|seed))? | fill-max
    | fill-gradient(-(cs|linear(-direction)?|radial(-(radius|x|y))?|type))?
    | grid-(colors|size) | transparency | faces
    | face(index|pad) | upscale(-fallback)?
    | ch | chromasub | colorquant | cs | dpi | iptc | jpe?g-progressive | colors | prefix
    | fps | interval | loop | skip | (pdf-)?annotation | rasterize-bypass | svg-sanitize
    | video-(bitrate|clip-(duration|end|start)|codec|generate-subtitles|renditions|subtitle-translations|thumbnail)
    | video-spritesheet-(columns|format|h|interval|smart-crop|w)
    | video-wave(-(align|amplitude|(bg-)?color|h|mode|pad|scale|split|thickness|w|x|y))?
    """,
    re.VERBOSE,
)
# imgix does these unless a URL turns them off, so even `false` asks for something.
_ON_BY_DEFAULT = ("jpg-progressive", "jpeg-progressive", "pdf-annotation", "annotation", "svg-sanitize")
# Templates write these where a variable has no value.
_NO_VALUE = ("undefined", "null", "nan", "none", "nil", "false", "default", "auto")
_OPTIONAL = re.compile(
    r"[whq]|dpr|ar|fit|fp-[xyz]|rect|flip|rot|bg|fill-color|bri|con|sat|sharp|blur|px|corner-radius|fm|frame"
    "|txt-(align|color|font|pad|size|width)|gam|hue|sepia|duotone-alpha|pad(-(top|right|bottom|left))?|max-[wh]"
    "|trim-(tol|pad)|facepad"
)
# The parameters that no pattern above names. `v` and `cb` are a URL's version, and `s` is its signature.
_FURTHER = re.compile(
    "crop|fill|trim|page|orient|rot-type|invert|duotone|monochrome|face-(blur|pixel)|lossless|auto|dl|expires"
    "|preset|steps|v|cb|s"
)
_SWITCHED_OFF = ("0", "false")
# Their value is a text or an address, so even `0` is drawn.
_DRAW_ANY_VALUE = ("mark", "m", "blend", "b")


def is_known(name: str) -> bool:
    """Whether a standard name is a parameter of imgix or of this service, unlike a tracker such as `mc_cid`."""
    return any(pattern.fullmatch(name) for pattern in (_OPTIONAL, _FURTHER, _REFUSED, IGNORED))


def is_refused(name: str, value: str) -> bool:
    return _REFUSED.fullmatch(name) is not None and (name in _DRAW_ANY_VALUE or value.lower() not in _SWITCHED_OFF)


def is_placeholder(name: str, value: str) -> bool:
    """Whether the parameter counts as not given, as `w=undefined` does.

    No watermark, preset or expiry is lost this way.
    """
    if _OPTIONAL.fullmatch(name) is None:
        return False
    return value.lower() in _NO_VALUE or (name, value) in (("flip", "0"), ("ar", "0"), ("rect", "0,0,0,0"))


def is_off(value: str) -> bool:
    return value.lower() in ("", *_SWITCHED_OFF, *_NO_VALUE)


def is_ignored(name: str, value: str) -> bool:
    return IGNORED.fullmatch(name) is not None and (name in _ON_BY_DEFAULT or value.lower() not in _SWITCHED_OFF)

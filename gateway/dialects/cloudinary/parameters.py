"""Reads the parameters of one transformation, such as `c_fill,w_400`.

The other modules of this package each read the parameters that they understand. A parameter that is left unread is
ignored if it only fine-tunes the result (see `IGNORED`), and is refused otherwise.

Source: Cloudinary's Transformation URL API reference.
"""

import re
from collections.abc import Collection, Iterable
from fractions import Fraction

from common.domain.steps.arguments import MAX_KEPT_SIDE, printable
from common.errors import InvalidParameter, UnsupportedOptions
from gateway.dialects.colour_names import digits_of
from gateway.dialects.notes import IgnoredUse, Note
from gateway.dialects.values import Length, number_in

# Finds one of Cloudinary's parameters at the start or after a comma: `w_400` or `$var`, but not a folder `my_photos`.
_PARAMETER = re.compile(
    r"(?:\A|,)(?:\$\w|(?:a|ac|af|ar|b|bl|bo|br|c|co|cs|d|dl|dn|dpr|du|e|eo|f|fl|fn|fps|g|h|if|ki|l|o|p|pg|q|r|so|sp|t|u|vc|vs|w|x|y|z)_.)"
)
# These parameters only fine-tune the look or the file, or mean nothing where they were left unread.
# ignored_names.py puts matching names into a response header. Add no wildcard, or a URL could write its own text there.
IGNORED = re.compile(
    r"""
      ar | c | co | cs | dl | dn | g | x | y | z
    | e_( (auto_)?enhance | auto_(brightness|color|contrast) | fill_light | gen_restore | improve | loop
        | (adv_)?redeye | unsharp_mask | upscale | vibrance | viesus_correct | anti_removal )
    | fl_( animated | any_format | apng | awebp | force_icc | immutable_cache
         | keep_(attribution|iptc) | lossy | png(8|24|32)
         | preserve_transparency | progressive | rasterize | relative | text_(disallow_overflow|no_trim) | tiff8_lzw )
    """,
    re.VERBOSE,
)
# This service always does what these flags ask for.
_ALWAYS_ON = ("fl_sanitize", "fl_strip_profile", "fl_force_strip", "fl_no_overflow")
# As in `rgb:f80` or `ff880080`. A fourth channel is the opacity.
_COLOUR = re.compile(r"(?:rgb:)?([0-9a-f]{3,4}|[0-9a-f]{6}|[0-9a-f]{8})")
# Cloudinary has more names than CSS, such as `gray50`. A name has a letter that is no hexadecimal digit.
_COLOUR_NAME = re.compile(r"(?=.*[g-z])[a-z]+[0-9]{0,3}")
# A variable such as `$size`, a calculation such as `100_add_5`, or a property of the picture such as `iw`.
_EXPRESSION = re.compile(r"\A\$|_(add|sub|mul|div|mod|pow)_|\A(i?(w|h|ar|du)|i[xy]|p[cxy]|cp|fc|idn|ils|tar)\Z")
# A length with a decimal point, as in w_0.5, is a multiple of the picture's side. Above these limits it means pixels.
_MAX_RELATIVE_SIDE = 10
_MAX_RELATIVE_OFFSET = 1


def is_transformation(segment: str) -> bool:
    """Returns whether a decoded segment of a path has one of Cloudinary's parameters."""
    return _PARAMETER.search(segment) is not None


class Parameters:
    """The parameters of one transformation, by name.

    `c_fill,fl_tiled,e_blur:300` has the names `c`, `fl_tiled` and `e_blur`. If a name is repeated, its last value
    counts. A method that reads a parameter takes it out of `unread`, and raises InvalidParameter for a wrong value.

    Attributes:
        unread: The parameters that nobody has read yet.
        ignored: The notes on ignored parameters. All transformations of a URL share this list.
    """

    def __init__(self, segment: str, ignored: list[Note]) -> None:
        self.unread = _split_parameters(segment)
        self.ignored = ignored

    @property
    def is_layer(self) -> bool:
        return "l" in self.unread

    def first_present(self, names: Iterable[str]) -> str | None:
        """Returns the first of these names that the transformation has, without reading it."""
        return next((name for name in names if name in self.unread), None)

    def mark_read(self, name: str) -> None:
        """Marks a parameter as read, although its value isn't needed."""
        self.unread.pop(name, None)

    def text(self, name: str) -> str:
        """Reads a value as it was written. A missing parameter gives an empty text."""
        return self.unread.pop(name, "")

    def flag(self, name: str) -> bool:
        """Reads whether the parameter is there, whatever its value is."""
        return self.unread.pop(name, None) is not None

    def choice(self, name: str, allowed: Collection[str]) -> str:
        """Reads one of the allowed words. A missing parameter gives an empty text."""
        word = self.text(name)
        if word and word not in allowed:
            raise unsupported_word(name, word, allowed)
        return word

    def number(self, name: str, minimum: int, maximum: int) -> Fraction | None:
        text = self.text(name)
        return checked_number(name, text, minimum, maximum) if text else None

    def length(self, name: str) -> Length | None:
        """Reads `w`, `h`, `x` or `y`: pixels as in `w_400`, or a fraction of the picture's side as in `w_0.5`."""
        text = self.text(name)
        if name == "w" and text.partition(":")[0] == "auto":
            # `w_auto:100:400` asks for the width in the browser's client hints, and for 400 without hints.
            # This service doesn't read hints, so it always uses that fallback.
            self.ignored.append("w_auto")
            words = text.split(":")
            text = words[2] if len(words) > 2 else ""
        return _parse_length(name, text) if text else None

    def colour(self, name: str) -> str | None:
        """Reads a colour as RRGGBBAA."""
        text = self.text(name)
        return parse_rgba(name, text) if text else None

    def note_ignored(self) -> None:
        """Adds a note to `ignored` for each unread parameter that may be ignored."""
        for name in self.unread:
            if not IGNORED.fullmatch(name):
                continue
            if name.startswith(("e_", "fl_")):
                self.ignored.append(name)
            else:  # A parameter such as `g` is supported, but has no effect in this transformation.
                self.ignored.append(IgnoredUse(name, condition=" in this place"))

    def unsupported_names(self) -> list[str]:
        """Returns the names of the unread parameters that may not be ignored."""
        return [printable(name) for name in self.unread if name not in _ALWAYS_ON and not IGNORED.fullmatch(name)]


def _split_parameters(segment: str) -> dict[str, str]:
    """Splits `w_400,fl_tiled,e_blur:300` into `{"w": "400", "fl_tiled": "", "e_blur": "300"}`.

    A transformation has at most one effect, so only its last `e_` counts.
    """
    values: dict[str, str] = {}
    effect = ""
    for parameter in segment.split(","):
        if not parameter:
            continue
        name, _, value = parameter.partition("_")
        if name == "fl":
            for flag in value.split("."):
                flag_name, _, argument = flag.partition(":")
                values[f"fl_{flag_name}"] = argument
        elif name == "e":
            _refuse_replacing_hiding_effect(effect, next_effect=value)
            effect = value
        else:
            values[name] = value
    if effect:
        # The SDK writes `e_contrast;type_linear` if the effect has no level.
        effect_name, _, argument = re.sub(r"\A(\w+);", r"\1:;", effect).partition(":")
        values[f"e_{effect_name}"] = argument
    return values


def _refuse_replacing_hiding_effect(effect: str, next_effect: str) -> None:
    """Refuses `e_blur,e_sepia`: only the last effect counts, so the picture would silently be shown unblurred."""
    if effect.startswith(("blur", "pixelate")) and effect != next_effect:
        advice = f"chain them, as in e_{printable(effect)}/e_{printable(next_effect)}"
        raise InvalidParameter("e", f"a transformation takes one effect; {advice}")


def unsupported_word(name: str, word: str, allowed: Iterable[str]) -> UnsupportedOptions:
    """Returns the error for a mode, gravity or format that this service lacks. Cloudinary's lists of them are open."""
    return UnsupportedOptions([f"{name}_{printable(word)}"], advice=f"{name} takes one of {', '.join(allowed)}")


def refuse_expression(name: str, text: str) -> None:
    """Raises UnsupportedOptions if Cloudinary would compute the value, as in `w_iw_div_2`."""
    if _EXPRESSION.search(text):
        raise UnsupportedOptions([f"an expression in {name}"])


def _parse_length(name: str, text: str) -> Length:
    refuse_expression(name, text)
    number = number_in(text)
    is_side = name in ("w", "h")
    if number is None or abs(number) > MAX_KEPT_SIDE or (is_side and number <= 0):
        advice = f"takes up to {MAX_KEPT_SIDE} pixels or a fraction, as in {name}_400 or {name}_0.5"
        raise InvalidParameter(name, advice)
    max_relative = _MAX_RELATIVE_SIDE if is_side else _MAX_RELATIVE_OFFSET
    return Length(number, is_relative="." in text and abs(number) <= max_relative)


def checked_number(name: str, text: str, minimum: int, maximum: int) -> Fraction:
    """Returns the number in a parameter's value. Raises InvalidParameter."""
    refuse_expression(name, text)
    number = number_in(text)
    if number is None or not minimum <= number <= maximum:
        raise InvalidParameter(name, f"takes a number from {minimum} to {maximum}")
    return number


def parse_rgba(name: str, text: str) -> str:
    """Returns the colour in a parameter's value as RRGGBBAA. Raises InvalidParameter."""
    refuse_expression(name, text)
    text = text.lower()
    if text in ("transparent", "none"):
        return "00000000"
    found = _COLOUR.fullmatch(digits_of(text))
    if not found and _COLOUR_NAME.fullmatch(text):
        advice = "Name one of CSS's colours, or give digits as in rgb:ff8800"
        raise UnsupportedOptions([f"{name}_{printable(text)}"], advice)
    if not found:
        raise InvalidParameter(
            name, "takes a colour's name, or rgb: and 3, 4, 6 or 8 hexadecimal digits, as in rgb:ff8800"
        )
    digits = found[1]
    if len(digits) <= len("rgba"):
        digits = "".join(digit * 2 for digit in digits)
    return digits.ljust(len("rrggbbaa"), "f")

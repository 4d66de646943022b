"""The step that draws a text on a picture, as in `text:"Summer sale":size=6p:at=top`.

The first argument is the text. Options follow as `name=value`, in any order.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from decimal import Decimal
from fractions import Fraction
from operator import attrgetter
from typing import Any, NamedTuple, Self

from common.domain.steps.arguments import (
    MAX_SIDE,
    POSITIONS,
    Point,
    coded,
    plain,
    position_text,
    read_decimal,
    read_position,
    read_text,
    words_of,
)
from common.domain.steps.step import Cost, Step
from common.errors import InvalidProcessing

MAX_CHARACTERS = 200
MAX_FONT_CHARACTERS = 64
# Control characters other than a line break. Also U+FFFE and U+FFFF, because the text is drawn through an SVG, and XML
# can't hold those.
_UNDRAWABLE = re.compile("[\x00-\x09\x0b-\x1f\x7f-\x9f\ufffe\uffff]")


class Distance(NamedTuple):
    """A length in pixels, such as `40`, or in percent of the picture's width, such as `6p`."""

    amount: Decimal
    percent: bool = False

    def pixels(self, picture_width: int) -> float:
        return float(self.amount * picture_width / 100 if self.percent else self.amount)

    @property
    def canonical(self) -> str:
        return f"{plain(self.amount)}p" if self.percent else plain(self.amount)

    def scaled(self, factor: Fraction) -> Distance:
        """Returns the distance on a picture that is scaled by the factor. A percentage and 0 stay as they are."""
        if self.percent or not self.amount:
            return self
        pixels = round(Fraction(self.amount) * factor)
        return Distance(Decimal(min(max(pixels, 1), MAX_SIDE)))


_DEFAULT_SIZE = Distance(Decimal(5), percent=True)
_DEFAULT_PAD = Distance(Decimal(3), percent=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class Text(Step):
    """Draws a text on the picture.

    Attributes:
        text: The text to draw. It may have line breaks, but no other control characters.
        size: The font's size.
        color: RRGGBB or RRGGBBAA.
        background: The colour of a box behind the text, or None for no box.
        at: The text's position on the picture.
        pad: The distance that the text keeps from the edges.
        width: The width at which lines wrap, or None for all the room that `pad` leaves.
        lines: The largest number of lines, or None for all. A longer text ends with an ellipsis.
        align: `left`, `center` or `right`, or None to follow `at`.
        font: A font's name, or None for the bundled font.
        weight: `normal` or `bold`.
    """

    name = "text"
    description = "Draws a text on the picture."
    examples = ('text:"Summer sale: 20 % off":background=00000080',)
    display_examples = ('text:"Summer sale":background=00000080',)
    cost = Cost(simd=12, stock=12)
    takes_text = True
    works_in_p3 = True
    keeps_pixels_apart = True

    text: str
    size: Distance = _DEFAULT_SIZE
    color: str = "ffffff"
    background: str | None = None
    at: Point = POSITIONS["bottom-left"]
    pad: Distance = _DEFAULT_PAD
    width: Distance | None = None
    lines: int | None = None
    align: str | None = None
    font: str | None = None
    weight: str = "normal"

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        text = _checked_text(read_text(arguments[0]) if arguments else "", "the text", MAX_CHARACTERS)
        return cls(text=text, **_read_options(arguments[1:]))

    @property
    def canonical(self) -> str:
        defaults = Text(text=self.text)
        words = [self.name, coded(self.text)]
        for name, option in _OPTIONS.items():
            value = getattr(self, name)
            if value != getattr(defaults, name):
                words.append(f"{name}={option.write(value)}")
        return ":".join(words)

    def scaled(self, factor: Fraction) -> Self:
        """Returns the step that looks the same on a picture that is scaled by the factor."""
        if factor == 1:
            return self
        return replace(
            self,
            size=self.size.scaled(factor),
            pad=self.pad.scaled(factor),
            width=self.width.scaled(factor) if self.width else None,
        )

    @property
    def alignment(self) -> str:
        """`left`, `center` or `right`. By default, it follows the third of the picture that the text is in."""
        if self.align:
            return self.align
        x, _ = self.at
        if 3 * x < 1:
            return "left"
        if 3 * x > 2:
            return "right"
        return "center"


def _read_options(arguments: list[str]) -> dict[str, Any]:
    """Reads arguments such as `size=6p`, and returns their values by the names of the fields of `Text`."""
    options: dict[str, Any] = {}
    for argument in arguments:
        name, equals, value = (part.strip() for part in argument.partition("="))
        name = name.lower()
        if name not in _OPTIONS or not equals:
            raise InvalidProcessing(
                f"after the text may come {', '.join(_OPTIONS)}, as in size=6p. "
                'Put a text with : or | between straight quotes, as in text:"Sale: 20 % off".'
            )
        if name in options:
            raise InvalidProcessing(f"{name} may be given once.")
        if name != "font":  # a font's name keeps its case, and other values are normalised like any argument
            value = words_of(value)[0]
        options[name] = _OPTIONS[name].read(value, name)
    return options


def _checked_text(text: str, what: str, maximum: int) -> str:
    """Returns the text with plain line breaks and no tabs. Raises InvalidProcessing, which calls the text `what`."""
    text = re.sub("\r\n?", "\n", text).replace("\t", " ")
    if not text.strip():
        raise InvalidProcessing(f'{what} is empty. Write it as in text:"Summer sale":font="Noto Sans".')
    if len(text) > maximum:
        raise InvalidProcessing(f"{what} may have {maximum} characters, and has {len(text)}.")
    if found := _UNDRAWABLE.search(text):
        raise InvalidProcessing(
            f"{what} has the control character U+{ord(found[0]):04X}, which can't be drawn. Leave it out."
        )
    return text


def _read_distance(word: str, name: str) -> Distance:
    """Reads pixels such as `40`, or a percentage such as `6p`. Only `pad` may be 0."""
    min_pixels = "0" if name == "pad" else "1"
    min_percent = "0" if name == "pad" else "0.1"
    try:
        if word.endswith("p"):
            return Distance(read_decimal(word.removesuffix("p"), name, min_percent, "100"), percent=True)
        return Distance(read_decimal(word, name, min_pixels, str(MAX_SIDE)))
    except InvalidProcessing:
        raise InvalidProcessing(
            f"{name} takes {min_pixels} to {MAX_SIDE} pixels, as in {name}=40, "
            f"or up to 100 percent of the picture's width, as in {name}=6p."
        ) from None


def _read_lines(word: str, name: str) -> int:
    if not re.fullmatch("[0-9]{1,3}", word) or not 1 <= int(word) <= MAX_CHARACTERS:
        raise InvalidProcessing(f"{name} takes a whole number from 1 to {MAX_CHARACTERS}, as in {name}=3.")
    return int(word)


def _read_colour(word: str, name: str) -> str:
    """Reads a colour into its canonical form, which leaves out an opaque alpha: `#ff0000ff` gives `ff0000`."""
    found = re.fullmatch("#?(?P<rgb>[0-9a-f]{6})(?:ff|(?P<alpha>[0-9a-f]{2}))?", word)
    if found is None:
        raise InvalidProcessing(f"{name} takes a colour as RRGGBB or RRGGBBAA, as in {name}=00000080.")
    return found["rgb"] + (found["alpha"] or "")


def _read_font(word: str, name: str) -> str:
    font = _checked_text(read_text(word), "the font's name", MAX_FONT_CHARACTERS)
    return " ".join(font.split())


def _read_at(word: str, name: str) -> Point:
    return read_position(word, f"{name}=")


def _choice_reader(*choices: str) -> Callable[[str, str], str]:
    def read(word: str, name: str) -> str:
        if word not in choices:
            raise InvalidProcessing(f"{name} takes one of {', '.join(choices)}.")
        return word

    return read


class _Option(NamedTuple):
    """`read` takes an option's word and name, and returns its value. `write` returns the value's canonical word."""

    read: Callable[[str, str], Any]
    write: Callable[[Any], str] = str


# The options, in the order of the canonical text. Each sets the field of `Text` that has its name.
_OPTIONS = {
    "size": _Option(_read_distance, attrgetter("canonical")),
    "color": _Option(_read_colour),
    "background": _Option(_read_colour),
    "at": _Option(_read_at, position_text),
    "pad": _Option(_read_distance, attrgetter("canonical")),
    "width": _Option(_read_distance, attrgetter("canonical")),
    "lines": _Option(_read_lines),
    "align": _Option(_choice_reader("left", "center", "right")),
    "font": _Option(_read_font, coded),
    "weight": _Option(_choice_reader("normal", "bold")),
}

"""The step that draws a text on a picture."""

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
# Control characters other than a line break, and the two that XML can't hold.
_UNDRAWABLE = re.compile("[\x00-\x09\x0b-\x1f\x7f-\x9f\ufffe\uffff]")


class Distance(NamedTuple):
    """Pixels, or percent of the picture's width."""

    amount: Decimal
    percent: bool = False

    def pixels(self, picture_width: int) -> float:
        return float(self.amount * picture_width / 100 if self.percent else self.amount)

    @property
    def canonical(self) -> str:
        return plain(self.amount) + "p" * self.percent

    def scaled(self, factor: Fraction) -> "Distance":
        if self.percent or not self.amount:
            return self
        return Distance(Decimal(min(max(round(Fraction(self.amount) * factor), 1), MAX_SIDE)))


_USUAL_SIZE = Distance(Decimal(5), percent=True)
_USUAL_PAD = Distance(Decimal(3), percent=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class Text(Step):
    """Draws `text`, whose only control character is the line break.

    Colours are RRGGBB or RRGGBBAA.

    None means: no box for `background`, all that `pad` leaves for `width`, as `at` suggests for `align` (see
    `alignment`), and the bundled font for `font`. `weight` is `normal` or `bold`.
    """

    name = "text"
    description = "Draws a text on the picture."
    examples = ('text:"Summer sale: 20 % off":background=00000080',)
    shown_examples = ('text:"Summer sale":background=00000080',)
    cost = Cost(simd=12, stock=12)
    raw_arguments = True
    works_in_p3 = True
    keeps_pixels_apart = True

    text: str
    size: Distance = _USUAL_SIZE
    color: str = "ffffff"
    background: str | None = None
    at: Point = POSITIONS["bottom-left"]
    pad: Distance = _USUAL_PAD
    width: Distance | None = None
    align: str | None = None
    font: str | None = None
    weight: str = "normal"

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        text = _drawable(read_text(arguments[0]) if arguments else "", "the text", MAX_CHARACTERS)
        options: dict[str, Any] = {}
        for argument in arguments[1:]:
            name, equals, value = (part.strip() for part in argument.partition("="))
            if (name := name.lower()) not in _OPTIONS or not equals:
                raise InvalidProcessing(
                    f"after the text may come {', '.join(_OPTIONS)}, as in size=6p. "
                    'Put a text with : or | between straight quotes, as in text:"Sale: 20 % off".'
                )
            if name in options:
                raise InvalidProcessing(f"{name} may be given once.")
            read, _ = _OPTIONS[name]
            options[name] = read(value if name == "font" else words_of(value)[0], name)
        return cls(text=text, **options)

    @property
    def canonical(self) -> str:
        usual = Text(text=self.text)
        options = (
            f"{name}={write(value)}"
            for name, (_, write) in _OPTIONS.items()
            if (value := getattr(self, name)) != getattr(usual, name)
        )
        return ":".join((self.name, coded(self.text), *options))

    def scaled(self, factor: Fraction) -> Self:
        """Returns the step that looks the same on a picture that is scaled by the factor."""
        if factor == 1:
            return self
        return replace(
            self,
            size=self.size.scaled(factor),
            pad=self.pad.scaled(factor),
            width=self.width and self.width.scaled(factor),
        )

    @property
    def alignment(self) -> str:
        """`left`, `center` or `right`."""
        return self.align or ("left" if self.at[0] * 3 < 1 else "right" if self.at[0] * 3 > 2 else "center")


def _drawable(text: str, what: str, maximum: int) -> str:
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


def _distance(word: str, name: str) -> Distance:
    percent = word.endswith("p")
    least = "0" if name == "pad" else "0.1" if percent else "1"
    try:
        return Distance(read_decimal(word.removesuffix("p"), "", least, "100" if percent else str(MAX_SIDE)), percent)
    except InvalidProcessing:
        raise InvalidProcessing(
            f"{name} takes {int(name != 'pad')} to {MAX_SIDE} pixels, as in {name}=40, "
            f"or up to 100 percent of the picture's width, as in {name}=6p."
        ) from None


def _colour(word: str, name: str) -> str:
    found = re.fullmatch("#?([0-9a-f]{6})(?:ff|([0-9a-f]{2}))?", word)
    if found is None:
        raise InvalidProcessing(f"{name} takes a colour as RRGGBB or RRGGBBAA, as in {name}=00000080.")
    return found[1] + (found[2] or "")


def _font(word: str, name: str) -> str:
    return " ".join(_drawable(read_text(word), "the font's name", MAX_FONT_CHARACTERS).split())


def _one_of(*choices: str) -> Callable[[str, str], str]:
    def read(word: str, name: str) -> str:
        if word not in choices:
            raise InvalidProcessing(f"{name} takes one of {', '.join(choices)}.")
        return word

    return read


# What reads each option and what writes it, in the order of the canonical text.
_OPTIONS: dict[str, tuple[Callable[[str, str], Any], Callable[[Any], str]]] = {
    "size": (_distance, attrgetter("canonical")),
    "color": (_colour, str),
    "background": (_colour, str),
    "at": (lambda word, name: read_position(word, "at="), position_text),
    "pad": (_distance, attrgetter("canonical")),
    "width": (_distance, attrgetter("canonical")),
    "align": (_one_of("left", "center", "right"), str),
    "font": (_font, coded),
    "weight": (_one_of("normal", "bold"), str),
}

"""The step `recolor`.

Its effects share one name, so that they take none that a plugin is likely to have.
"""

import re
from dataclasses import dataclass
from decimal import Decimal
from typing import Literal, Self

from common.domain.steps.arguments import plain, read_decimal
from common.domain.steps.step import Cost, Step
from common.errors import InvalidProcessing

Effect = Literal["sepia", "invert", "hue", "gamma", "duotone"]
FULL = Decimal(100)


@dataclass(frozen=True, slots=True, kw_only=True)
class Recolor(Step):
    """Changes each pixel's colour by itself, and keeps its alpha.

    `amount`: percent for `sepia` and `duotone`, degrees from 0 to below 360 for `hue`, and for `gamma` a number that
    makes the picture lighter if it is above 1. `colours`: a duotone's dark and light one, as RRGGBB.
    """

    name = "recolor"
    description = "Tints or inverts the colours, or changes their hue or gamma."
    examples = (
        "recolor:sepia",
        "recolor:invert",
        "recolor:hue:90",
        "recolor:gamma:2.2",
        "recolor:duotone:400060:ffd0a0:80",
    )
    cost = Cost(simd=15, stock=15)
    changes_only_colours = True
    keeps_pixels_apart = True

    effect: Effect
    amount: Decimal = FULL
    colours: tuple[str, ...] = ()

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        match arguments:
            case ["sepia", *percent]:
                return cls(effect="sepia", amount=_percent(percent))
            case ["invert"]:
                return cls(effect="invert")
            case ["hue", degrees]:
                return cls(effect="hue", amount=(read_decimal(degrees, "degrees", "-360", "360") + 360) % 360)
            case ["gamma", gamma]:
                return cls(effect="gamma", amount=read_decimal(gamma, "a gamma", "0.1", "10"))
            case ["duotone", dark, light, *percent]:
                if not all(re.fullmatch("#?[0-9a-f]{6}", colour) for colour in (dark, light)):
                    raise InvalidProcessing("takes two colours as RRGGBB, as in recolor:duotone:400060:ffd0a0.")
                return cls(effect="duotone", amount=_percent(percent), colours=(dark[-6:], light[-6:]))
        raise InvalidProcessing(
            "takes sepia[:PERCENT], invert, hue:DEGREES, gamma:G or duotone:DARK:LIGHT[:PERCENT], "
            "as in recolor:sepia:80."
        )

    @property
    def canonical(self) -> str:
        amount = [plain(self.amount)] if self.effect == "hue" or self.amount != FULL else []
        return ":".join((self.name, self.effect, *self.colours, *amount))

    @property
    def is_neutral(self) -> bool:
        return self.amount == (1 if self.effect == "gamma" else 0)


def _percent(arguments: list[str]) -> Decimal:
    return read_decimal(":".join(arguments), "a percentage", "0", "100") if arguments else FULL

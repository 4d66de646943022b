"""What every step declares: how it is written and described, what it does to a picture, and what it costs."""

from dataclasses import dataclass
from decimal import Decimal
from typing import ClassVar, Literal, NamedTuple, Self

from common.domain.steps.arguments import plain, read_decimal
from common.errors import InvalidProcessing
from common.formats import Size


class ArgumentFacts(NamedTuple):
    """One positional value.

    With a `default`, it may be left out.
    """

    name: str
    kind: Literal["integer", "number", "choice", "color"]
    minimum: int | float | None = None
    maximum: int | float | None = None
    choices: tuple[str, ...] | None = None
    default: int | float | str | None = None


class Cost(NamedTuple):
    """CPU milliseconds a megapixel, with and without pillow-simd's kernels.

    `decodes`: the step decodes the upload once more.

    `per_picture`: further milliseconds for each picture or frame, whatever its size.
    """

    simd: int = 3
    stock: int = 3
    decodes: bool = False
    per_picture: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """One step of a processing. Unless its class says otherwise, it has no arguments, keeps the size and costs little.

    How it is described:

    `description`: one sentence for people.
    `examples`: what `scripts/bench costs` measures, and what the tests draw in every mode.
    `shown_examples`: what people see in place of `examples`. The playground starts with the first.
    `described_arguments`: the playground makes a control for each. With None, people write the step as a text.

    Its traits. Each allows a shortcut, so False is always safe:

    `works_on_gray`: the result of making the picture gray is the same before and after the step. So a JPEG can be
    decoded without its colours.
    `works_in_p3`: it isn't defined on sRGB values, so `gamut:p3` can keep wider colours. If it adds a colour,
    worker/imaging/gamut.py must convert that.
    `changes_only_colours`: a pixel's new colour follows from its old one alone. So the step can wait until a vector
    is drawn.
    `keeps_pixels_apart`: it carries nothing of an area into the pixels around it, as a blur does. So it can't
    show what a later `redact` hides.
    `keeps_the_look`: the result has the original's colours, so its placeholder can stand for the image.

    How it is read:

    `raw_arguments`: `parse` gets the arguments as they were written, and reads a text with `read_text`.
    `removes_background`: only a plugin's step does; see `image_processor_plugin.Step`.
    """

    name: ClassVar[str]
    description: ClassVar[str]
    examples: ClassVar[tuple[str, ...]]
    shown_examples: ClassVar[tuple[str, ...]] = ()
    described_arguments: ClassVar[tuple[ArgumentFacts, ...] | None] = None
    cost: ClassVar[Cost] = Cost()

    works_on_gray: ClassVar[bool] = False
    works_in_p3: ClassVar[bool] = False
    changes_only_colours: ClassVar[bool] = False
    keeps_pixels_apart: ClassVar[bool] = False
    keeps_the_look: ClassVar[bool] = False

    raw_arguments: ClassVar[bool] = False
    removes_background: ClassVar[bool] = False

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        """Takes arguments in canonical form.

        Raises InvalidProcessing with the end of a sentence that begins with the step.
        """
        if arguments:
            raise InvalidProcessing("takes no argument.")
        return cls()

    @property
    def canonical(self) -> str:
        """Stored renditions are found by this text, so it must never change."""
        return self.name

    @property
    def adds_alpha(self) -> bool:
        """Whether an opaque picture may have transparent parts after the step."""
        return False

    @property
    def is_neutral(self) -> bool:
        """Whether the step changes no picture with these arguments, so that a URL's canonical form leaves it out."""
        return False

    def size_after(self, size: Size) -> Size:
        """Returns the picture's size after this step.

        Raises InvalidProcessing if the step can't be done with a picture of that size.
        """
        return size

    def size_between(self, before: Size, after: Size) -> Size:
        """Returns how large the picture may be while the step works on it."""
        return before


@dataclass(frozen=True, slots=True, kw_only=True)
class Filter(Step):
    """A step with one number.

    `takes`: what that means, its minimum and its maximum. With a `default`, it may be left out.
    `amount_name`: what the playground calls it. `neutral_amount`: the number that changes nothing, if there is one.
    """

    takes: ClassVar[tuple[str, str, str]]
    default: ClassVar[str] = ""
    amount_name: ClassVar[str] = "amount"
    neutral_amount: ClassVar[int | None] = None

    amount: Decimal

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        return cls(amount=read_decimal(":".join(arguments) if arguments else cls.default, *cls.takes))

    @property
    def canonical(self) -> str:
        return f"{self.name}:{plain(self.amount)}"

    @property
    def is_neutral(self) -> bool:
        return self.amount == self.neutral_amount

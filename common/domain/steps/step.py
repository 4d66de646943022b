"""What every step declares: how it is written, which size it makes, and what it costs."""

from dataclasses import dataclass
from decimal import Decimal
from typing import ClassVar, NamedTuple, Self

from common.domain.steps.arguments import plain, read_decimal
from common.errors import InvalidProcessing
from common.formats import Size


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
    """Unless its class says otherwise, a step has no arguments, keeps the size and costs little.

    `examples`: what `scripts/bench costs` measures, and what the tests draw in every mode.
    `works_on_gray`: whether the result of making the picture gray is the same before and after the step. If so, a JPEG
    can be decoded without its colours.
    `raw_arguments`: `parse` gets the arguments as they were written, and reads a text with `read_text`.
    `removes_background`: only a plugin's step does; see `image_processor_plugin.Step`.
    """

    name: ClassVar[str]
    examples: ClassVar[tuple[str, ...]]
    cost: ClassVar[Cost] = Cost()
    works_on_gray: ClassVar[bool] = False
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
    """

    takes: ClassVar[tuple[str, str, str]]
    default: ClassVar[str] = ""

    amount: Decimal

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        return cls(amount=read_decimal(":".join(arguments) if arguments else cls.default, *cls.takes))

    @property
    def canonical(self) -> str:
        return f"{self.name}:{plain(self.amount)}"

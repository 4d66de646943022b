"""What a dialect notes about an option that it ignores."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class IgnoredUse:
    """An option that is ignored only with this `argument`, or under a `condition`.

    An argument may be `=clamp`, for example, and a condition ` with offsets`.
    """

    name: str
    argument: str = ""
    condition: str = ""

    def __str__(self) -> str:
        return f"{self.name}{self.argument}{self.condition}"


@dataclass(frozen=True, slots=True)
class UnknownValue:
    name: str

    def __str__(self) -> str:
        return f"an unknown value of {self.name}"


# A text is an option's name, or a remark that only `check-urls` shows.
Note = str | IgnoredUse | UnknownValue

"""Makes a step of the service from what a plugin declares.

common/runtime/plugins.py finds the plugins.
"""

import re
from dataclasses import dataclass
from decimal import Decimal
from operator import index
from typing import Any, ClassVar, Self

import image_processor_plugin as interface
from common.domain.steps.arguments import ALIASES, plain, read_decimal, within
from common.domain.steps.step import Cost, Step
from common.errors import InvalidProcessing
from common.formats import Size

Argument = interface.Integer | interface.Number | interface.Choice | interface.Color

_WORD = re.compile("[a-z0-9]+(-[a-z0-9]+)*")
_MAX_WORD = 32


class PluginFailed(Exception):
    """A mistake in a plugin.

    It says nothing about the picture or the request.
    """

    def __init__(self, step: str, summary: str) -> None:
        super().__init__(summary)
        self.step = step


@dataclass(frozen=True, slots=True, kw_only=True)
class PluginStep(Step):
    """A step that a plugin provides.

    `declared`: the plugin's object. `package`: its package and version. `words`: all arguments in canonical form.

    The canonical form has the defaults too, so a plugin that changes one doesn't change what a stored processing means.
    """

    declared: ClassVar[interface.Step]
    package: ClassVar[str]

    words: tuple[str, ...] = ()

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        takes = cls.declared.arguments
        required = sum(each.default is None for each in takes)
        if not required <= len(arguments) <= len(takes):
            wanted = ", ".join(each.name if each.default is None else f"{each.name} (optional)" for each in takes)
            raise InvalidProcessing(f"takes {wanted or 'no argument'}, as in {cls.examples[0]}.")
        written = [*arguments, *(str(each.default) for each in takes[len(arguments) :])]
        return cls(words=tuple(_read(each, word) for each, word in zip(takes, written, strict=True)))

    @property
    def canonical(self) -> str:
        return ":".join((self.name, *self.words))

    @property
    def adds_alpha(self) -> bool:
        return bool(self.declared.adds_alpha) or self.removes_background

    @property
    def values(self) -> dict[str, Any]:
        """The arguments as the plugin gets them."""
        return {each.name: _value(each, word) for each, word in zip(self.declared.arguments, self.words, strict=True)}

    def size_after(self, size: Size) -> Size:
        """Asks the plugin for the result's size.

        Raises InvalidProcessing, or PluginFailed if the plugin has a bug.
        """
        try:
            width, height = map(index, self.declared.size(size, **self.values))
        except interface.Refused as error:
            raise InvalidProcessing(str(error)) from None
        except Exception as error:
            raise self.failure(f"size raised {error!r}") from error
        if min(width, height) < 1:
            raise InvalidProcessing(f"would leave nothing of a picture of {size[0]} × {size[1]} pixels.")
        return width, height

    @classmethod
    def failure(cls, what: str) -> PluginFailed:
        """Returns the error for a bug in this plugin.

        It names the step and the package.
        """
        return PluginFailed(cls.name, f"the step {cls.name} of {cls.package}: {what}")


@dataclass(frozen=True, slots=True, kw_only=True)
class AbsentStep(Step):
    """A step that this program doesn't know, such as that of a plugin that isn't installed.

    It only finds stored pictures.
    """

    name = "absent"
    keeps_pixels_apart = True

    text: str

    @property
    def canonical(self) -> str:
        return self.text


def step_class(declared: interface.Step, package: str) -> type[PluginStep]:
    """Returns the step that a plugin declares.

    Raises ValueError, which says what is wrong with the declaration.
    """
    name, description, examples = (getattr(declared, each, None) for each in ("name", "description", "examples"))
    if not _is_word(name) or not str(name)[0].isalpha():
        raise ValueError(
            f"the name {name!r} must be up to {_MAX_WORD} of a-z, 0-9 and hyphens, and begin with a letter"
        )
    if not isinstance(description, str) or not description or not description.isprintable():
        raise ValueError("description must be one line of text")
    if not isinstance(examples, tuple | list) or not examples:
        raise ValueError(f'examples must be a tuple of steps, as in ("{name}",)')
    if type(declared).draw is interface.Step.draw:
        raise ValueError("the step has no method draw")
    _check_arguments(declared.arguments)
    if declared.removes_background and any(each.default is None for each in declared.arguments):
        raise ValueError("with removes_background, every argument needs a default")
    facts = {
        "name": name,
        "description": description,
        "examples": tuple(examples),
        "cost": _cost(declared),
        "removes_background": bool(declared.removes_background),
    }
    return type(
        type(declared).__name__, (PluginStep,), {"__slots__": (), "declared": declared, "package": package, **facts}
    )


def _cost(declared: interface.Step) -> Cost:
    per_megapixel = declared.milliseconds_per_megapixel
    per_picture = declared.milliseconds_per_picture
    if not isinstance(per_megapixel, int) or per_megapixel < 1:
        raise ValueError("milliseconds_per_megapixel must be a whole number, at least 1")
    if not isinstance(per_picture, int) or per_picture < 0:
        raise ValueError("milliseconds_per_picture must be a whole number, at least 0")
    return Cost(per_megapixel, per_megapixel, per_picture=per_picture)


def _check_arguments(arguments: tuple[Argument, ...]) -> None:
    if not isinstance(arguments, tuple | list) or not all(isinstance(each, Argument) for each in arguments):
        raise ValueError("arguments must be a tuple of Integer, Number, Choice and Color")
    if len({each.name for each in arguments if each.name.isidentifier()}) < len(arguments):
        raise ValueError("each argument needs a name of its own, which Python takes for a parameter")
    has_default = [each.default is not None for each in arguments]
    if has_default != sorted(has_default):
        raise ValueError("arguments with a default must come last")
    for each in arguments:
        if isinstance(each, interface.Choice) and not (
            isinstance(each.words, tuple | list) and all(map(_is_word, each.words))
        ):
            raise ValueError(
                f"the words of {each.name} must be a tuple, and each up to {_MAX_WORD} of a-z, 0-9 and hyphens"
            )
        if each.default is not None:
            try:
                _read(each, str(each.default))
            except InvalidProcessing as error:
                raise ValueError(f"the default of {each.name} is wrong: {error.detail}") from None


def _is_word(word: object) -> bool:
    return isinstance(word, str) and len(word) <= _MAX_WORD and bool(_WORD.fullmatch(word))


def _read(argument: Argument, text: str) -> str:
    """Returns an argument in canonical form.

    Raises InvalidProcessing.
    """
    match argument:
        case interface.Integer(name, minimum, maximum):
            if not re.fullmatch("[+-]?[0-9]{1,9}", text):
                raise InvalidProcessing(f"{name} must be a whole number from {minimum} to {maximum}.")
            return str(within(int(text), name, minimum, maximum))
        case interface.Number(name, minimum, maximum):
            return plain(read_decimal(text, name, plain(Decimal(str(minimum))), plain(Decimal(str(maximum)))))
        case interface.Choice(name, words):
            # The grammar has replaced an alias, such as `centre`, by its standard form.
            if (word := next((each for each in words if text in (each, ALIASES.get(each))), None)) is None:
                raise InvalidProcessing(f"{name} must be one of {', '.join(words)}.")
            return word
        case interface.Color(name):
            if not re.fullmatch("#?[0-9a-fA-F]{6}", text):
                raise InvalidProcessing(f"{name} must be a colour as RRGGBB, as in ff8800.")
            return text.removeprefix("#").lower()


def _value(argument: Argument, word: str) -> int | float | str | tuple[int, ...]:
    match argument:
        case interface.Integer():
            return int(word)
        case interface.Number():
            return float(word)
        case interface.Color():
            return tuple(bytes.fromhex(word))
    return word

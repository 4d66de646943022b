"""The interface of plugins, which add processing steps.

It is the only module of the service that a plugin may import.

A plugin is a package that names a subclass of `Step` in the entry point group `image_processor.steps`. Later releases
only add to this module. The guide is docs/guides/plugins.md.
"""

from dataclasses import KW_ONLY, dataclass
from typing import TYPE_CHECKING, Any, ClassVar

if TYPE_CHECKING:
    from PIL.Image import Image

__all__ = ["Choice", "Color", "Integer", "Number", "Refused", "Step"]


@dataclass(frozen=True)
class Integer:
    """An argument that is a whole number.

    The step gets an `int`.
    """

    name: str
    minimum: int
    maximum: int
    _: KW_ONLY
    default: int | None = None


@dataclass(frozen=True)
class Number:
    """An argument with up to three decimals.

    The step gets a `float`.
    """

    name: str
    minimum: float
    maximum: float
    _: KW_ONLY
    default: float | None = None


@dataclass(frozen=True)
class Choice:
    """An argument that is one of some words, each of a-z, 0-9 and hyphens.

    The step gets a `str`.
    """

    name: str
    words: tuple[str, ...]
    _: KW_ONLY
    default: str | None = None


@dataclass(frozen=True)
class Color:
    """An argument that is written as RRGGBB, as its default is.

    The step gets red, green and blue, each from 0 to 255.
    """

    name: str
    _: KW_ONLY
    default: str | None = None


class Refused(Exception):
    """Raised by `Step.size` if the step can't be done with such a picture.

    The caller reads the text after the step's name.
    """


class Step:
    """A processing step.

    Each program makes one instance, without arguments, so keep `__init__` and the module's imports light.

    `name`: up to 32 of a-z, 0-9 and hyphens, beginning with a letter.
    `description`: one line that says what the step does.
    `examples`: one or more whole steps, as users write them. A worker draws the first one when it starts.
    `arguments`: in the order in which they are written. Those with a default come last, and may be left out.
    `adds_alpha`: whether an opaque picture may get transparent parts. The choice of a format and background depends on
    that.
    `milliseconds_per_megapixel`: the CPU time of `draw`, by which the service refuses, schedules and budgets work.
    `milliseconds_per_picture`: further CPU time for each picture or frame, whatever its size, such as a model's.
    `removes_background`: Cloudinary's `e_background_removal` and imgix's `bg-remove` mean this step with its defaults.
    It implies `adds_alpha`, and `format:auto` keeps the transparency. Only one installed step may have it.
    """

    name: ClassVar[str]
    description: ClassVar[str]
    examples: ClassVar[tuple[str, ...]]
    arguments: ClassVar[tuple[Integer | Number | Choice | Color, ...]] = ()
    adds_alpha: ClassVar[bool] = False
    milliseconds_per_megapixel: ClassVar[int] = 30
    milliseconds_per_picture: ClassVar[int] = 0
    removes_background: ClassVar[bool] = False

    def load(self) -> None:
        """Imports and reads what `draw` needs.

        Only workers call it, once, before the sandbox closes. It must start no thread.
        """

    def size(self, size: tuple[int, int], /, *args: Any, **arguments: Any) -> tuple[int, int]:
        """Returns the result's width and height, for a picture of that size.

        Gets the step's arguments by name. May raise Refused.

        Gateways call it too, for every request, so it must be quick and can't use what `load` has loaded.
        """
        return size

    def draw(self, image: Image, /, *args: Any, **arguments: Any) -> Image:
        """Returns the result for a picture, or for one frame of an animation.

        Gets the step's arguments by name.

        `image` has the mode RGB or RGBA, and may be changed. The result has the mode L, LA, RGB or RGBA, and the size
        that `size` returns. If it has the picture's size and no alpha, it gets the picture's alpha.
        This runs in the sandbox, where it can't import a module, open a file or use the network.
        """
        raise NotImplementedError

"""Describes the steps for people, so that a client can offer a control for each.

Plugins describe their own.
"""

from typing import Literal, NamedTuple

import image_processor_plugin as interface
from common.domain.processings.encoder_effort import Effort
from common.domain.steps import STEPS, Filter
from common.domain.steps.output import MAX_BYTES, MAX_PAGE, MAX_SECOND
from common.domain.steps.plugin import Argument, PluginStep
from common.formats import OUTPUTS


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


class StepFacts(NamedTuple):
    """A step's description, examples and arguments.

    `arguments` is None for a step with a grammar of its own.
    """

    name: str
    description: str
    examples: tuple[str, ...]
    arguments: tuple[ArgumentFacts, ...] | None = None
    is_plugin: bool = False


def _amount(step: str, name: str) -> tuple[ArgumentFacts]:
    kind = STEPS[step]
    if not issubclass(kind, Filter):
        raise TypeError(f"{step} takes no single number")
    _, minimum, maximum = kind.takes
    return (
        ArgumentFacts(
            name, "number", float(minimum), float(maximum), default=float(kind.default) if kind.default else None
        ),
    )


def _integer(name: str, minimum: int, maximum: int) -> tuple[ArgumentFacts]:
    return (ArgumentFacts(name, "integer", minimum, maximum),)


def _choice(name: str, *words: str) -> tuple[ArgumentFacts]:
    return (ArgumentFacts(name, "choice", choices=words),)


_OF_PIXELS = (
    StepFacts("resize", "Scales the picture, or fills a box with it.", ("resize:800", "resize:400x300:fill:auto")),
    StepFacts("crop", "Cuts out a part: its width and height, then its left and top.", ("crop:200x200+10+10",)),
    StepFacts(
        "trim", "Cuts off borders that have the corner's colour.", ("trim", "trim:30"), _amount("trim", "tolerance")
    ),
    StepFacts("rotate", "Turns the picture clockwise.", ("rotate:90",), _choice("degrees", "90", "180", "270")),
    StepFacts("flip", "Swaps top and bottom.", ("flip",), ()),
    StepFacts("mirror", "Swaps left and right.", ("mirror",), ()),
    StepFacts("grayscale", "Removes the colours.", ("grayscale",), ()),
    StepFacts(
        "brightness", "Makes the picture lighter or darker.", ("brightness:20",), _amount("brightness", "percent")
    ),
    StepFacts("contrast", "Raises or lowers the contrast.", ("contrast:20",), _amount("contrast", "percent")),
    StepFacts(
        "saturation", "Makes the colours stronger or paler.", ("saturation:50",), _amount("saturation", "percent")
    ),
    StepFacts("recolor", "Tints or inverts the colours, or changes their hue or gamma.", STEPS["recolor"].examples),
    StepFacts("sharpen", "Makes edges crisper.", ("sharpen:2",), _amount("sharpen", "amount")),
    StepFacts("blur", "Blurs the picture.", ("blur:5",), _amount("blur", "sigma")),
    StepFacts(
        "pixelate", "Turns the picture into blocks of one colour each.", ("pixelate:8",), _integer("side", 2, 1000)
    ),
    StepFacts(
        "redact", "Hides all faces, or an area.", ("redact:200x200+10+10", "redact:faces", "redact:faces:pixelate")
    ),
    StepFacts(
        "pad", "Puts the picture on a larger canvas, without scaling it.", ("pad:1200x1200", "pad:1200x1200:top-left")
    ),
    StepFacts("margin", "Adds room around the picture.", ("margin:20", "margin:10:20:10:20")),
    StepFacts("corners", "Rounds the corners.", ("corners:20", "corners:20:20:0:0")),
    StepFacts(
        "overlay", "Lays a colour or a gradient over the picture.", ("overlay:000000cc:down:0.5:1", "overlay:00000080")
    ),
    StepFacts("text", "Draws a text on the picture.", ('text:"Summer sale":background=00000080',)),
    StepFacts(
        "watermark",
        "Lays another of your images over the picture.",
        ("watermark:01936c2e-7b1a-7c3d-9e4f-5a6b7c8d9e0f:top-left",),
    ),
)
_OF_OUTPUT = (
    StepFacts(
        "background",
        "Sets the colour under transparent parts and around a padded picture.",
        ("background:ffffff",),
        (ArgumentFacts("color", "color"),),
    ),
    StepFacts("page", "Picks a page of a PDF.", ("page:2",), _integer("number", 1, MAX_PAGE)),
    StepFacts(
        "second",
        "Picks the frame of a video at this time.",
        ("second:2.5",),
        (ArgumentFacts("time", "number", 0, MAX_SECOND),),
    ),
    StepFacts("frame", "Makes a still picture of an animation's first frame.", ("frame:1",), _choice("number", "1")),
    StepFacts(
        "format",
        "Sets the file's format. In a link, auto picks the best one that the browser shows.",
        ("format:webp",),
        _choice("format", "auto", *OUTPUTS),
    ),
    StepFacts(
        "quality",
        "Trades detail for a smaller file. With lossless, WebP and JPEG XL lose nothing.",
        ("quality:75", "quality:lossless"),
        _integer("quality", 1, 100),
    ),
    StepFacts("gamut", "Keeps colours beyond sRGB, in Display P3.", ("gamut:p3",), _choice("space", "p3")),
    StepFacts(
        "max-bytes",
        "Lowers the quality until the file is no larger.",
        ("max-bytes:50000",),
        _integer("bytes", 1, MAX_BYTES),
    ),
    StepFacts(
        "effort",
        "Spends more time on a smaller file that looks the same.",
        ("effort:high",),
        _choice("effort", *map(str, Effort)),
    ),
)


def described_steps() -> list[StepFacts]:
    """Returns all steps: those that change pixels, then those of plugins, then those that describe the output."""
    of_plugins = [
        StepFacts(
            name,
            step.declared.description,
            step.examples,
            tuple(map(_facts_of, step.declared.arguments)),
            is_plugin=True,
        )
        for name, step in sorted(STEPS.items())
        if issubclass(step, PluginStep)
    ]
    taken = {each.name for each in of_plugins}
    return [each for each in (*_OF_PIXELS, *of_plugins, *_OF_OUTPUT) if each.is_plugin or each.name not in taken]


def _facts_of(argument: Argument) -> ArgumentFacts:
    match argument:
        case interface.Integer(name, minimum, maximum):
            return ArgumentFacts(name, "integer", minimum, maximum, default=argument.default)
        case interface.Number(name, minimum, maximum):
            return ArgumentFacts(name, "number", minimum, maximum, default=argument.default)
        case interface.Choice(name, words):
            return ArgumentFacts(name, "choice", choices=tuple(words), default=argument.default)
    return ArgumentFacts(argument.name, "color", default=argument.default)

"""Describes the steps for people, so that a client can offer a control for each.

A step's class has its description. The output steps, such as `format`, have no class, so their descriptions are here.
"""

from typing import NamedTuple

import image_processor_plugin as interface
from common.domain.processings.encoder_effort import Effort
from common.domain.steps import STEPS, Filter, Hidden, Step
from common.domain.steps.output import MAX_BYTES, MAX_PAGE, MAX_SECOND
from common.domain.steps.plugin import Argument, PluginStep
from common.domain.steps.step import ArgumentFacts
from common.domain.visibility.hiding import hidden_by, hiding_steps, in_order
from common.formats import OUTPUTS


class StepFacts(NamedTuple):
    """A step's description, examples and arguments.

    `arguments` is None if they are too intricate for simple controls, as in `resize:400x300:fill:face:2`.
    """

    name: str
    description: str
    examples: tuple[str, ...]
    arguments: tuple[ArgumentFacts, ...] | None = None
    is_plugin: bool = False
    hides: tuple[Hidden, ...] = ()


def _one_integer(name: str, minimum: int, maximum: int) -> tuple[ArgumentFacts]:
    return (ArgumentFacts(name, "integer", minimum, maximum),)


def _one_choice(name: str, *words: str) -> tuple[ArgumentFacts]:
    return (ArgumentFacts(name, "choice", choices=words),)


# The order in which people see the steps. A step that isn't listed here comes last.
_DISPLAY_ORDER = (
    "resize",
    "crop",
    "trim",
    "dpi",
    "rotate",
    "flip",
    "mirror",
    "grayscale",
    "brightness",
    "contrast",
    "saturation",
    "recolor",
    "whiten",
    "sharpen",
    "blur",
    "pixelate",
    "redact",
    "pad",
    "margin",
    "corners",
    "overlay",
    "text",
    "watermark",
)
_OUTPUT_STEPS = (
    StepFacts(
        "background",
        "Sets the colour under transparent parts and around a padded picture.",
        ("background:ffffff",),
        (ArgumentFacts("color", "color"),),
    ),
    StepFacts(
        "page",
        "Picks a page of a PDF or a TIFF. For a named rendition, page:all makes each page.",
        ("page:2",),
        _one_integer("number", 1, MAX_PAGE),
    ),
    StepFacts(
        "second",
        "Picks the frame of a video at this time.",
        ("second:2.5",),
        (ArgumentFacts("time", "number", 0, MAX_SECOND),),
    ),
    StepFacts(
        "frame", "Makes a still picture of an animation's first frame.", ("frame:1",), _one_choice("number", "1")
    ),
    StepFacts(
        "format",
        "Sets the file's format. In a link, auto picks the best one that the browser shows.",
        ("format:webp",),
        _one_choice("format", "auto", *OUTPUTS),
    ),
    StepFacts(
        "quality",
        "Trades detail for a smaller file. With lossless, WebP and JPEG XL lose nothing.",
        ("quality:75", "quality:lossless"),
        _one_integer("quality", 1, 100),
    ),
    StepFacts("gamut", "Keeps colours beyond sRGB, in Display P3.", ("gamut:p3",), _one_choice("space", "p3")),
    StepFacts(
        "max-bytes",
        "Lowers the quality until the file is no larger.",
        ("max-bytes:50000",),
        _one_integer("bytes", 1, MAX_BYTES),
    ),
    StepFacts(
        "effort",
        "Spends more time on a smaller file that looks the same.",
        ("effort:high",),
        _one_choice("effort", *map(str, Effort)),
    ),
)


def described_steps() -> list[StepFacts]:
    """Returns all steps: those that change pixels, then those of plugins, then those that describe the output."""
    names = [*_DISPLAY_ORDER, *(name for name in STEPS if name not in _DISPLAY_ORDER)]
    built_in = [STEPS[name] for name in names if not issubclass(STEPS[name], PluginStep)]
    plugin_steps = [step for _, step in sorted(STEPS.items()) if issubclass(step, PluginStep)]
    # A plugin may have taken the name of a step that describes the output.
    output_steps = [each for each in _OUTPUT_STEPS if each.name not in STEPS]
    return [*map(_describe_step, built_in), *map(_describe_step, plugin_steps), *output_steps]


def _describe_step(step: type[Step]) -> StepFacts:
    return StepFacts(
        step.name,
        step.description,
        step.display_examples or step.examples,
        _describe_arguments(step),
        is_plugin=issubclass(step, PluginStep),
        hides=_hidden_by_examples(step),
    )


def _hidden_by_examples(step: type[Step]) -> tuple[Hidden, ...]:
    """Returns what the step can hide. That depends on its arguments, so its examples are asked."""
    examples = "|".join((*step.examples, *step.display_examples))
    return tuple(in_order(hidden_by(hiding_steps(examples))))


def _describe_arguments(step: type[Step]) -> tuple[ArgumentFacts, ...] | None:
    """Describes a step's arguments. Returns None if they are too intricate for simple controls."""
    if issubclass(step, PluginStep):
        return tuple(map(_describe_plugin_argument, step.declared.arguments))
    if issubclass(step, Filter):
        _, minimum, maximum = step.takes
        default = float(step.default) if step.default else None
        return (ArgumentFacts(step.amount_name, "number", float(minimum), float(maximum), default=default),)
    return step.described_arguments


def _describe_plugin_argument(argument: Argument) -> ArgumentFacts:
    match argument:
        case interface.Integer(name, minimum, maximum):
            return ArgumentFacts(name, "integer", minimum, maximum, default=argument.default)
        case interface.Number(name, minimum, maximum):
            return ArgumentFacts(name, "number", minimum, maximum, default=argument.default)
        case interface.Choice(name, words):
            return ArgumentFacts(name, "choice", choices=tuple(words), default=argument.default)
    return ArgumentFacts(argument.name, "color", default=argument.default)

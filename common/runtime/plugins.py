"""Finds the installed plugins, and adds their steps to those that a processing may have."""

import copyreg
from functools import cache
from importlib.metadata import EntryPoint, entry_points
from typing import cast

import image_processor_plugin as interface
from common.domain.delivery.link import EXPIRES
from common.domain.processings.processing import parse
from common.domain.steps import STEPS
from common.domain.steps.arguments import ALIASES
from common.domain.steps.output import OUTPUT
from common.domain.steps.plugin import PluginStep, step_class
from common.domain.steps.unsigned import FREE_STEPS, FURTHER_STEPS
from common.errors import InvalidProcessing, WrongConfiguration

GROUP = "image_processor.steps"
# The steps of 1.0, so this list never grows. A plugin may have had the name of any later step first.
_NEVER_FREE = {
    "resize",
    "grayscale",
    "rotate",
    "flip",
    "mirror",
    "blur",
    "sharpen",
    "crop",
    "pad",
    "trim",
    "watermark",
    "margin",
    "corners",
    "brightness",
    "contrast",
    "saturation",
    "pixelate",
    "text",
    "recolor",
    "background",
    "format",
    "quality",
    "effort",
    "gamut",
    "frame",
    "max-bytes",
    "page",
}
# These mean something else where a step's name may stand: in a processing, a link, or a source's `unsigned`.
_RESERVED = {*OUTPUT, *ALIASES, EXPIRES, "fill", "none", "original", "steps"}


@cache
def load_plugins() -> None:
    """Imports each plugin and adds its step, on the first call only.

    Raises WrongConfiguration, which names the plugin in one line.
    """
    before = dict(STEPS)
    for entry in sorted(entry_points(group=GROUP), key=lambda each: (each.name, each.value)):
        package = f"{entry.dist.name} {entry.dist.version}" if entry.dist else entry.module
        try:
            _add(step_class(_declared(entry), package))
        except (Exception, SystemExit) as error:  # noqa: BLE001 - a plugin's code may raise anything
            STEPS.clear()
            STEPS.update(before)
            why = " ".join((str(error) if isinstance(error, ValueError) else repr(error)).split()).rstrip(".")
            raise WrongConfiguration(
                f"plugin {package}", f"{entry.value}: {why}. Correct the plugin, or uninstall it."
            ) from None
    parse.cache_clear()  # it may have taken a plugin's step for an absent one


def plugin_steps() -> list[type[PluginStep]]:
    """Returns the steps that `load_plugins` has added."""
    return [step for step in STEPS.values() if issubclass(step, PluginStep)]


def plugin_names() -> list[str]:
    """Returns each plugin's step with its package, for operators."""
    return [f"{step.name} ({step.package})" for step in plugin_steps()]


def _declared(entry: EntryPoint) -> interface.Step:
    try:
        found = entry.load()
    except Exception as error:
        raise ValueError(f"can't be imported: {type(error).__name__}: {error}") from error
    if not (isinstance(found, type) and issubclass(found, interface.Step)):
        raise ValueError("must be a subclass of image_processor_plugin.Step")
    return found()


def _unpickle(canonical: str) -> PluginStep:
    load_plugins()
    return cast(PluginStep, parse(canonical).steps[0])


def _add(step: type[PluginStep]) -> None:
    # A plugin keeps a name that the service took only after 1.0. That step of the service is then unavailable.
    added_later = {*STEPS, *OUTPUT} - _NEVER_FREE
    is_own_first = step.name in added_later and not issubclass(STEPS.get(step.name, object), PluginStep)
    if step.name in {*STEPS, *_RESERVED, *FREE_STEPS, *FURTHER_STEPS} and not is_own_first:
        raise ValueError(f"the name {step.name} is taken by {getattr(STEPS.get(step.name), 'package', 'the service')}")
    if step.removes_background and (other := next((each for each in plugin_steps() if each.removes_background), None)):
        raise ValueError(f"only one step may have removes_background, and {other.name} of {other.package} has it")
    STEPS[step.name] = step
    # A gateway's processes get the presets by pickle, which can't import a class that is made at run time.
    copyreg.pickle(step, lambda each: (_unpickle, (each.canonical,)))
    for example in step.examples:
        try:
            is_own = [type(each) for each in parse(example).steps] == [step]
        except InvalidProcessing as error:
            raise ValueError(f"an example is wrong: {error.detail}") from None
        if not is_own:
            raise ValueError(f"the example {example!r} must be the step {step.name} alone")

"""Works out what a query may do without a signature."""

from dataclasses import replace

from common.domain.processings.processing import Processing
from common.domain.steps.plugin import PluginStep
from gateway.dialects import Rights
from gateway.dialects.imgix.output import Output, merged
from gateway.dialects.imgix.picture import Picture
from gateway.dialects.imgix.steps import steps_for

_ANY_SIZE = (1, 1)


def rights_of(picture: Picture) -> Rights:
    """Returns whether the picture is a plain preset, and which of its parameters need a signature."""
    is_preset = picture.has_preset and not _adds_to_preset(picture)
    passes_presets_only = is_preset and _keeps_output_of(picture.preset, picture.output)

    signed_only: list[str] = []
    if picture.has_custom_steps:
        signed_only += _names_that_allow(picture.custom)
    if picture.marks:
        signed_only.append("watermark")
    return Rights(is_preset=is_preset, passes_presets_only=passes_presets_only, signed_only=tuple(signed_only))


def _adds_to_preset(picture: Picture) -> bool:
    """Whether any parameter but `preset` makes a step, sets a background or stops an animation."""
    return bool(
        picture.has_custom_steps
        or picture.orientation
        or picture.background_removal
        or picture.layout.needs_size
        or steps_for(picture.layout, _ANY_SIZE, focus=None)
        or picture.overlays
        or picture.output.from_parameters.background
        or picture.output.from_parameters.first_frame
    )


def _keeps_output_of(preset: Processing, output: Output) -> bool:
    """Whether the parameters change only what PRESETS_ONLY allows.

    That is the format, the quality, and the page if the preset has none.
    """
    if output.prefers_lossless:
        return False
    asked = replace(output.from_parameters, page=output.pdf_page)
    allowed = Processing(format=asked.format, quality=asked.quality, page=preset.page or asked.page)
    return merged(preset, asked) == merged(preset, allowed)


def _names_that_allow(custom: Processing) -> list[str]:
    """Returns the names that a source's `unsigned` must list to allow this value of the parameter `steps`.

    Only plugins' steps can be allowed by name, because no other parameter names them.
    """
    names = [step.name for step in custom.steps if isinstance(step, PluginStep)]
    has_only_plugin_steps = len(names) == len(custom.steps) and custom == Processing(steps=custom.steps)
    has_each_once = len(set(names)) == len(names)
    if names and has_only_plugin_steps and has_each_once:
        return names
    return ["steps"]

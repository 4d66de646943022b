"""A *preset* is a processing that the operator has named. Clients ask for it with `@name`."""

from collections.abc import Mapping

from common.domain.processings.processing import Processing, check_one_picture, parse
from common.domain.steps.arguments import printable
from common.errors import InvalidProcessing


def resolve(
    text: str | None, presets: Mapping[str, Processing], *, presets_only: bool, takes_all_pages: bool = False
) -> Processing:
    """Returns the preset for a text such as `@name`, and parses any other text.

    With `presets_only`, only presets are allowed. `takes_all_pages` is as for `parse`. Raises InvalidProcessing.
    """
    text = (text or "").strip()
    if names_preset(text):
        preset = _find_preset(text, presets)
        if not takes_all_pages:
            check_one_picture(preset)
        return preset
    if text and presets_only:
        raise InvalidProcessing(f"{printable(text, 100)}: only presets are allowed here: {_listed(presets)}.")
    return parse(text, takes_all_pages=takes_all_pages)


def names_preset(text: str | None) -> bool:
    """Whether a client's text asks for a preset, rather than for steps of the client's own."""
    return (text or "").strip().startswith("@")


def _find_preset(text: str, presets: Mapping[str, Processing]) -> Processing:
    """Returns the preset that `@name` means. Case counts only if two presets differ in nothing else."""
    name = text.removeprefix("@")
    if name in presets:
        return presets[name]
    matches = [preset for other, preset in presets.items() if other.lower() == name.lower()]
    if len(matches) != 1:
        raise InvalidProcessing(f"{printable(text, 100)}: unknown preset; the presets are: {_listed(presets)}.")
    return matches[0]


def _listed(presets: Mapping[str, Processing]) -> str:
    return ", ".join(f"@{name}" for name in presets) or "none"

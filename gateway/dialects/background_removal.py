"""Finds the plugin's step that other services' options for background removal stand for."""

from common.domain.steps import STEPS, Step
from common.errors import UnsupportedOptions

_OPTIONS = ("bg-remove", "e_background_removal")


def background_remover() -> Step | None:
    """Returns the step with its default arguments, or None if no installed plugin has one."""
    return next((step.parse([]) for step in STEPS.values() if step.removes_background), None)


def refusal_of(names: list[str]) -> UnsupportedOptions:
    """Returns the error for a URL's unsupported options.

    It names the guide if a plugin would help.
    """
    if background_remover() is None and any(name in _OPTIONS for name in names):
        return UnsupportedOptions(names, advice="A plugin can remove backgrounds: see docs/guides/plugins.md")
    return UnsupportedOptions(names)

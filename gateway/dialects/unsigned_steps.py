"""Decides which steps and options a URL without a signature may have, in any dialect.

A step needs no signature if it is cheap and can't weaken a protection. Any other is refused, unless the source's
`unsigned` names it. No dialect ignores an option for want of a signature.
"""

from collections import Counter
from collections.abc import Collection
from contextlib import suppress
from functools import lru_cache

from common.domain.processings.encoder_effort import Effort
from common.domain.processings.processing import Processing
from common.domain.steps import STEPS, Overlay, Redact
from common.domain.steps.plugin import PluginStep
from common.domain.steps.unsigned import FREE_STEPS, SIZING
from common.errors import HOW_TO_SIGN, InvalidLink, InvalidParameter, InvalidProcessing, SignatureNeeded
from common.formats import Format
from gateway.dialects import CACHED_OPTIONS, Original, UrlOptions

# The step that an option of a dialect leads to.
_STEP_OF = {"colorize": "overlay", "gradient": "overlay"}
# A step may come once, or as often as imgix's parameters lead to it.
_MAX_TIMES = {"recolor": 6, "rotate": 2, "mirror": 2}
# A chain may change its background this often, whatever `unsigned` names.
_MAX_BACKGROUNDS = 3
_SAMPLE = Original(Format.PNG, (1200, 800), frames=2)


@lru_cache(maxsize=CACHED_OPTIONS)
def check_unsigned(options: UrlOptions, allowed: frozenset[str] = frozenset(), *, presets_only: bool = False) -> None:
    """Raises SignatureNeeded, with the names of the options that need a signature, if there are any.

    `allowed` is the source's `unsigned`. The check uses a sample picture, so a refused request fetches no original.
    """
    names = [name for name in options.rights.signed_only if not _is_allowed(name, allowed)]
    if not (names or options.rights.is_preset or options.rights.steps_are_checked):
        # Steps that don't fit the sample may fit the real picture, and are checked then.
        with suppress(InvalidProcessing, InvalidParameter):
            names = signed_only(options.processing(_SAMPLE), allowed)
    if names:
        raise SignatureNeeded(names)
    if presets_only and not options.rights.passes_presets_only:
        raise InvalidLink(
            f"Without a signature, only presets are allowed here. Name a preset, or sign the URL. {HOW_TO_SIGN}",
            "presets-only",
        )


def signed_only(processing: Processing, allowed: Collection[str]) -> list[str]:
    """Returns the names of the steps that need a signature.

    An allowed step needs one too if it comes so often that a URL could multiply its cost with it.
    """
    names = _names_to_check(processing)
    if refused := [name for name in names if not _is_allowed(name, allowed)]:
        return refused
    counts = Counter(name for name in names if name != Redact.name)  # `redact` may come once for each area
    return [_too_often(name) for name, count in counts.items() if count > _MAX_TIMES.get(name, 1)]


def _names_to_check(processing: Processing) -> list[str]:
    """Returns the names of the steps and the costly output options, without sizing steps and the first backgrounds."""
    names = []
    backgrounds = 0
    for step in processing.steps:
        if isinstance(step, Overlay) and step.is_background and backgrounds < _MAX_BACKGROUNDS:
            backgrounds += 1
        elif not isinstance(step, SIZING):
            names.append(step.name)
    if processing.max_bytes:
        names.append("max-bytes")
    if processing.effort is not Effort.NORMAL:
        names.append("effort")
    return names


def step_of(option: str) -> str:
    """Returns the name by which a source's `unsigned` allows an option or a step."""
    return _STEP_OF.get(option, option.replace("_", "-"))


def _is_allowed(name: str, allowed: Collection[str]) -> bool:
    if issubclass(STEPS.get(name, object), PluginStep):  # it may have taken the name of a free step
        return step_of(name) in allowed or name in allowed
    return step_of(name) in allowed or step_of(name) in FREE_STEPS


def _too_often(name: str) -> str:
    return f"{name} more than {_MAX_TIMES[name]} times" if name in _MAX_TIMES else f"{name} more than once"

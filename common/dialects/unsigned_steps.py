"""Decides which steps and options a URL without a signature may have, in any dialect."""

from collections import Counter
from collections.abc import Collection
from contextlib import suppress

from common.dialects import Original, UrlOptions
from common.dialects.imgix.names import OPT_IN
from common.dialects.imgproxy import option_names as imgproxy_names
from common.domain.processings.encoder_effort import Effort
from common.domain.processings.processing import Processing
from common.domain.steps import STEPS, Crop, Margin, Overlay, Pad, Recolor, Redact, Resize, Watermark
from common.errors import HOW_TO_SIGN, InvalidLink, InvalidParameter, InvalidProcessing, SignatureNeeded
from common.formats import Format

SIZING = Resize, Crop, Pad, Margin
# What a source's `unsigned` may name. A watermark isn't among them, because its address could lie in a private source.
FURTHER_STEPS = tuple(
    sorted(
        {name for name, step in STEPS.items() if step not in (*SIZING, Watermark)}
        | {"max-bytes", *OPT_IN.values(), *imgproxy_names.OPT_IN.values()}
    )
)
# One option of a dialect leads to either step.
_IMPLIED = {
    "mirror": "flip",
    "grayscale": "saturation",
    "quality:lossless": "quality",
    "colorize": "overlay",
    "gradient": "overlay",
}
# imgix has this many parameters that lead to `recolor`.
_MAX_RECOLORS = 6
# A chain may change its background this often, whatever `unsigned` names.
_MAX_BACKGROUNDS = 3
_SAMPLE = Original(Format.PNG, (1200, 800), frames=2)


def check_unsigned(options: UrlOptions, allowed: Collection[str] = (), *, presets_only: bool = False) -> None:
    """Checks that the options are allowed without a signature.

    Raises SignatureNeeded, which names what needs a signature.

    It needs no picture, so a refused request fetches none.

    `allowed`: the source's `unsigned`.
    """
    names = [name for name in options.rights.signed_only if not _is_allowed(name, allowed)]
    if not (names or options.rights.is_preset or options.rights.any_step):
        # The steps may fit the real picture, and are checked then.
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
    """Returns the steps that need a signature.

    A further step may come once, or a URL could multiply its cost.

    `redact` may come once for each area.
    """
    steps = dict(enumerate(processing.steps))
    free = [at for at, step in steps.items() if isinstance(step, Overlay) and step.is_background][:_MAX_BACKGROUNDS]
    names = [step.name for at, step in steps.items() if not (isinstance(step, SIZING) or at in free)]
    names += ["max-bytes"] * bool(processing.max_bytes) + ["effort"] * (processing.effort is not Effort.NORMAL)
    names += ["quality:lossless"] * processing.lossless
    refused = [name for name in names if not _is_allowed(name, allowed)]
    counts = Counter(names)
    repeated = [f"{Recolor.name} more than {_MAX_RECOLORS} times"] * (counts.pop(Recolor.name, 0) > _MAX_RECOLORS)
    return refused or repeated + [
        f"{name} more than once" for name, count in counts.items() if count > 1 and name != Redact.name
    ]


def _is_allowed(name: str, allowed: Collection[str]) -> bool:
    return name.replace("_", "-") in allowed or _IMPLIED.get(name, name) in allowed

"""Names the steps that a URL may have without a signature, and those that a source's `unsigned` can allow."""

from common.domain.steps import STEPS, Crop, Dpi, Margin, Pad, Resize, Watermark, Whiten

SIZING = Resize, Crop, Pad, Margin
# These steps need no signature. The last row has options that lead to such steps, or to none.
FREE_STEPS = frozenset(
    {"rotate", "flip", "mirror", "corners", "sharpen"}
    | {"brightness", "contrast", "saturation", "grayscale", "recolor", "overlay"}
    | {"pad", "max-w", "max-h", "auto-rotate", "quality"}
)
# A source's `unsigned` can allow these steps. It can't allow a watermark, whose address could lie in a private source.
# Nor can it allow `dpi`, whose size the gateway can't bound, or `whiten`, for which no dialect has a parameter.
FURTHER_STEPS = tuple(
    sorted(
        {"max-bytes", *(name for name, step in STEPS.items() if step not in (*SIZING, Watermark, Dpi, Whiten))}
        - FREE_STEPS
    )
)

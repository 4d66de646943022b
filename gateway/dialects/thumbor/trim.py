"""Finds the options that can't go with `trim`.

The gateway writes the steps before the picture is decoded, but only the worker learns the size that a trim leaves.
"""

from gateway.dialects.thumbor.filters import Filters
from gateway.dialects.thumbor.layout import Layout


def impossible_with_trim(layout: Layout, filters: Filters) -> list[str]:
    """Returns the options that depend on the trimmed size, such as "trim with focal"."""
    if layout.trim is None:
        return []

    sides = (layout.width, layout.height)
    has_both_sides = all(sides)
    has_one_side = any(sides) and not has_both_sides
    has_side_in_pixels = any(side not in (0, "orig") for side in sides)
    # A crop to a box of two lengths gives the filters a known size again.
    size_stays_unknown = layout.fits or not has_both_sides or "orig" in sides
    needs_size = {
        "adaptive-fit-in": layout.is_adaptive and has_both_sides and layout.width != layout.height,
        "full-fit-in": layout.is_full and has_both_sides,
        "orig": "orig" in sides and has_side_in_pixels,
        "proportion": size_stays_unknown and filters.has_effect("proportion"),
        "focal": filters.focal and has_both_sides and not layout.fits,
        "fill and one side": filters.has_effect("fill") and layout.fits and has_one_side,
        "rotate and fill or upscale": size_stays_unknown and any(sides) and _uses_box_after_turning(filters),
    }
    return [f"trim with {name}" for name, applies in needs_size.items() if applies]


def _uses_box_after_turning(filters: Filters) -> bool:
    """Returns whether the picture is turned sideways, and `fill` or `upscale` follows its first rotation."""
    turns_sideways = any(effect.name == "rotate" and effect.amount != 180 for effect in filters.effects)
    if not turns_sideways:
        return False
    names = [effect.name for effect in filters.effects]
    later_names = names[names.index("rotate") :]
    return "fill" in later_names or "upscale" in later_names

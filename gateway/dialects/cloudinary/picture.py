"""Turns a Cloudinary URL's actions into a processing, once the original's size and format are known.

An *action* is either a finished step, or something like a relative crop that needs the picture's size to become steps.
The *focus* is a point stored with the original, which a crop keeps if the URL names no gravity.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from common.domain.processings import processing as grammar
from common.domain.processings.processing import MAX_STEPS, Processing
from common.domain.steps import Redact, Step
from common.errors import InvalidParameter
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.cloudinary.effects import Region
from gateway.dialects.cloudinary.transformations import Action
from gateway.dialects.unsigned_chains import checked_chain


@dataclass(frozen=True, slots=True, kw_only=True)
class Picture:
    """The picture that a URL asks for, whatever the original is."""

    actions: tuple[Action, ...]
    output: Processing
    has_explicit_format: bool  # `f_` or a preset chooses the format; an extension doesn't count
    has_unsigned_limits: bool  # the URL is neither signed nor a plain preset

    def processing_for(self, original: Original) -> Processing:
        """Returns the processing for this original. Raises InvalidParameter, InvalidProcessing and SignatureNeeded."""
        processing = self._resolve_actions(original)
        _check_workers_can_parse(processing)
        if not self.has_explicit_format:
            processing = _in_writable_format(processing, original)
        return checked_chain(processing) if self.has_unsigned_limits else processing

    def _resolve_actions(self, original: Original) -> Processing:
        """Turns each action into steps, for the size that the steps before it leave."""
        processing = self.output
        for index, action in enumerate(self.actions):
            if len(processing.steps) > MAX_STEPS:
                break  # `_check_workers_can_parse` will refuse so many steps anyway
            if isinstance(action, Step):
                steps = [action]
            else:
                size = processing.applied_to(original.kind).size_after(original.size)
                uses_focus = _can_follow_focus(earlier_steps=processing.steps, later_actions=self.actions[index + 1 :])
                steps = action.steps(size, original.focus if uses_focus else None)
            processing = replace(processing, steps=(*processing.steps, *steps))
        return processing


def _can_follow_focus(earlier_steps: Sequence[Step], later_actions: Sequence[Action]) -> bool:
    """Whether a crop between these steps and actions may keep the original's focus."""
    # The focus is a point of the original, so it is only valid while no step has moved any pixels.
    pixels_are_unmoved = all(isinstance(step, Redact) or step.removes_background for step in earlier_steps)
    # A later `e_blur_region` has fixed coordinates. If the crop followed the focus, changing the focus would move the
    # secret out from under the blur.
    return pixels_are_unmoved and not any(isinstance(action, Region) for action in later_actions)


def _check_workers_can_parse(processing: Processing) -> None:
    """Raises if a worker, which gets the processing as a text, would refuse that text.

    Two steps may still be added, so the check leaves room for both: an automatic format, for which AVIF stands in,
    and the resize that limits an unsigned URL's size.
    """
    text = replace(processing, format=Format.AVIF).canonical
    step_count = text.count("|") + 1
    if step_count >= MAX_STEPS:
        raise InvalidParameter("transformation", f"may make {MAX_STEPS - 1} steps; chain fewer")
    grammar.parse(text)


def _in_writable_format(processing: Processing, original: Original) -> Processing:
    """Switches to WebP or PNG if the result is too large to be encoded in the original's format.

    The URL that an upload returns ends in the original's extension, and must show the picture even then.
    """
    kind = original.kind
    if not kind.is_written or processing.output_format(kind) is not kind:
        return processing
    width, height = processing.size_after(original.size)
    longest_side = max(width, height)
    max_pixels = kind.max_pixels
    if processing.output_frames(kind, original.frames) > 1 and kind.traits.max_moving_pixels:
        max_pixels = kind.traits.max_moving_pixels

    if longest_side <= kind.max_side and width * height <= max_pixels:
        return processing
    if kind.traits.is_lossy and longest_side <= Format.WEBP.max_side:
        return replace(processing, format=Format.WEBP)
    return replace(processing, format=Format.PNG)

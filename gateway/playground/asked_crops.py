"""Finds out what a URL asks of its crop: to follow the image's focus, or to stay where it is.

A URL's processing has only the point that it keeps today. Each dialect has its own rule for when that point is the
focus, so the URL is read again for an image with other focuses, and the results are compared.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import TypeGuard

from common.domain.processings.focus import at_focus
from common.domain.processings.processing import Processing
from common.domain.steps import Fit, Resize, Step
from common.domain.steps.arguments import CENTER, POSITIONS, Point
from common.errors import InvalidProcessing
from gateway.dialects import Original
from gateway.dialects.canonical import canonical

OTHER_FOCUSES = POSITIONS["top-left"], CENTER, POSITIONS["bottom-right"]


def crops_at_point(step: Step) -> TypeGuard[Resize]:
    return isinstance(step, Resize) and step.fit is Fit.FILL and not (step.crops_by_content or step.follows_focus)


def with_asked_crops(processing: Processing, original: Original, by_focus: Mapping[Point, Processing]) -> Processing:
    """Returns a URL's processing with `fill:focus` if its crop follows, and `fill:middle` if that stays in the middle.

    `by_focus` has the URL's processing for each of `OTHER_FOCUSES`.
    """
    for index, step in enumerate(processing.steps):
        if not crops_at_point(step):
            continue
        following = _with_step(processing, index, replace(step, focus=CENTER, follows_focus=True, keeps_middle=False))
        if _gives_all(following, original, by_focus):
            processing = following
        elif step.focus == CENTER:
            processing = _with_step(processing, index, replace(step, keeps_middle=True))
    return processing


def _with_step(processing: Processing, index: int, step: Step) -> Processing:
    return replace(processing, steps=(*processing.steps[:index], step, *processing.steps[index + 1 :]))


def _gives_all(following: Processing, original: Original, by_focus: Mapping[Point, Processing]) -> bool:
    def steps_at(processing: Processing, focus: Point) -> tuple[Step, ...]:
        return canonical(at_focus(processing, focus, original.kind, original.size), original).steps

    try:
        return all(steps_at(following, focus) == steps_at(wanted, focus) for focus, wanted in by_focus.items())
    except InvalidProcessing:  # `fill:focus` can't go with the other steps
        return False

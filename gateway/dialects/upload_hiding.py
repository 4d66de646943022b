"""Hides in a picture by path what the image's own renditions hide, whatever the URL crops, turns or resizes."""

from dataclasses import replace
from itertools import takewhile

from common.domain.processings.hidden_areas import hidden_areas
from common.domain.processings.hidden_detail import with_detail_hidden
from common.domain.processings.processing import Processing, parse
from common.domain.steps import Hidden, Redact, Step
from common.domain.steps.redact import redacts_faces
from common.domain.visibility.hiding import PARTS, Binding
from common.domain.visibility.viewers import View
from common.errors import InvalidLink, InvalidProcessing
from gateway.dialects import Original

_ADVICE = (
    "Show the picture by its rendition's link, or remake that rendition so that it begins with its hiding step. "
    "A signed URL with an empty steps= shows everything."
)
_UNTRACEABLE = (
    "A rendition of the image hides an area after a trim, an automatic crop or a plugin's step, "
    f"so that area can't be found in another size. {_ADVICE}"
)
_UNFIT = f"A rendition of the image hides something with steps that can't be applied to this picture. {_ADVICE}"


def with_upload_detail_hidden(requested: Processing, view: View, original: Original) -> Processing:
    """Returns the processing, changed so that it shows no finer detail than the first rendition. Raises InvalidLink."""
    for binding in view.bindings:
        if binding.hides - PARTS:
            first = _processing_of(binding, original)
            filters = [step for step in first.steps if step.hides is Hidden.DETAIL]
            steps = with_detail_hidden(requested.applied_to(original.kind), first, filters, original.size)
            requested = replace(requested, steps=tuple(steps))
    return requested


def with_upload_parts_hidden(requested: Processing, view: View, original: Original) -> Processing:
    """Returns the processing after steps that hide the bindings' faces and areas. Raises InvalidLink."""
    leading: list[Step] = []
    for binding in view.bindings:
        processing = _processing_of(binding, original)
        areas = hidden_areas(processing, original.size)
        if areas is None:
            raise InvalidLink(_UNTRACEABLE, "hidden-area")
        leading += [*filter(redacts_faces, processing.steps), *areas]
    present = list(takewhile(lambda step: isinstance(step, Redact), requested.steps))
    missing = [step for step in dict.fromkeys(leading) if step not in present]
    return replace(requested, steps=(*missing, *requested.steps)) if missing else requested


def _processing_of(binding: Binding, original: Original) -> Processing:
    """Returns the binding's processing as it applies to this original. Raises InvalidLink."""
    try:
        processing = parse(binding.processing, keeps_unknown=True).applied_to(original.kind)
        # The steps may have been written for a PDF's page of another size.
        processing.size_after(original.size)
    except InvalidProcessing:
        raise InvalidLink(_UNFIT, "hidden-area") from None
    return processing

"""Refuses a watermark that would show what its own source or its own renditions hide.

A watermark is drawn from the original, so their steps don't apply to it. A watermark that the operator has named in the
settings is meant to be shown whole.
"""

from collections.abc import Collection

from common.domain.sources.source import Source
from common.domain.steps import Watermark
from common.domain.visibility.viewers import Standing, View, Viewed, view_of
from common.errors import InvalidParameter
from gateway.dialects.parsed_request import ParsedRequest
from gateway.dialects.protections import all_protections, protections_of


def check_mark_at_path(request: ParsedRequest, step: Watermark, image: Viewed, index: int) -> None:
    """Checks the step that draws one of the request's `mark_paths`, or raises InvalidParameter."""
    mark = request.options.marks[index]
    holder = request.mark_paths[index].source
    if not (mark.is_from_settings or mark.address in _default_addresses(holder)):
        _check(step, request.view_of_mark(Standing.public(image.standing.bindings), holder))


def check_mark_by_id(request: ParsedRequest, step: Watermark, image: Viewed, sources: Collection[Source]) -> None:
    """Checks a step that names its image, also against each source that has the image's key.

    Raises InvalidParameter.
    """
    standing = Standing.public(image.standing.bindings)
    if not _is_default(image, request.source):
        _check(step, view_of(request.viewer, standing))
    for holder in sources:
        has_image = image.key is not None and holder.owner == image.owner and image.key.startswith(holder.key_prefix)
        if has_image and not _is_default(image, holder):
            _check(step, request.view_of_mark(standing, holder))


def _default_addresses(source: Source) -> set[str]:
    return {mark.address for protections in all_protections(source) for mark in protections.marks}


def _is_default(image: Viewed, source: Source) -> bool:
    defaults = protections_of(source.defaults).steps
    return any(isinstance(each, Watermark) and each.image_id == image.id for each in defaults)


def _check(step: Watermark, view: View) -> None:
    if view.hidden_by_upload - {step.hides}:
        raise InvalidParameter(
            "watermark",
            "one of its renditions hides a part of it, which a watermark would show. "
            "Upload that rendition's picture as the watermark",
        )
    if view.hides - {step.hides}:
        raise InvalidParameter(
            "watermark",
            "its source hides a part of each picture, which a watermark would show. "
            "Put it into a source that hides nothing, or name it in its own source's `defaults`",
        )

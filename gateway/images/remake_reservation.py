"""How much of its owner's quota a remake takes while it waits."""

from dataclasses import replace

from common.domain.images.freeing import RenderLimits, is_within_limits, may_be_freed
from common.domain.images.image import Original
from common.domain.images.image_edit import ImageEdit
from common.domain.images.rendition import Remake, Rendition
from common.domain.processings.cost import result_bytes
from common.domain.processings.processing import parse
from common.errors import InvalidProcessing
from common.formats import Format


def reserve(edit: ImageEdit, expected_bytes: int, today: RenderLimits) -> None:
    """Reserves the bytes that the queued job may add, and sets how much room the quota must have for them.

    Call this after `request_remake`.
    """
    if edit.queued is None:
        return
    rendition = edit.queued.rendition
    old = edit.before[rendition.id].rendition
    remake = rendition.remake
    if remake is None or rendition.result is None:  # it counts with its estimate, like any new rendition
        counted_before = 0 if old.failure else _estimate(edit.upload, old, today)
        edit.more_bytes = expected_bytes - counted_before
        return
    if not rendition.awaits_new_steps:
        return

    is_freed = _frees_old_picture(edit, rendition, remake, today)
    freed_bytes = rendition.result.size_bytes if is_freed else 0
    reserved = max(0, expected_bytes - freed_bytes)
    edit.put(replace(rendition, remake=replace(remake, reserved_bytes=reserved)))
    if not is_freed or expected_bytes > _estimate(edit.upload, old, today):
        reserved_before = old.remake.reserved_bytes if old.remake else 0
        edit.more_bytes = reserved - reserved_before


def _frees_old_picture(edit: ImageEdit, old: Rendition, remake: Remake, today: RenderLimits) -> bool:
    """Whether the rendition's picture will be removed when the remake ends."""
    if len(edit.names_of(old)) != 1:
        return False
    if old.is_first and not edit.is_content(remake.name):
        return False
    if not may_be_freed(old.processing, remake.processing, has_face_models=parse(remake.processing).needs_faces):
        return False
    return is_within_limits(edit.upload, old, today)


def _estimate(original: Original, rendition: Rendition, today: RenderLimits) -> int:
    kind = Format(original.content_type)
    size = (original.width, original.height)
    frames = max(1, original.frames)
    try:
        return min(result_bytes(parse(rendition.processing), kind, size, frames), today.limits.result_bytes)
    except InvalidProcessing:  # a plugin is gone
        return 0

"""How much of its owner's quota a remake takes while it waits."""

from dataclasses import replace

from common.domain.images.freeing import RenderLimits, is_within_limits, may_be_freed
from common.domain.images.image_edit import ImageEdit
from common.domain.jobs.job import Job
from common.domain.processings.cost import result_bytes
from common.domain.processings.processing import parse
from common.errors import InvalidProcessing
from common.formats import Format


def reserve(edit: ImageEdit, expected_bytes: int, today: RenderLimits) -> None:
    """Reserves the bytes that the queued job may add, and sets how much room the quota must have for them.

    Call this after `request_remake`.
    """
    job = edit.queued
    if job is None:
        return
    old = edit.before[job.id]
    rendition = job.rendition
    if rendition.remake is None or rendition.result is None:  # it counts with its estimate, like any new rendition
        counted_before = 0 if old.rendition.failure else _estimate(old, today)
        edit.more_bytes = expected_bytes - counted_before
        return
    if job.task.processing == rendition.processing:
        return

    is_freed = _frees_old_picture(edit, job, rendition.remake.name, today)
    freed_bytes = rendition.result.size_bytes if is_freed else 0
    reserved = max(0, expected_bytes - freed_bytes)
    edit.put(replace(rendition, remake=replace(rendition.remake, reserved_bytes=reserved)))
    if not is_freed or expected_bytes > _estimate(old, today):
        reserved_before = old.rendition.remake.reserved_bytes if old.rendition.remake else 0
        edit.more_bytes = reserved - reserved_before


def _frees_old_picture(edit: ImageEdit, job: Job, name: str | None, today: RenderLimits) -> bool:
    """Whether the job's picture will be removed when the remake for this name ends."""
    old = job.rendition
    if len(edit.names_of(job)) != 1:
        return False
    if old.is_first and not edit.is_content(name):
        return False
    if not may_be_freed(old.processing, job.task.processing, has_face_models=parse(job.task.processing).needs_faces):
        return False
    return is_within_limits(job.original, old, today)


def _estimate(job: Job, today: RenderLimits) -> int:
    kind = Format(job.original.content_type)
    size = (job.original.width, job.original.height)
    frames = max(1, job.original.frames)
    try:
        return min(result_bytes(parse(job.rendition.processing), kind, size, frames), today.limits.result_bytes)
    except InvalidProcessing:  # a plugin is gone
        return 0

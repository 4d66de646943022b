"""Queue failed or delayed renditions again: those of one image, or for an admin, those of all accounts."""

from datetime import UTC, datetime
from uuid import UUID

from common.domain.accounts.principal import Principal
from common.domain.images.image import Image
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import JobState
from common.domain.jobs.job_selection import JobSelection
from common.domain.processings.processing import parse
from common.errors import Forbidden, ImageTrashed, InvalidProcessing
from common.ports import Ports
from common.usecases.publish_job import publish
from common.usecases.retry_jobs import end_pauses, retry_page
from gateway.images.add_rendition import RenditionPolicy, check_models, expected_bytes_of
from gateway.images.check_watermarks import check_marks, keep_marks, sizes_of
from gateway.images.copy_files import keep_original
from gateway.images.get_image import get_current_image


async def retry_image(ports: Ports, caller: Principal, image_id: UUID, policy: RenditionPolicy) -> tuple[Image, bool]:
    """Queues the image's failed renditions again, and ends its pauses.

    Returns the image, and whether a failed one was queued.

    Leaves out those that can't be made any more, as without their watermark. Raises what `add_named_rendition` does if
    that leaves none, or if the others exceed the quota.
    """
    image = await get_current_image(ports, caller, image_id)
    if image.is_trashed:
        raise ImageTrashed
    delayed = [job for job in await ports.catalog.all_jobs([image.id]) if job.state is JobState.DELAYED]
    if await end_pauses(ports, [job.id for job in delayed if not job.is_throttled(datetime.now(UTC))]):
        image = await get_current_image(ports, caller, image_id)
    failed = {each.id: parse(each.processing) for each in image.renditions if each.status is ImageStatus.FAILED}
    expected_bytes: dict[UUID, int] = {}
    for job_id, steps in list(failed.items()):
        try:
            check_models(steps, policy)
            marks = sizes_of(await check_marks(ports, image.owner, [steps]))
            expected_bytes[job_id] = expected_bytes_of(image, steps, policy, marks)
        except InvalidProcessing:
            del failed[job_id]
            if not failed:
                raise
    # A replacement without renditions has a job, too.
    if image.first is None and image.status is ImageStatus.FAILED:
        expected_bytes[image.id] = 0
    if not expected_bytes:
        return image, False
    await keep_original(ports, image)
    await keep_marks(ports, image.owner, failed.values())
    quota = await ports.quotas.quota_of(image.owner, policy.max_stored_bytes)
    jobs = await ports.renditions.retry_renditions(image, expected_bytes, datetime.now(UTC), quota)
    image = await get_current_image(ports, caller, image_id)
    if jobs:  # one message serves them all
        await publish(ports, jobs[0], policy.stale_after)
    return image, bool(jobs)


async def retry_all(
    ports: Ports, caller: Principal, selection: JobSelection, before: UUID | None, *, dry_run: bool = False
) -> tuple[int, UUID | None]:
    """Does what `retry_page` does.

    Raises Forbidden unless the caller is an admin.
    """
    if not caller.is_admin:
        raise Forbidden(
            "Only the role admin may retry for all accounts. `POST /api/v1/images/{id}/retry` retries one image."
        )
    return await retry_page(ports, selection, before, actor=caller.actor, dry_run=dry_run)

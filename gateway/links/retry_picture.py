"""Try a link's picture again if it failed for a missing file, and the file is back."""

from contextlib import suppress
from datetime import UTC, datetime
from uuid import UUID

from common.domain.images.remake import REPAIR_EVERY
from common.domain.images.rendition import Rendition
from common.domain.processings.processing import parse
from common.errors import Archived, InvalidProcessing, QuotaExceeded, Unreadable
from common.ports import Ports
from common.usecases.publish_job import publish
from gateway.images.add_rendition import RenditionPolicy, expected_bytes_of
from gateway.images.check_watermarks import check_marks
from gateway.images.copy_files import is_stored

# A damaged file may have the right length. So after this many claims and retries, visitors get only one retry in
# REPAIR_EVERY.
QUICK_ATTEMPTS = 6


async def retry_picture(ports: Ports, rendition_id: UUID, policy: RenditionPolicy) -> Rendition | None:
    """Returns the queued rendition, or None if the failure stands.

    Raises Unavailable.
    """
    job = await ports.images.job(rendition_id)
    now = datetime.now(UTC)
    if job is None or (job.fence > QUICK_ATTEMPTS and now - job.rendition.updated_at < REPAIR_EVERY):
        return None
    with suppress(InvalidProcessing, QuotaExceeded, Unreadable, Archived):
        steps = parse(job.rendition.processing)
        expected_bytes = {job.id: expected_bytes_of(job.original, steps, policy)}
        if all(
            [await is_stored(ports, each) for each in (job.original, *await check_marks(ports, job.owner, [steps]))]
        ):
            quota = await ports.quotas.quota_of(job.owner, policy.max_stored_bytes)
            for queued in await ports.renditions.retry_renditions(job.original, expected_bytes, now, quota):
                await publish(ports, queued, policy.stale_after)
            # Another gateway may have queued it.
            return await ports.renditions.rendition(job.image_id, job.rendition.processing)
    return None

"""Find the image that is a watermark, or say that it is gone."""

from uuid import UUID

from common.domain.image import Upload
from common.domain.rendition import FailureCode
from common.errors import PictureRefused
from common.ports import Ports


def mark_is_gone(mark_id: UUID) -> PictureRefused:
    """Returns the error for a watermark that no longer exists."""
    detail = f"The watermark {mark_id} is gone. Upload the mark again, and ask for this picture with the mark's new id."
    return PictureRefused(FailureCode.SOURCE_MISSING, detail, mark_id)


async def find_mark(ports: Ports, owner: str | None, mark_id: UUID) -> Upload | None:
    """Returns one of the owner's images. With None, any owner will do."""
    job = await ports.images.job(mark_id)
    return job.upload if job is not None and job.is_first and owner in (None, job.owner) else None

"""Messages and pictures that a worker can't process."""

from uuid import UUID

from common.domain.images.rendition import Failure, FailureCode
from common.errors.base import ImageProcessorError


class UnreadableMessage(ImageProcessorError):
    """A queue message that names no image."""


class RenderFailed(ImageProcessorError):
    """A picture that couldn't be rendered.

    `mark_id`: the watermark whose file is to blame.
    """

    def __init__(
        self, failure_code: FailureCode, detail: str, mark_id: UUID | None = None, *, lacking: str | None = None
    ) -> None:
        super().__init__(detail, lacking=lacking)
        self.failure_code = failure_code
        self.failure = Failure(code=failure_code, detail=detail, mark_id=mark_id, lacking=lacking)


class PictureRefused(RenderFailed):
    """Trying again can't help: the picture is damaged, or over a limit of size, time or memory."""


class RenderInterrupted(RenderFailed):
    """The child process crashed or hung, or the fetched file wasn't the one that was uploaded.

    This uses up an attempt.
    """

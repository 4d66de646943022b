"""Images and files that aren't there, or whose state doesn't allow a request."""

from datetime import datetime
from uuid import UUID

from common.errors.base import ImageProcessorError


class RenditionOfUpload(ImageProcessorError):
    """The image's result or its status depends on this rendition, so it can't be deleted."""


class PreconditionFailed(ImageProcessorError):
    """A change was meant for another version of the image."""


class ImageChanged(PreconditionFailed):
    """The image no longer has the ETag that a change names."""

    code = "stale-etag"

    def __init__(
        self, detail: str = "The image has changed since you read it. Read it again, and send its new ETag in If-Match."
    ) -> None:
        super().__init__(detail)


class ImageNotFound(ImageProcessorError):
    """Unknown, or somebody else's."""

    def __init__(
        self, detail: str = "There is no image with this id. Check the id, or upload the picture again."
    ) -> None:
        super().__init__(detail)


class NoSuchRendition(ImageNotFound):
    """A name that none of an image's renditions has."""

    code = "missing-rendition"

    def __init__(
        self, detail: str = "The image has no rendition with this name. Choose one of its `renditions`."
    ) -> None:
        super().__init__(detail)


class FileLost(ImageNotFound):
    """An image whose stored file is missing or cut short."""

    def __init__(
        self,
        detail: str = "The image's file is lost or damaged. If the image has a key and isn't in the trash, "
        "upload it again under its key. Otherwise `image-processor verify` tells the operator how to restore it.",
    ) -> None:
        super().__init__(detail)


class SourceUnknown(FileLost):
    """A copy whose file is only at an origin that this program's settings lack."""


class ImageTrashed(ImageNotFound):
    """An image in the trash, for which its owner wants something new."""

    code = "trashed-image"

    def __init__(
        self, detail: str = 'This image is in the trash. Restore it first: PATCH it with {"trashed": false}.'
    ) -> None:
        super().__init__(detail)


class OnHold(ImageProcessorError):
    """A hold keeps the image, and so also its original and its account."""

    def __init__(
        self, detail: str = 'This image is on hold, so nothing was deleted. An admin can PATCH it with {"hold": false}.'
    ) -> None:
        super().__init__(detail)


class ImagePrivate(ImageProcessorError):
    """A private image, for which its owner wants a link that isn't private."""

    def __init__(
        self,
        detail: str = 'This image is private, so only a private link shows it. Ask for one with "private": true and '
        '"expires_in", or publish the image: PATCH it with {"private": false}.',
    ) -> None:
        super().__init__(detail)


class NotYetPublic(ImageNotFound):
    """An image that acts as a missing one before `public_from`. No cache may keep that answer beyond this time."""

    def __init__(self, detail: str, public_from: datetime) -> None:
        super().__init__(detail)
        self.public_from = public_from


class FileWithheld(ImageNotFound):
    """A path whose file the origin refuses to show, without saying that it is gone."""


class InvalidPath(ImageNotFound):
    """A path at which no picture can be, whatever the origin has."""


class CloudUnknown(ImageNotFound):
    """A cloud name that no source has."""


class AddressUnknown(ImageNotFound):
    """A picture's address that no source covers."""

    def __init__(self, address: str, detail: str) -> None:
        super().__init__(detail)
        self.address = address


class OriginalDeleted(ImageProcessorError):
    """A request that needs the original of an image that has only its results left.

    `mark_id` is set if that image is a watermark of the picture.
    """

    def __init__(
        self,
        detail: str = "This image's original was deleted, so only its finished pictures are left. "
        "Use one of its `renditions`, or upload the same file again under its key.",
        mark_id: UUID | None = None,
    ) -> None:
        super().__init__(detail)
        self.mark_id = mark_id


class OriginalNeeded(ImageProcessorError):
    """An original that can't be deleted, because something still depends on it."""


class ResultNotReady(ImageProcessorError):
    """A result that was asked for too early."""


class ProcessingFailed(ImageProcessorError):
    """A result that will never exist."""


class BlobNotFound(ImageProcessorError):
    """The object store has no such object."""

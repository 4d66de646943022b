"""The errors of this program, as one tree that knows nothing about HTTP.

Adapters raise nothing else, except a library's exception that shows a bug in this program. gateway/problems.py says which HTTP
status and which problem type belong to an error, and worker/consume.py what a worker does with its message.
"""

import errno
from collections.abc import Sequence
from typing import Literal
from uuid import UUID

from common.domain.diagnosis import Diagnosis
from common.domain.rendition import Failure, FailureCode

# Which numbers of an OSError mean that a disk is full.
DISK_FULL = (errno.ENOSPC, errno.EDQUOT)
SEND_SMALLER = "Send a smaller one."


def readable_size(size_bytes: int) -> str:
    """Returns a size for people, such as 10 MB, 9.5 KB or 60 bytes. As in upload limits, a MB has 1024 KB."""
    for unit, unit_bytes in (("MB", 1 << 20), ("KB", 1 << 10)):
        if size_bytes >= unit_bytes:
            return f"{size_bytes / unit_bytes:,.1f}".removesuffix(".0") + f" {unit}"
    return f"{size_bytes} bytes"


class ImageProcessorError(Exception):
    """The root of the tree. `detail` tells the caller what is wrong, and what to do about it.

    `code` tells clients' programs an error from others with the same problem type.
    `lacking`: the ability whose lack may have caused it, by its name in common/domain/abilities.py."""

    code: str | None = None

    def __init__(self, detail: str, *, lacking: str | None = None) -> None:
        super().__init__(detail)
        self.detail = detail
        self.lacking = lacking


class BadRequest(ImageProcessorError):
    """A request that can't be read."""


class StalledBody(BadRequest):
    """A body that stopped, or came too slowly. The request wasn't carried out, so a client may repeat it."""

    code = "stalled-body"


class BadMultipart(ImageProcessorError):
    """A body that isn't a well-formed form."""


class InvalidParameter(ImageProcessorError):
    """A field or parameter with an invalid value. `message` says what is wrong, and `detail` also names the field."""

    def __init__(self, field: str, detail: str) -> None:
        super().__init__(f"{field}: {detail}")
        self.field = field
        self.message = detail


class AddressRefused(InvalidParameter):
    """An address given by a user that this service must not call, or can't."""

    def __init__(self, detail: str) -> None:
        super().__init__("url", detail)


class UnsupportedOptions(InvalidParameter):
    """Options of another service that this one lacks, and that must not be ignored. `names` are all of those in a URL."""

    def __init__(self, names: Sequence[str]) -> None:
        super().__init__(", ".join(names), "is not supported here; leave it out of the URL")
        self.names = tuple(names)


class InvalidProcessing(ImageProcessorError):
    """An unknown or impossible processing step. `step`: its name, where one step of a whole processing is to blame."""

    def __init__(self, detail: str, *, step: str = "", code: str | None = None, lacking: str | None = None) -> None:
        """`step` may have its arguments, as in resize:800. It is put before `detail`."""
        super().__init__(f"{step}: {detail}" if step else detail, lacking=lacking)
        self.step, self.code = step.partition(":")[0], code
        self.step_with_arguments = step


class UnsupportedMedia(ImageProcessorError):
    """Not an image of an allowed format.

    `needs_opt_in`: the source's field that would allow it. `before_list`: `detail` without its list of the allowed formats."""

    def __init__(
        self, detail: str, *, needs_opt_in: str | None = None, before_list: str | None = None, lacking: str | None = None
    ) -> None:
        super().__init__(detail, lacking=lacking)
        self.needs_opt_in, self.before_list = needs_opt_in, before_list


class TooLarge(ImageProcessorError):
    """Over a limit of bytes or pixels. `send_to`: another way to upload, which takes larger files."""

    def __init__(self, detail: str, send_to: str | None = None) -> None:
        super().__init__(detail)
        self.send_to = send_to


class HeadersTooLarge(ImageProcessorError):
    """Over a limit of header bytes."""


class Misdirected(ImageProcessorError):
    """A request by a host name that isn't ours."""


class Unauthorized(ImageProcessorError):
    """No token, or one that isn't valid.

    `token_given` is False if the request had no token at all. Then the response asks for one, and names no error (RFC 6750)."""

    def __init__(self, detail: str, *, token_given: bool = True) -> None:
        super().__init__(detail)
        self.token_given = token_given


class Forbidden(ImageProcessorError):
    """A valid token that lacks the role."""


LinkObstacle = Literal["signature", "private-source", "other-source", "presets-only", "address"]


class InvalidLink(ImageProcessorError):
    """A link to a picture whose signature is wrong, or that needs one because of another `obstacle`."""

    def __init__(self, detail: str, obstacle: LinkObstacle = "signature") -> None:
        super().__init__(detail)
        self.obstacle = obstacle


HOW_TO_SIGN = "`image-processor sign URL` signs a source's URL."


class SignatureNeeded(InvalidLink):
    """A URL without a signature that asks for more than its source allows. `names` are those options or steps."""

    def __init__(self, names: Sequence[str]) -> None:
        self.names = tuple(dict.fromkeys(names))
        super().__init__(
            f"This needs a signature: {', '.join(self.names)}. Without one, a URL may resize, crop, pad, "
            f"choose format and quality, name a preset, or use the steps in the source's `unsigned`. {HOW_TO_SIGN}"
        )


class LinkExpired(ImageProcessorError):
    """A link to a picture that worked until some time ago."""


class InvalidTicket(ImageProcessorError):
    """A ticket that was never issued, or expired long ago."""


class TicketExpired(ImageProcessorError):
    """A ticket whose time or uploads are used up."""


class NotUploaded(ImageProcessorError):
    """A direct upload that was completed before its file was there."""


class ImportFailed(ImageProcessorError):
    """The address of an import isn't allowed, or doesn't respond with a file."""


class OriginFailed(ImageProcessorError):
    """A source's origin that doesn't respond with a file. Only the log and `doctor` show `reason`."""

    def __init__(self, reason: str, *, needs_login: bool = False) -> None:
        super().__init__("The server that has this picture is unavailable; try again later.")
        self.reason, self.needs_login = reason, needs_login


class OriginRefused(OriginFailed):
    """A response by which some origins say that a file is gone. `kind`: "empty", or one that `missing` takes."""

    def __init__(self, kind: str, reason: str) -> None:
        super().__init__(reason)
        self.kind = kind


class EventsExpired(ImageProcessorError):
    """A position in the events after which some are no longer kept."""


class RateLimited(ImageProcessorError):
    """The caller has asked too often."""

    def __init__(self, limit: int, window_seconds: int, reset_seconds: int) -> None:
        """The caller may make `limit` requests in `window_seconds`, and the next one in `reset_seconds`."""
        super().__init__(f"{limit} requests in {window_seconds} seconds are allowed; try again in {reset_seconds} seconds.")
        self.limit = limit
        self.window_seconds = window_seconds
        self.reset_seconds = reset_seconds
        self.address = ""
        """The client's address, if only its share of a source's budget is used up."""


class NotAcceptable(ImageProcessorError):
    """There is no representation of the kind asked for."""


class IdempotencyMismatch(ImageProcessorError):
    """A key that was used for another upload."""


class RenditionOfUpload(ImageProcessorError):
    """The upload asked for this rendition, so the image's status depends on it, and it can't be deleted."""

    def __init__(self) -> None:
        super().__init__("The upload asked for this rendition, so it stays as long as the image. Only later ones can be deleted.")


class KeyTaken(ImageProcessorError):
    """The owner has another picture under this key."""

    def __init__(self, image_id: object, detail: str | None = None) -> None:
        super().__init__(
            detail or f"The image {image_id} has this key, and other bytes. Send replace=true to replace it, or choose another key."
        )


class PreconditionFailed(ImageProcessorError):
    """A change was meant for another version of the image."""


class QuotaExceeded(ImageProcessorError):
    """The caller would have more stored than allowed."""

    def __init__(self, stored_bytes: int, size_bytes: int, max_stored_bytes: int) -> None:
        """`stored_bytes`: what the caller has stored without this picture. `size_bytes`: what it adds, with its results."""
        advice = "Delete images that you no longer need, or ask for smaller results."
        if size_bytes > max_stored_bytes:
            advice = "That is more than you may store at all. Send a smaller picture, or ask for smaller results."
        super().__init__(
            f"You have stored {readable_size(stored_bytes)} of {readable_size(max_stored_bytes)}, "
            f"and this picture needs up to {readable_size(size_bytes)} with its results. {advice}"
        )


class TooManyTickets(ImageProcessorError):
    """The caller's tickets take their whole share of the quota."""


class TooManyRenditions(ImageProcessorError):
    """An image has as many renditions as it may have."""


class ImageNotFound(ImageProcessorError):
    """Unknown, or somebody else's."""

    def __init__(self, detail: str = "There is no image with this id. Check the id, or upload the picture again.") -> None:
        super().__init__(detail)


class NoSuchRendition(ImageNotFound):
    """A name that none of an image's renditions has."""

    def __init__(self, detail: str = "The image has no rendition with this name. Choose one of its `renditions`.") -> None:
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

    def __init__(self, detail: str = 'This image is in the trash. Restore it first: PATCH it with {"trashed": false}.') -> None:
        super().__init__(detail)


class InvalidPath(ImageNotFound):
    """A path at which no picture can be, whatever the origin has."""


class CloudUnknown(ImageNotFound):
    """A cloud name that no source has."""


class AddressUnknown(ImageNotFound):
    """A picture's address that no source covers."""

    def __init__(self, address: str, detail: str) -> None:
        super().__init__(detail)
        self.address = address


class AccountNotFound(ImageProcessorError):
    """Nothing belongs to this account."""


class AccountInUse(ImageProcessorError):
    """The account can't be erased, because it is the caller's or owns a source."""


class AccountErasing(ImageProcessorError):
    """The account is being erased, so it can't write."""


class WebhookNotFound(ImageProcessorError):
    """Unknown, or somebody else's."""


class TooManyWebhooks(ImageProcessorError):
    """A caller has as many webhooks as they may have."""


class ResultNotReady(ImageProcessorError):
    """A result that was asked for too early."""


class ProcessingFailed(ImageProcessorError):
    """A result that will never exist."""


class Unavailable(ImageProcessorError):
    """A service that doesn't respond, named by `service`."""

    def __init__(
        self,
        service: str,
        reason: str,
        detail: str | None = None,
        *,
        lacking: str | None = None,
        diagnosis: Diagnosis | None = None,
    ) -> None:
        """`service` is its role: database, object store, queue, cache or identity provider. Only the log shows `reason`."""
        verb = "are" if service == "workers" else "is"
        super().__init__(detail or f"The {service} {verb} unavailable at the moment; try again in a few seconds.", lacking=lacking)
        self.service = service
        self.reason = reason
        self.diagnosis = diagnosis


class Overloaded(Unavailable):
    """A request for which one of the gateway's limits has no slot."""

    code = "overloaded"


class StoreFault(Unavailable):
    """A failure that one damaged object can cause, unlike throttling or a refused connection. `read_object` finds out."""


class Unreadable(Unavailable):
    """An object that keeps failing while the store works. It may come back, so nothing is deleted for this."""

    code = "unreadable-file"

    def __init__(self, reason: str) -> None:
        detail = "The image's file is unreadable in the object store. `image-processor verify` says how to restore it."
        super().__init__("object store", reason, detail)


class Archived(Unavailable):
    """An object in cold storage, such as Glacier. It is neither overwritten nor made again."""

    def __init__(self, reason: str) -> None:
        super().__init__("object store", reason, "The image's file is archived. Restore it with the object store's own tools.")


class ResultLost(Unavailable):
    """A result whose object is missing or damaged. It can be made again."""

    def __init__(self, job_id: UUID, key: str) -> None:
        super().__init__("object store", f"the result {key} is missing or damaged")
        self.job_id, self.key = job_id, key


class RemakePending(Unavailable):
    """A remake that has to wait for another job of its image."""

    def __init__(self) -> None:
        detail = "Another name of this picture is getting new steps; try again in a few seconds."
        super().__init__("workers", "It waits for another rendition of the image.", detail)


class PassedOn(Unavailable):
    """Work that needs something which this worker lacks, and another may have. `tried_by`: the kinds of workers that have tried.

    `is_for_unfit`: all workers that may have it are unfit."""

    def __init__(self, lacking: str, tried_by: str, *, is_for_unfit: bool = False) -> None:
        super().__init__("workers", f"A worker lacks {lacking}, and leaves the picture to others.", lacking=lacking)
        self.tried_by, self.is_for_unfit = tried_by, is_for_unfit


class Full(Unavailable):
    """A service whose memory or disk is full."""


class VariantLost(Unavailable):
    """A variant whose object is gone or damaged."""


class NoResponse(ImageProcessorError):
    """A server outside of this service that doesn't respond as it should."""


class BlobNotFound(ImageProcessorError):
    """The object store has no such object."""


class UnreadableMessage(ImageProcessorError):
    """A queue message that names no image."""


class RenderFailed(ImageProcessorError):
    """A picture that couldn't be rendered.

    `mark_id`: the watermark whose file is to blame."""

    def __init__(self, failure_code: FailureCode, detail: str, mark_id: UUID | None = None, *, lacking: str | None = None) -> None:
        super().__init__(detail, lacking=lacking)
        self.failure_code = failure_code
        self.failure = Failure(code=failure_code, detail=detail, mark_id=mark_id, lacking=lacking)


class PictureRefused(RenderFailed):
    """Trying again can't help: the picture is damaged, or over a limit of size, time or memory."""


class RenderInterrupted(RenderFailed):
    """The child process crashed or hung, or the fetched file wasn't the one that was uploaded. This uses up an attempt."""


class NotMigrated(ImageProcessorError):
    """A database that isn't at this program's revision. `advice` says how to migrate it."""

    advice = "run: image-processor migrate"


class FolderNotMigrated(NotMigrated):
    """The same in the data folder of `serve` or `standalone`, which migrate it when they start."""

    advice = "restart its server with this version"


class WrongConfiguration(ImageProcessorError):
    """A setting that can't be used, named by `variable`."""

    def __init__(self, variable: str, detail: str) -> None:
        super().__init__(f"{variable}: {detail}")
        self.variable = variable


def too_large(what: str, max_file_bytes: int, advice: str = SEND_SMALLER, send_to: str | None = None) -> TooLarge:
    return TooLarge(f"The {what} may have {readable_size(max_file_bytes)}, and this one is larger. {advice}", send_to)

"""Work that can't be done now, but may succeed later."""

import errno
from uuid import UUID

from common.domain.diagnosis import Diagnosis
from common.errors.base import ImageProcessorError

# Which numbers of an OSError mean that a disk is full.
DISK_FULL = (errno.ENOSPC, errno.EDQUOT)


class TryLater(ImageProcessorError):
    """Work that has to wait for `service`.

    Only the log shows `reason`. Catch `Unavailable` to handle only outages.
    """

    def __init__(self, service: str, reason: str, detail: str | None = None, *, lacking: str | None = None) -> None:
        verb = "are" if service == "workers" else "is"
        super().__init__(
            detail or f"The {service} {verb} unavailable at the moment; try again in a few seconds.", lacking=lacking
        )
        self.service = service
        self.reason = reason


class Unavailable(TryLater):
    """An outage: a service that doesn't respond, named by `service`."""

    def __init__(
        self,
        service: str,
        reason: str,
        detail: str | None = None,
        *,
        lacking: str | None = None,
        diagnosis: Diagnosis | None = None,
    ) -> None:
        """Records which service has failed, and why.

        `service` is its role: database, object store, queue, cache or identity provider.
        """
        super().__init__(service, reason, detail, lacking=lacking)
        self.diagnosis = diagnosis


class Overloaded(Unavailable):
    """A request for which one of the gateway's limits has no slot."""

    code = "overloaded"


class StoreFault(Unavailable):
    """A failure that one damaged object can cause, unlike throttling or a refused connection.

    `read_object` finds out.
    """


class Unreadable(Unavailable):
    """An object that keeps failing while the store works.

    It may come back, so nothing is deleted for this.
    """

    code = "unreadable-file"

    def __init__(self, reason: str) -> None:
        detail = "The image's file is unreadable in the object store. `image-processor verify` says how to restore it."
        super().__init__("object store", reason, detail)


class Archived(Unavailable):
    """An object in cold storage, such as Glacier.

    It is neither overwritten nor made again.
    """

    def __init__(self, reason: str) -> None:
        super().__init__(
            "object store", reason, "The image's file is archived. Restore it with the object store's own tools."
        )


class ResultLost(Unavailable):
    """A result whose object is missing or damaged.

    It can be made again.
    """

    def __init__(self, rendition_id: UUID, key: str) -> None:
        super().__init__("object store", f"the result {key} is missing or damaged")
        self.rendition_id = rendition_id
        self.key = key


class RemakePending(TryLater):
    """A change of steps that has to wait for another job of its image."""

    def __init__(self) -> None:
        detail = "This picture is getting new steps for an earlier request; try again in a few seconds."
        super().__init__("workers", "It waits for another rendition of the image.", detail)


class PassedOn(TryLater):
    """Work that needs something which this worker lacks, and another may have.

    `tried_by`: the kinds of workers that have tried.

    `is_for_unfit`: all workers that may have it are unfit.
    """

    def __init__(self, lacking: str, tried_by: str, *, is_for_unfit: bool = False) -> None:
        super().__init__("workers", f"A worker lacks {lacking}, and leaves the picture to others.", lacking=lacking)
        self.tried_by = tried_by
        self.is_for_unfit = is_for_unfit


class Full(Unavailable):
    """A service whose memory or disk is full."""


class VariantLost(Unavailable):
    """A variant whose object is gone or damaged."""

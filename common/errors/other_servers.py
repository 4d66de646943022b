"""Failures of servers outside of this service, such as origins."""

from common.errors.base import ImageProcessorError


class ImportFailed(ImageProcessorError):
    """The address of an import isn't allowed, or doesn't respond with a file."""


class OriginFailed(ImageProcessorError):
    """A source's origin that doesn't respond with a file.

    Only the log and `doctor` show `reason`.
    """

    def __init__(self, reason: str, *, needs_login: bool = False) -> None:
        super().__init__("The server that has this picture is unavailable; try again later.")
        self.reason = reason
        self.needs_login = needs_login


class OriginRefused(OriginFailed):
    """A response by which some origins say that a file is gone.

    `kind`: "empty", or one that `missing` takes.
    """

    def __init__(self, kind: str, reason: str) -> None:
        super().__init__(reason)
        self.kind = kind


class NoResponse(ImageProcessorError):
    """A server outside of this service that doesn't respond as it should."""

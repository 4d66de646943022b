"""Requests that can't be read, or that ask for something invalid."""

from collections.abc import Sequence

from common.errors.base import ImageProcessorError


class BadRequest(ImageProcessorError):
    """A request that can't be read."""


class StalledBody(BadRequest):
    """A body that stopped, or came too slowly.

    The request wasn't carried out, so a client may repeat it.
    """

    code = "stalled-body"


class BadMultipart(ImageProcessorError):
    """A body that isn't a well-formed form."""


class InvalidParameter(ImageProcessorError):
    """A field or parameter with an invalid value.

    `message` says what is wrong, and `detail` also names the field.
    """

    def __init__(self, field: str, detail: str, *, code: str | None = None) -> None:
        super().__init__(f"{field}: {detail}")
        self.code = code
        self.field = field
        self.message = detail


class AddressRefused(InvalidParameter):
    """An address given by a user that this service must not call, or can't."""

    def __init__(self, detail: str) -> None:
        super().__init__("url", detail)


class UnsupportedOptions(InvalidParameter):
    """Options of another service that this one lacks, and that must not be ignored.

    `names` are all of those in a URL.
    """

    def __init__(self, names: Sequence[str], advice: str = "") -> None:
        super().__init__(
            ", ".join(names), "is not supported here; leave it out of the URL" + (advice and f". {advice}")
        )
        self.names = tuple(names)


class InvalidProcessing(ImageProcessorError):
    """An unknown or impossible processing step.

    `step`: its name, where one step of a whole processing is to blame.
    """

    def __init__(self, detail: str, *, step: str = "", code: str | None = None, lacking: str | None = None) -> None:
        """Words the error, and names the step at fault, if any.

        `step` may have its arguments, as in resize:800.
        It is put before `detail`.
        """
        super().__init__(f"{step}: {detail}" if step else detail, lacking=lacking)
        self.step = step.partition(":")[0]
        self.code = code
        self.step_with_arguments = step


class Misdirected(ImageProcessorError):
    """A request by a host name that isn't ours."""


class NotAcceptable(ImageProcessorError):
    """There is no representation of the kind asked for."""

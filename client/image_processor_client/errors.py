"""What can go wrong.

The text of each error says it in a sentence.
"""

import httpx

from image_processor_client import proxies
from image_processor_client.resources import Rendition

# The code of a request whose body stopped on its way. The service hasn't carried it out.
STALLED_BODY = "stalled-body"


class ImageProcessorError(Exception):
    """Every error of this package."""


class Unreachable(ImageProcessorError):
    """The service doesn't respond, or something else responds at its address."""


class WrongServer(Unreachable):
    """A success isn't the service's."""


class Refused(ImageProcessorError):
    """The service responded with an error, or a proxy did.

    Then `slug` is empty.

    `slug` names it, as in `not-found`; the service's page on errors lists all. `detail` says what to do. `request_id`
    finds the request in the service's log. `send_to`: for a file that is too large, another route that takes larger
    ones, or None.
    `code` tells some errors from others with the same slug, as in `unreadable-file`. From an issuer, it is OAuth's
    `error`.
    """

    def __init__(self, answer: httpx.Response) -> None:
        problem = proxies.problem_of(answer)
        self.status = answer.status_code
        self.slug = str(problem.get("type", "")).rpartition(":")[2]
        self.code: str | None = problem.get("code") or (None if self.slug else problem.get("error"))
        self.detail = str(
            problem.get("detail")
            or problem.get("error_description")
            or problem.get("error")
            or proxies.describe(answer)
        )
        self.request_id: str | None = answer.headers.get("X-Request-ID")
        self.send_to: str | None = problem.get("send_to")
        super().__init__(f"{self.status}: {self.detail}")


class ProcessingFailed(ImageProcessorError):
    """A picture can't be made.

    `code` says why, as in `corrupt-image`, and `detail` what to do. `resource` is the image, or the rendition.
    """

    def __init__(self, resource: Rendition) -> None:
        failure = resource["error"] or resource.get("remake_error")
        self.resource = resource
        self.code, self.detail = (failure["code"], failure["detail"]) if failure else ("", "")
        super().__init__(f"{self.code}: {self.detail}")


class NotFinished(ImageProcessorError):
    """The picture wasn't ready in the time that you gave it.

    It will still be made.
    """


class SomeOnHold(ImageProcessorError):
    """`delete_images` has `deleted` so many images, but has left `held` ones in place, because they are on hold."""

    def __init__(self, deleted: int, held: int) -> None:
        self.deleted = deleted
        self.held = held
        super().__init__(f"Images on hold weren't deleted ({held} kept, {deleted} deleted). An admin can end a hold.")


class InvalidWebhook(ImageProcessorError):
    """The request isn't from the service, or is too old."""

"""An image that arrives without its original, with the pictures that another service has made of it."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from common.domain.ids import uuid7
from common.domain.images.all_pages import check_page_count
from common.domain.images.image import DEFAULT_NAME, Image, Upload
from common.domain.images.page_names import count_pages
from common.domain.images.rendition import AskedBy, ImageStatus, Priority, Rendition, Result
from common.domain.visibility.hiding import hiding_steps
from common.errors import InvalidParameter, TooManyRenditions


@dataclass(frozen=True, slots=True, kw_only=True)
class KeptResults:
    """What the owner says about such an image. Nothing of it can be checked against the original.

    Attributes:
        upload: The original's facts, the labels, and all names with their canonical steps.
        first_processing: The steps of the image's first rendition, or None if its upload asked for none.
        placeholder: The image's mean colour and ThumbHash.
        trusts_hiding: The owner vouches that each picture hides what its steps do.
    """

    upload: Upload
    first_processing: str | None
    placeholder: tuple[str, str] | None = None
    trusts_hiding: bool = False

    @property
    def processings(self) -> list[str]:
        """The steps of each picture, beginning with the first rendition's."""
        first = [self.first_processing] if self.first_processing else []
        return list(dict.fromkeys([*first, *self.upload.names.values()]))

    def check(self, max_renditions: int, max_pages: int) -> None:
        """Raises TooManyRenditions, and InvalidParameter if steps claim to hide something that nobody vouches for."""
        pages = count_pages(self.upload.names)
        check_page_count(pages, max_pages)
        count = len(self.upload.names) - pages
        if count > max_renditions:
            raise TooManyRenditions(f"An image may have {max_renditions} renditions, and this has {count}. Send fewer.")
        if not self.trusts_hiding and (hiding := next(filter(hiding_steps, self.processings), None)):
            raise InvalidParameter(
                "trust_hiding",
                f"the steps {hiding} hide something, and without the original nobody can check that their picture "
                "does. Send true if you know that it does",
            )

    def renditions(self, now: datetime) -> list[Rendition]:
        """Returns the completed renditions, which still lack their results."""
        upload = self.upload
        return [
            Rendition(
                id=upload.id if processing == self.first_processing else uuid7(),
                image_id=upload.id,
                owner=upload.owner,
                filename=upload.filename,
                processing=processing,
                asked_by=AskedBy.UPLOAD if self.first_processing else AskedBy.NAME,
                status=ImageStatus.COMPLETED,
                updated_at=now,
                completed_at=now,
            )
            for processing in self.processings
        ]

    def with_placeholder(self, rendition: Rendition, result: Result) -> Result:
        """Gives the first rendition's result the image's placeholder."""
        if self.placeholder is None or not rendition.is_first:
            return result
        color, thumbhash = self.placeholder
        return replace(result, color=color, thumbhash=thumbhash)

    def image(self, renditions: Sequence[Rendition], now: datetime) -> Image:
        """Returns the image that has these `renditions`, with their results. It isn't stored yet."""
        upload = self.upload
        if upload.names == {DEFAULT_NAME: self.first_processing}:
            upload = replace(upload, names={})  # The default name is implied, as for any upload.
        if self.first_processing is None:
            upload = replace(upload, own_version=1)
        return Image.of(upload, renditions, Priority.NORMAL, now)


def result_key_of(rendition: Rendition) -> str:
    """Returns the key of such a rendition's picture. Its id is new, so no attempt has used a key with it."""
    return f"{rendition.id}/1"

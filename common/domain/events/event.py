"""An event tells subscribers that something became final, was deleted, or is out of date in caches."""

from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from uuid import UUID


class EventType(StrEnum):
    """The type of an event. `test` is sent when somebody tests a webhook."""

    IMAGE_COMPLETED = "image.completed"
    IMAGE_FAILED = "image.failed"
    IMAGE_DELETED = "image.deleted"
    RENDITION_COMPLETED = "rendition.completed"
    RENDITION_FAILED = "rendition.failed"
    IMAGE_INVALIDATED = "image.invalidated"
    TEST = "test"


# The types that a subscriber may name.
ALL_TYPES = tuple(each for each in EventType if each is not EventType.TEST)
# The types for a subscriber who names none. Programs that were written for these may not expect others.
DEFAULT_TYPES = tuple(each for each in ALL_TYPES if each is not EventType.IMAGE_INVALIDATED)
# The `image_id` of an event about a purged path that has no image.
NO_IMAGE = UUID(int=0)


@dataclass(frozen=True, slots=True, kw_only=True)
class Event:
    """Something that happened to an image.

    `row_id`: the row of the rendition that became final. `owner`: the image's.

    `key_digests`: the `key_digest` of each path whose cached responses are out of date.
    """

    id: UUID
    type: EventType
    image_id: UUID
    row_id: UUID
    owner: str
    created_at: datetime
    key_digests: tuple[str, ...] = ()

"""An event tells subscribers that something became final or was deleted."""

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
    TEST = "test"


@dataclass(frozen=True, slots=True, kw_only=True)
class Event:
    """Something that became final or was deleted. `row_id`: the row of the rendition that did. `owner`: the image's."""

    id: UUID
    type: EventType
    image_id: UUID
    row_id: UUID
    owner: str
    created_at: datetime

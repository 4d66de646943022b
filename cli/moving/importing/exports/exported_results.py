"""What an export has of an image without its original: the original's facts, and a file for each finished picture."""

from typing import Any, NamedTuple

from pydantic import AwareDatetime, BaseModel


class ExportedPicture(BaseModel):
    """One picture. Names with the same steps share it.

    Attributes:
        path: The file's path within the export.
        name: Its oldest name. A first rendition has none if its name was given to another picture.
        fingerprint: As in a manifest's line.
    """

    path: str
    name: str | None
    processing: str
    sha256: str
    content_type: str
    fingerprint: str = ""


class DeletedOriginal(BaseModel):
    """The image's fields that an import would otherwise get from the original."""

    original_deleted_at: AwareDatetime
    size_bytes: int
    frames: int | None = None
    pages: int | None = None
    duration: float | None = None
    color: str | None = None
    thumbhash: str | None = None


class ExportedResults(NamedTuple):
    """What an import sends: the pictures, and the `fields` of the request that aren't labels."""

    pictures: list[ExportedPicture]
    fields: dict[str, Any]

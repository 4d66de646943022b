"""An upload, whichever way it came: by form, URL, ticket, source or Cloudinary's API."""

from dataclasses import dataclass
from pathlib import Path
from uuid import UUID

from common.domain.accounts.payer import Payer
from common.domain.accounts.principal import Actor
from common.domain.images.upload_options import UploadOptions
from common.ports.work_limits import ReceivedFile
from gateway.uploads.measure_file import Measure


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredFile:
    """A file that is in the raw bucket already, under `key`.

    Its `content` is only as much of it as the checks need.
    """

    key: str
    content: bytes | Path
    filename: str | None
    size_bytes: int
    sha256: str


@dataclass(slots=True, kw_only=True)
class UploadRequest:
    """A picture that is to become an image of `owner`.

    Attributes:
        actor: Who is recorded if the image replaces another. None for a source's copy.
        idempotency_key: Lets the client repeat the upload, and get the same image.
        ticket_id: The ticket that the image counts against.
        measure: Takes the place of `measure_file` where the sender may be a stranger, who may not send every format.
    """

    owner: str
    payer: Payer
    file: ReceivedFile | StoredFile
    options: UploadOptions
    request_id: str
    actor: Actor | None = None
    idempotency_key: str | None = None
    ticket_id: UUID | None = None
    measure: Measure | None = None

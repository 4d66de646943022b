"""A ticket lets somebody without a token add images to an account. A direct upload is a ticket for one announced file."""

import hashlib
import secrets
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Self
from uuid import UUID

from common.errors import TicketExpired

TICKET_PREFIX = "/t/"
# In the bucket of the originals. The files of direct uploads wait there until they are completed.
INCOMING = "uploads/"


@dataclass(frozen=True, slots=True, kw_only=True)
class Ticket:
    """`terms`: what its uploads ask for, as JSON. `image_ids`: the images that came by it, also deleted ones.

    A direct upload has the `sha256` and `filename` of its file, whose exact size is `max_bytes`. It has no `secret_hash` if the
    file goes straight to the object store."""

    id: UUID
    owner: str
    secret_hash: str | None
    terms: str
    max_bytes: int
    expires_at: datetime
    max_uploads: int = 1
    image_ids: tuple[UUID, ...] = ()
    sha256: str | None = None
    filename: str | None = None

    @property
    def is_direct(self) -> bool:
        return self.sha256 is not None

    @property
    def is_used_up(self) -> bool:
        return len(self.image_ids) >= self.max_uploads

    @property
    def incoming_key(self) -> str:
        return f"{INCOMING}{self.id}"

    def check_uploads_left(self) -> None:
        """Raises TicketExpired."""
        if self.is_used_up:
            raise TicketExpired("This ticket's uploads are used up. Ask for a new ticket.")

    def used_for(self, image_id: UUID) -> Self:
        """Returns the ticket after this image came by it. An image counts once. Raises TicketExpired."""
        if image_id in self.image_ids:
            return self
        self.check_uploads_left()
        return replace(self, image_ids=(*self.image_ids, image_id))


def new_secret() -> str:
    return secrets.token_urlsafe(32)


def hash_of(secret: str) -> str:
    """Only this is stored, so a copy of the database has no usable ticket."""
    return hashlib.sha256(secret.encode()).hexdigest()

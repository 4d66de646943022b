"""A *ticket* lets somebody without a token, its *holder*, add images to an account.

A *direct upload* is a ticket for one file, whose size and hash are announced beforehand.

A ticket *expires* with time. It is *withdrawn* if its owner deletes it, or if the API key that asked for it ends. In
either case it has *ended*.
"""

import hashlib
import secrets
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Self
from uuid import UUID

from common.domain.accounts.payer import Party, Payer
from common.errors import TicketExpired, TooManyTickets

TICKET_PREFIX = "/t/"
# The folder in the bucket of originals where the files of direct uploads wait until they are completed.
INCOMING = "uploads/"
MAX_UPLOADS = 100
# A ticket takes about this much in the database, besides its options.
TICKET_BYTES = 512
# However small an owner's quota is, their tickets may take this many bytes. See `TicketUsage`.
MIN_ALLOWANCE_BYTES = 1 << 20
# The quota check adds up all of an owner's tickets. To keep it quick, an owner with more tickets than this has the
# expired ones deleted at once.
MANY_TICKETS = 10_000
# An upload that began before its ticket expired may still be under way for this long afterwards.
LATE_UPLOADS = timedelta(hours=1)
# The message for a withdrawn ticket. It gives no reason, because the state of the owner's API key is private.
ENDED = "This ticket has been ended. Ask for a new ticket."


@dataclass(frozen=True, slots=True, kw_only=True)
class Ticket:
    """Permission to upload without logging in.

    Attributes:
        secret_hash: The hash of the secret in the ticket's URL. A direct upload whose file goes straight to the object
            store has no such URL, and so no hash.
        terms: The options of the ticket's uploads, as JSON.
        max_bytes: The largest size of a file, or the exact size for a direct upload.
        image_ids: The images that were uploaded with the ticket, including deleted ones. A PDF that a worker
            had to measure before it was refused also has an id here, and so uses up an upload.
        sent_names: The images' file names as the holder sent them. The owner may have renamed the images since.
        sha256, filename: The announced file of a direct upload.
        key_hash: The hash of the API key that asked for the ticket, if any.
        has_key_ended: That API key was revoked or has expired.
        is_deleted: The owner has ended the ticket.
    """

    id: UUID
    owner: str
    secret_hash: str | None
    terms: str
    max_bytes: int
    expires_at: datetime
    max_uploads: int = 1
    image_ids: tuple[UUID, ...] = ()
    sent_names: dict[UUID, str] = field(default_factory=dict, hash=False)
    sha256: str | None = None
    filename: str | None = None
    key_hash: str | None = None
    has_key_ended: bool = False
    is_deleted: bool = False

    @property
    def payer(self) -> Payer:
        """The payer for this ticket's own rate and slots."""
        return Payer(str(self.id), Party.TICKET)

    @property
    def holders(self) -> Payer:
        """The payer that the holders of all its owner's tickets share."""
        return Payer(self.owner, Party.TICKET_HOLDERS)

    @property
    def is_direct(self) -> bool:
        return self.sha256 is not None

    @property
    def is_used_up(self) -> bool:
        return len(self.image_ids) >= self.max_uploads

    @property
    def incoming_key(self) -> str:
        """The key in the bucket of originals at which a direct upload's file waits."""
        return f"{INCOMING}{self.id}"

    @property
    def is_withdrawn(self) -> bool:
        return self.is_deleted or self.has_key_ended

    def has_ended(self, now: datetime) -> bool:
        return self.is_withdrawn or self.expires_at <= now

    def check_not_ended(self, now: datetime) -> None:
        """Raises TicketExpired if the ticket was withdrawn or has expired."""
        if self.is_withdrawn:
            raise TicketExpired(ENDED)
        if self.expires_at <= now:
            raise TicketExpired("This ticket has expired. Ask for a new ticket.")

    def check_uploads_left(self) -> None:
        """Raises TicketExpired if the ticket's uploads are used up."""
        if self.is_used_up:
            raise TicketExpired("This ticket's uploads are used up. Ask for a new ticket.")

    def used_for(self, image_id: UUID, filename: str) -> Self:
        """Returns the ticket after this image was uploaded with it. An image counts only once.

        An upload that began in time may finish after the ticket has expired, but not after it was withdrawn.

        Raises TicketExpired.
        """
        if self.is_withdrawn:
            raise TicketExpired(ENDED)
        if image_id in self.image_ids:
            return self
        self.check_uploads_left()
        names = {} if self.is_direct else self.sent_names | {image_id: filename}
        return replace(self, image_ids=(*self.image_ids, image_id), sent_names=names)

    def without(self, image_id: UUID) -> Self:
        """Undoes `used_for`: returns the ticket without this image, so that it has that upload left again."""
        image_ids = tuple(other for other in self.image_ids if other != image_id)
        sent_names = {other: name for other, name in self.sent_names.items() if other != image_id}
        return replace(self, image_ids=image_ids, sent_names=sent_names)


@dataclass(frozen=True, slots=True)
class TicketUsage:
    """The number of an owner's stored tickets, and the size of their options.

    Tickets have an *allowance* of their own, which is as large as the quota for pictures.
    """

    tickets: int
    terms_bytes: int

    @property
    def is_crowded(self) -> bool:
        """Whether the owner has so many tickets that the expired ones should be deleted now."""
        return self.tickets > MANY_TICKETS

    def has_free_space_for(self, ticket: Ticket, max_stored_bytes: int) -> bool:
        """Whether the allowance has room for this ticket too. `max_stored_bytes` is the owner's quota."""
        used_bytes = self.terms_bytes + TICKET_BYTES * self.tickets
        new_bytes = len(ticket.terms) + TICKET_BYTES
        allowance = max(max_stored_bytes, MIN_ALLOWANCE_BYTES)
        return used_bytes + new_bytes <= allowance

    def check_free_space_for(self, ticket: Ticket, max_stored_bytes: int) -> None:
        """Raises TooManyTickets if the allowance has no room for this ticket."""
        if not self.has_free_space_for(ticket, max_stored_bytes):
            raise TooManyTickets(
                f"Your {self.tickets} tickets and direct uploads take all the room that your quota has for them. "
                "Wait until some expire. Tickets with a shorter expires_in or less metadata need less room."
            )


def new_secret() -> str:
    return secrets.token_urlsafe(32)


def hash_of(secret: str) -> str:
    """Returns the hash of a ticket's secret.

    Only the hash is stored, so a copy of the database has no usable ticket.
    """
    return hashlib.sha256(secret.encode()).hexdigest()

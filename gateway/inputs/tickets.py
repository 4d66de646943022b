"""Finds the ticket whose secret is in a request's path. Secrets are never logged."""

from datetime import UTC, datetime

from common.config.settings import Settings
from common.domain.ticket import TICKET_PREFIX, Ticket, hash_of
from common.errors import InvalidTicket, TicketExpired
from gateway.state import Gateway

TICKET = f"{TICKET_PREFIX}{{secret}}"


def ticket_url(settings: Settings, secret: str) -> str:
    return f"{settings.base_url}{TICKET_PREFIX}{secret}"


async def valid_ticket(gateway: Gateway, secret: str, *, is_direct: bool = False) -> Ticket:
    """Returns the ticket, also if its uploads are used up. Raises InvalidTicket and TicketExpired."""
    async with gateway.limits.reads.slot("anybody"):
        ticket = await gateway.ports.images.ticket_with(hash_of(secret))
    if ticket is None or ticket.is_direct != is_direct:
        raise InvalidTicket("There is no such ticket. Use its address exactly as you got it, or ask for a new one.")
    if ticket.expires_at <= datetime.now(UTC):
        raise TicketExpired("This ticket has expired. Ask for a new ticket.")
    return ticket

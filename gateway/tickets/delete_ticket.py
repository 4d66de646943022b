"""End a ticket or a direct upload before its time."""

from uuid import UUID

from common.domain.accounts.principal import Principal
from common.errors import ImageNotFound
from common.ports import Ports

NO_SUCH_TICKET = "There is no ticket with this id. Use the id that you got with its url."


async def delete_ticket(ports: Ports, caller: Principal, ticket_id: UUID) -> None:
    """Ends the ticket, also for an upload that is under way. The images that came by it stay.

    Raises ImageNotFound, also for another account's ticket.
    """
    ticket = await ports.tickets.ticket(ticket_id)
    if ticket is None or not caller.may_see(ticket.owner):
        raise ImageNotFound(NO_SUCH_TICKET)
    await ports.tickets.delete_ticket(ticket_id)

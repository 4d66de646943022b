"""The TicketStore of the FakeImageStore."""


class FakeTickets:
    async def add_ticket(self, ticket, max_stored_bytes=None):
        if ticket.is_direct:
            own = [each for each in self.tickets.values() if each.owner == ticket.owner and each.is_direct]
            announced = sum(each.max_bytes for each in own if not each.is_used_up and each.expires_at > self._clock())
            await self._check_quota(ticket.owner, announced + ticket.max_bytes, max_stored_bytes)
        self.tickets[ticket.id] = ticket

    async def ticket(self, ticket_id):
        return self.tickets.get(ticket_id)

    async def ticket_with(self, secret_hash):
        return next((each for each in self.tickets.values() if each.secret_hash == secret_hash), None)

    async def forget_tickets(self, keep_for, limit):
        old = [each.id for each in self.tickets.values() if each.expires_at <= self._clock() - keep_for]
        return len([self.tickets.pop(each) for each in old[:limit]])

    def _use_ticket(self, ticket_id, image_id):
        if ticket_id is not None:
            self.tickets[ticket_id] = self.tickets[ticket_id].used_for(image_id)

"""What ImageStore promises of tickets, of every adapter and the fake."""

import asyncio
from datetime import UTC, datetime

import pytest

from common.domain.ids import uuid7
from common.domain.image import IdempotencyKey, Image
from common.domain.ticket import Ticket
from common.errors import QuotaExceeded, TicketExpired
from tests.support.builders import image
from tests.support.image_stores import HOUR


async def issued(images, life=HOUR, quota=None, **changes):
    values = {"owner": "alice", "secret_hash": None, "terms": "{}", "max_bytes": 40} | changes
    ticket = Ticket(id=uuid7(), expires_at=datetime.now(UTC) + life, **values)
    await images.add_ticket(ticket, quota)
    return ticket


async def test_a_ticket_is_found_until_it_is_forgotten(images):
    old, kept = await issued(images, -3 * HOUR), await issued(images, -HOUR, secret_hash="a")
    assert await images.forget_tickets(2 * HOUR, 10) == 1
    assert await images.ticket(kept.id) == await images.ticket_with("a") == kept
    assert await images.ticket(old.id) is await images.ticket_with("b") is None


async def test_uploads_at_once_never_exceed_the_ticket(images):
    ticket = await issued(images, max_uploads=3)
    ends = await asyncio.gather(*(images.add(image(), HOUR, ticket_id=ticket.id) for _ in range(12)), return_exceptions=True)
    assert sum(isinstance(end, TicketExpired) for end in ends) == 9
    assert set((await images.ticket(ticket.id)).image_ids) == {end.id for end in ends if isinstance(end, Image)}
    assert (await images.usage("alice")).images == 3


async def test_refusals_and_repetitions_do_not_count_and_a_deletion_gives_nothing_back(images):
    ticket, key = await issued(images), IdempotencyKey(text="a key", fingerprint="1")
    with pytest.raises(QuotaExceeded):
        await images.add(image(size_bytes=2), HOUR, key, 1, ticket.id)
    first = await images.add(image(), HOUR, key, None, ticket.id)
    assert await images.add(image(), HOUR, key, None, ticket.id) == first
    await images.mark_deleted(first.id, None, HOUR)
    with pytest.raises(TicketExpired):
        await images.add(image(), HOUR, key, None, ticket.id)


async def test_open_direct_uploads_cannot_exceed_the_quota(images):
    await issued(images, -HOUR, sha256="a")
    await issued(images, owner="bob", sha256="a")
    await issued(images)
    ends = await asyncio.gather(*(issued(images, quota=100, sha256="a") for _ in range(4)), return_exceptions=True)
    assert sorted(type(end).__name__ for end in ends) == ["QuotaExceeded"] * 2 + ["Ticket"] * 2

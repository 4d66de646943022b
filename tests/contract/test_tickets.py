"""What the stores promise of tickets, of every adapter and the fake."""

import asyncio
from datetime import UTC, datetime

import pytest

from common.domain.accounts.ticket import Ticket
from common.domain.ids import uuid7
from common.domain.images.added_image import AddedImage
from common.domain.images.image import IdempotencyKey
from common.errors import QuotaExceeded, TicketExpired
from tests.support.rows.builders import image
from tests.support.rows.image_stores import HOUR

KEY = IdempotencyKey(text="a key", fingerprint="1")


async def issued(images, life=HOUR, quota=None, **changes):
    values = {"owner": "alice", "secret_hash": None, "terms": "{}", "max_bytes": 40} | changes
    ticket = Ticket(id=uuid7(), expires_at=datetime.now(UTC) + life, **values)
    await images.add_ticket(ticket, quota)
    return ticket


async def test_a_ticket_is_found_until_it_is_forgotten(images):
    old = await issued(images, -3 * HOUR)
    kept = await issued(images, -HOUR, secret_hash="a")
    assert await images.forget_tickets(2 * HOUR, 10) == 1
    assert await images.ticket(kept.id) == await images.ticket_with("a") == kept
    assert await images.ticket(old.id) is await images.ticket_with("b") is None


async def test_uploads_at_once_never_exceed_the_ticket(images):
    ticket = await issued(images, max_uploads=3)
    ends = await asyncio.gather(
        *(images.add(image(), HOUR, ticket_id=ticket.id) for _ in range(12)), return_exceptions=True
    )
    assert sum(isinstance(end, TicketExpired) for end in ends) == 9
    assert set((await images.ticket(ticket.id)).image_ids) == {
        end.image.id for end in ends if isinstance(end, AddedImage)
    }
    assert (await images.usage("alice")).images == 3


async def test_a_reserved_upload_counts_once_until_it_is_released(images):
    ticket = await issued(images)
    dropped = uuid7()
    document = image(content_type="application/pdf", pages=1000)
    await images.reserve_upload(ticket.id, dropped, "a.pdf")
    with pytest.raises(TicketExpired):
        await images.reserve_upload(ticket.id, document.id, "b.pdf")
    await images.release_upload(ticket.id, dropped)
    assert await images.ticket(ticket.id) == ticket

    await images.reserve_upload(ticket.id, document.id, "b.pdf")
    await images.add(document, HOUR, ticket_id=ticket.id)

    stored = await images.get(document.id)
    assert ((await images.ticket(ticket.id)).image_ids, stored.pages, stored.frames) == ((document.id,), 1000, 1)


async def test_refusals_and_repetitions_do_not_count_and_a_deletion_gives_nothing_back(images):
    ticket = await issued(images)
    key = IdempotencyKey(text="a key", fingerprint="1")
    with pytest.raises(QuotaExceeded):
        await images.add(image(size_bytes=2), HOUR, key, 1, ticket.id)
    first = (await images.add(image(), HOUR, key, None, ticket.id)).image
    assert (await images.add(image(), HOUR, key, None, ticket.id)).image == first
    await images.mark_deleted(first.id, None, HOUR)
    with pytest.raises(TicketExpired):
        await images.add(image(), HOUR, key, None, ticket.id)


async def test_open_direct_uploads_cannot_exceed_the_quota(images):
    await issued(images, -HOUR, sha256="a")
    await issued(images, owner="bob", sha256="a")
    await issued(images)
    ends = await asyncio.gather(*(issued(images, quota=100, sha256="a") for _ in range(4)), return_exceptions=True)
    assert sorted(type(end).__name__ for end in ends) == ["QuotaExceeded"] * 2 + ["Ticket"] * 2


async def test_a_ticket_keeps_the_names_of_its_files_as_they_were_sent(images):
    ticket = await issued(images, max_uploads=2)
    direct = await issued(images, sha256="a", filename="c.jpg")
    first = (await images.add(image(filename="a ü.jpg"), HOUR, KEY, None, ticket.id)).image
    second = (await images.add(image(filename="b.jpg"), HOUR, ticket_id=ticket.id)).image
    await images.add(image(filename="again.jpg"), HOUR, KEY, None, ticket.id)
    await images.add(image(), HOUR, ticket_id=direct.id)

    assert (await images.ticket(ticket.id)).sent_names == {first.id: "a ü.jpg", second.id: "b.jpg"}
    assert (await images.ticket(direct.id)).filename == "c.jpg"


@pytest.mark.parametrize("sha256", [None, "a"], ids=["tickets", "direct uploads"])
async def test_tickets_at_once_take_no_more_than_the_quota_and_expired_ones_make_room(images, sha256):
    large = {"terms": " " * 600_000, "sha256": sha256, "quota": 2_000_000}
    old = await issued(images, -HOUR, **large)
    others = await issued(images, -HOUR, owner="bob", **large)
    await issued(images, **large)
    assert await images.ticket(old.id) == old

    ends = await asyncio.gather(*(issued(images, **large) for _ in range(4)), return_exceptions=True)

    assert sorted(type(end).__name__ for end in ends) == ["Ticket"] * 2 + ["TooManyTickets"] * 2
    assert [await images.ticket(old.id), await images.ticket(others.id)] == [None, others]


async def test_a_busy_shop_with_a_small_quota_gets_tickets_and_its_old_ones_go_early(images, monkeypatch):
    monkeypatch.setattr("common.domain.accounts.ticket.MANY_TICKETS", 5)
    old = await issued(images, -2 * HOUR)
    recent = await issued(images, -HOUR / 2)
    completed = await issued(images, -2 * HOUR, sha256="a")
    await images.add(image(), HOUR, ticket_id=completed.id)

    for _ in range(5):
        await issued(images, quota=100)

    assert [await images.ticket(each.id) is not None for each in (old, recent, completed)] == [False, True, True]


async def test_an_upload_repeated_under_another_ticket_counts_against_that_one_too(images):
    first = (await images.add(image(), HOUR, KEY)).image
    ticket = await issued(images)

    await images.add(image(), HOUR, KEY, ticket_id=ticket.id)

    assert (await images.ticket(ticket.id)).image_ids == (first.id,)

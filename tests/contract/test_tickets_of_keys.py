"""Tickets and direct uploads end with the API key that made them."""

from datetime import UTC, datetime, timedelta

import pytest

from common.domain.accounts.ticket import Ticket
from common.domain.ids import uuid7
from tests.support.access.api_keys import api_key
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.api.gateway import ALICE, PICTURE, slug
from tests.support.api.tickets import TICKETS, send
from tests.support.rows.image_stores import HOUR

ENDED = (410, "ticket-expired")


async def ticket_of(world, caller):
    return (await world.http.post(TICKETS, headers=caller, json={"max_uploads": 9})).json()["url"]


async def announced(world, caller):
    return (await world.http.post(UPLOADS, headers=caller, json=announcement(PICTURE))).json()


async def test_a_ticket_ends_with_its_key_and_no_other(world):
    callers = await api_key(world, "old"), await api_key(world, "new"), ALICE
    ending, *others = [await ticket_of(world, caller) for caller in callers]
    earlier = await send(world, ending)
    assert earlier.status_code == 202

    await world.ports.api_keys.remove_api_key("old")
    await api_key(world, "old")

    assert slug(await send(world, ending)) == ENDED
    assert slug(await world.http.get(earlier.headers["Location"])) == ENDED
    assert [(await send(world, url)).status_code for url in others] == [202, 202]


async def test_a_ticket_that_is_issued_just_after_the_revocation_takes_nothing(world):
    key = await api_key(world, "old")
    await world.ports.api_keys.remove_api_key("old")

    assert slug(await send(world, await ticket_of(world, key))) == ENDED


async def test_an_upload_that_is_under_way_at_the_revocation_stores_nothing(world):
    url = await ticket_of(world, await api_key(world, "old"))

    async def form():
        yield b'--b\r\nContent-Disposition: form-data; name="image"; filename="cat.jpg"\r\n\r\n'
        await world.ports.api_keys.remove_api_key("old")
        yield PICTURE + b"\r\n--b--\r\n"

    response = await world.http.post(url, content=form(), headers={"Content-Type": "multipart/form-data; boundary=b"})

    assert slug(response) == ENDED
    assert (await world.images.usage("alice")).images == 0


@pytest.mark.parametrize(("path", "body"), [(TICKETS, {}), (UPLOADS, announcement(PICTURE))])
async def test_a_ticket_expires_no_later_than_its_key(world, path, body):
    key = await api_key(world, "short", lifetime=timedelta(minutes=5))

    issued = (await world.http.post(path, headers=key, json=body)).json()

    [stored] = await world.ports.api_keys.all_api_keys()
    assert datetime.fromisoformat(issued["expires_at"]) == stored.expires_at


async def test_a_direct_upload_ends_with_its_key_unless_it_is_completed(world):
    key = await api_key(world, "old")
    completed, sent, unsent = [await announced(world, key) for _ in range(3)]
    for each in (completed, sent):
        assert (await world.http.put(each["upload"]["url"], content=PICTURE)).status_code == 200
    image = (await world.http.post(completed["links"]["complete"], headers=key)).json()

    await world.ports.api_keys.remove_api_key("old")

    assert slug(await world.http.put(unsent["upload"]["url"], content=PICTURE)) == ENDED
    assert slug(await world.http.post(sent["links"]["complete"], headers=ALICE)) == (404, "not-found")
    assert (await world.http.post(completed["links"]["complete"], headers=ALICE)).json()["id"] == image["id"]


@pytest.mark.parametrize("large", [{"sha256": "a" * 64, "max_bytes": 600_000}, {"terms": "x" * 600_000}])
async def test_the_tickets_of_a_revoked_key_leave_the_quota_to_others(world, large):
    async def add(**changes):
        values = {"owner": "alice", "secret_hash": None, "terms": "{}", "max_bytes": 1} | large | changes
        ticket = Ticket(id=uuid7(), expires_at=datetime.now(UTC) + HOUR, **values)
        await world.images.add_ticket(ticket, 1_000_000)
        return ticket

    await api_key(world, "old")
    [key] = await world.ports.api_keys.all_api_keys()
    await add(key_hash=key.secret_hash)
    await world.ports.api_keys.remove_api_key("old")

    later = await add()

    assert await world.images.ticket(later.id) == later

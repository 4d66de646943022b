"""An owner ends a ticket or a direct upload before its time."""

from datetime import UTC, datetime

import pytest

from common.domain.ids import uuid7
from tests.support.access.api_keys import api_key
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.api.gateway import ADMIN, ALICE, BOB, PICTURE, slug
from tests.support.api.tickets import TICKETS, send

ENDED = (410, "ticket-expired")


async def issued(world, caller=ALICE):
    return (await world.http.post(TICKETS, headers=caller, json={"max_uploads": 9})).json()


async def delete(world, ticket, caller=ALICE):
    return await world.http.delete(f"{TICKETS}/{ticket['id']}", headers=caller)


@pytest.mark.parametrize("caller", [ALICE, ADMIN])
async def test_a_deleted_ticket_ends_and_its_images_and_other_tickets_stay(world, caller):
    ticket = await issued(world)
    other = await issued(world)
    earlier = await send(world, ticket["url"], headers={"Idempotency-Key": "1"})

    assert [(await delete(world, ticket, caller)).status_code for _ in range(2)] == [204, 204]

    assert slug(await send(world, ticket["url"])) == ENDED
    assert slug(await send(world, ticket["url"], headers={"Idempotency-Key": "1"})) == ENDED
    assert slug(await world.http.get(earlier.headers["Location"])) == ENDED
    assert (await world.get("/api/v1/images/{}", earlier.json()["id"])).status_code == 200
    assert (await send(world, other["url"])).status_code == 202


async def test_anothers_ticket_looks_nonexistent_and_goes_on(world):
    ticket = await issued(world)

    responses = [await delete(world, each, BOB) for each in (ticket, {"id": uuid7()}, {"id": "seven"})]

    assert {slug(each) for each in responses} == {(404, "not-found")}
    [detail] = {each.json()["detail"] for each in responses}
    assert "no ticket" in detail
    assert (await send(world, ticket["url"])).status_code == 202


async def test_an_upload_that_is_under_way_at_the_deletion_stores_nothing(world):
    ticket = await issued(world)

    async def form():
        yield b'--b\r\nContent-Disposition: form-data; name="image"; filename="cat.jpg"\r\n\r\n'
        await delete(world, ticket)
        yield PICTURE + b"\r\n--b--\r\n"

    headers = {"Content-Type": "multipart/form-data; boundary=b"}
    response = await world.http.post(ticket["url"], content=form(), headers=headers)

    assert slug(response) == ENDED
    assert (await world.images.usage("alice")).images == 0


async def test_a_direct_upload_ends_unless_it_is_completed(world):
    uploads = [(await world.http.post(UPLOADS, headers=ALICE, json=announcement(PICTURE))).json() for _ in range(3)]
    completed, sent, unsent = uploads
    for each in (completed, sent):
        await world.http.put(each["upload"]["url"], content=PICTURE)
    image = (await world.http.post(completed["links"]["complete"], headers=ALICE)).json()

    assert [(await delete(world, each)).status_code for each in uploads] == [204] * 3

    assert slug(await world.http.put(unsent["upload"]["url"], content=PICTURE)) == ENDED
    assert slug(await world.http.post(sent["links"]["complete"], headers=ALICE)) == ENDED
    assert slug(await world.http.post(sent["links"]["complete"], headers=BOB)) == (404, "not-found")
    assert (await world.http.post(completed["links"]["complete"], headers=ALICE)).json()["id"] == image["id"]


async def test_a_deleted_ticket_is_no_longer_open(world):
    caller = await api_key(world, "shop")
    deleted = await issued(world, caller)
    kept = await issued(world, caller)

    await delete(world, deleted, caller)

    [key] = await world.ports.api_keys.all_api_keys()
    [open_id] = await world.ports.tickets.open_tickets_of(key)
    assert str(open_id) == kept["id"]
    assert (await world.ports.tickets.ticket(open_id)).expires_at > datetime.now(UTC)


async def test_the_holder_of_an_ended_ticket_is_not_told_that_it_has_expired(world):
    of_revoked_key = await issued(world, await api_key(world, "old"))
    await world.ports.api_keys.remove_api_key("old")
    problems = [(await send(world, of_revoked_key["url"])).json()]
    assert "expired" not in problems[0]["title"] + problems[0]["detail"]

    deleted = await issued(world)
    await delete(world, deleted)
    problems.append((await send(world, deleted["url"])).json())

    assert {each["detail"] for each in problems} == {"This ticket has been ended. Ask for a new ticket."}

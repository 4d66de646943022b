"""Uploads by ticket, as a backend and a visitor's browser make them."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime
from hashlib import sha256

import pytest
from prometheus_client import generate_latest
from pydantic import create_model
from structlog.testing import capture_logs

from common.adapters.rate_limiter import WindowRateLimiter
from common.resources import ImageResource, ImageResult, RenditionResource
from gateway.tickets.routes.tickets import _public
from tests.support.api.gateway import ALICE, PICTURE, running, slug, unavailable
from tests.support.api.tickets import TICKETS, send, ticket
from tests.support.rows.stored_rows import set_ticket_columns


async def test_the_image_is_the_backends_and_the_ticket_decides(world):
    url = await ticket(world, renditions={"thumb": "resize:20"}, priority="low")

    response = await send(world, url, processing="resize:999", priority="high", anything="x")

    assert response.status_code == 202, response.text
    image = (await world.get("/api/v1/images/{}", response.json()["id"])).json()
    assert (image["rendition"], image["processing"], image["priority"]) == ("thumb", "resize:20", "low")


async def test_one_request_gives_a_picture_and_nothing_private(world):
    sending = asyncio.create_task(send(world, await ticket(world), headers={"Prefer": "wait=20"}))
    while not (world.app.state.gateway.limits.waits.running or sending.done()):
        await asyncio.wait([sending], timeout=0.01)
    await world.complete(*world.images.rows)
    response = await sending

    assert (response.status_code, response.json()["status"]) == (202, "completed")
    assert "/i/" in response.json()["result"]["url"]
    assert not [word for word in ("/api/", "download_url", '"tags"', '"metadata"', '"key"') if word in response.text]
    assert (await world.http.get(response.headers["Location"])).json() == response.json()


@pytest.mark.parametrize("model", [ImageResource, RenditionResource, ImageResult])
def test_a_new_field_is_hidden_from_the_holder(model):
    grown = create_model(model.__name__, __base__=model, camera_serial=(str, ...))

    assert set(_public(grown).model_fields) == set(_public(model).model_fields)


@pytest.mark.slow
async def test_an_outage_during_the_wait_does_not_undo_the_202(world):
    world.images.get = unavailable
    assert (await send(world, await ticket(world), headers={"Prefer": "wait=1"})).status_code == 202


async def test_only_accepted_uploads_count(world):
    url = await ticket(world, max_uploads=2, max_bytes=len(PICTURE))
    assert slug(await send(world, url, b"text")) == (415, "unsupported-media-type")
    assert slug(await send(world, url, PICTURE + b"x")) == (413, "too-large")

    responses = await asyncio.gather(*(send(world, url) for _ in range(5)))

    assert sorted(response.status_code for response in responses) == [202, 202, 410, 410, 410]
    assert len(world.blobs.objects) == len(world.images.rows) == 2


async def test_idempotency_keys_are_the_tickets_own(world):
    url = await ticket(world)
    key = {"Idempotency-Key": "1"}
    owners = await send(world, "/api/v1/images", headers=ALICE | key)
    first, again, others = [await send(world, each, headers=key) for each in (url, url, await ticket(world))]

    assert again.json()["id"] == first.json()["id"]
    assert len({each.json()["id"] for each in (owners, first, others)}) == 3
    assert slug(await send(world, url, headers={"Idempotency-Key": "2"})) == (410, "ticket-expired")


async def test_a_ticket_allows_nothing_else_and_ends(world):
    url = await ticket(world, max_uploads=2)
    own = (await send(world, url)).headers["Location"]

    assert slug(await world.http.get(f"{url}/images/{await world.uploaded()}")) == (404, "not-found")
    assert slug(await world.http.delete(own)) == (405, "method-not-allowed")
    assert slug(await world.http.put(f"{url}/file", content=PICTURE)) == (403, "invalid-ticket")
    assert slug(await send(world, url[:-1])) == (403, "invalid-ticket")
    await set_ticket_columns(world.images, expires_at=datetime.now(UTC))
    assert slug(await send(world, url)) == slug(await world.http.get(own)) == (410, "ticket-expired")


async def test_uploads_count_against_the_owners_rate_and_polling_does_not(world):
    url = await ticket(world, max_uploads=9)
    other = await ticket(world)
    world.app.state.gateway.ports = replace(world.ports, limiter=WindowRateLimiter(2, 3600))
    own = (await send(world, url)).headers["Location"]

    assert [(await world.http.get(own)).status_code for _ in range(2)] == [200, 429]
    assert [(await world.upload()).status_code, (await send(world, other)).status_code] == [202, 429]


async def test_every_origin_can_read_every_response():
    async with running(cors_origins=["https://app.example"]) as world:
        url = await ticket(world)
        origin = {"Origin": "https://shop.example"}
        responses = [await world.http.options(url, headers=origin | {"Access-Control-Request-Method": "POST"})]
        responses += [await send(world, each, headers=origin) for each in (url, url, url + "x")]

    assert [each.status_code for each in responses] == [204, 202, 410, 403]
    assert {each.headers["Access-Control-Allow-Origin"] for each in responses} == {"*"}


async def test_the_secret_is_in_no_log_metric_or_row(world):
    with capture_logs() as lines:
        url = await ticket(world)
        for each in (url, url[:-1], f"{url}/x", url.replace("/t/", "/t//")):
            await send(world, each)

    assert "/t/..." in str(lines)
    assert url[-40:-10] not in f"{lines}{generate_latest()}{world.images.tickets}{world.images.rows}"


@pytest.mark.parametrize(
    "terms",
    [
        {"expires_in": 86_401},
        {"max_uploads": 101},
        {"max_bytes": 0},
        {"key": "a"},
        {"processing": "melt"},
        {"priority": "x"},
    ],
)
async def test_bad_options_are_refused_when_the_ticket_is_issued(world, terms):
    assert slug(await world.http.post(TICKETS, headers=ALICE, json=terms))[0] == 422


TEXT = (None, "{}")
FILE = ("cat.jpg", PICTURE)
NOT_CHOSEN = ("", b"")
BARE = (None, PICTURE)
OTHER = ("terms.pdf", b"%PDF")


@pytest.mark.parametrize(
    "form",
    [
        [("image", TEXT), ("image", FILE)],
        [("image", FILE), ("image", TEXT)],
        [("filepond", TEXT), ("filepond", FILE)],
        [("review[photo]", FILE), ("file", TEXT), ("document", TEXT)],
        [("file", TEXT), ("document", TEXT), ("Bild ü", FILE)],
        [("image", NOT_CHOSEN), ("second", FILE), ("third", NOT_CHOSEN)],
        [("a", OTHER), ("b", OTHER), ("image", FILE), ("c", OTHER)],
        [("a", OTHER), ("files[]", BARE)],
        [("photo", BARE)],
    ],
)
async def test_the_one_file_of_a_form_may_have_any_field_name(world, form):
    response = await world.http.post(await ticket(world), files=form)

    assert response.status_code == 202, response.text
    assert (response.json()["sha256"], list(world.blobs.objects.values())) == (sha256(PICTURE).hexdigest(), [PICTURE])


@pytest.mark.parametrize(
    ("form", "status", "words"),
    [
        ([("a", FILE), ("b", FILE)], 400, "several images"),
        ([("image", FILE), ("file", FILE)], 400, "several images"),
        ([("note", TEXT)], 400, "no image"),
        ([("photo", ("cat.jpg", b""))], 415, "empty"),
    ],
)
async def test_a_form_needs_exactly_one_file(world, form, status, words):
    response = await world.http.post(await ticket(world), files=form)
    assert (response.status_code, words in response.json()["detail"]) == (status, True), response.text

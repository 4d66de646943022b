"""How requests give an image its window, and which requests refuse one."""

import hashlib
from datetime import UTC, datetime, timedelta, timezone

import pytest

from common.domain.times import checked_time
from common.errors import InvalidParameter
from image_processor_client import AsyncClient, Refused, SourceUrls
from tests.support.api.gateway import ALICE, PICTURE, running

START = "2090-01-31T17:00:00Z"
FILE = {"image": ("cat.jpg", PICTURE)}
ANNOUNCED = {"size_bytes": len(PICTURE), "sha256": hashlib.sha256(PICTURE).hexdigest(), "processing": "none"}


def refusal(response):
    assert response.status_code == 422, response.text
    (error,) = response.json()["errors"]
    return error["field"], error["message"]


async def post(world, path, body):
    return await world.http.post(f"/api/v1/{path}", json=body, headers=ALICE)


@pytest.mark.parametrize(
    "text",
    [
        START,
        "2090-01-31T18:00:00+01:00",
        "2090-01-31T18:00:00 01:00",
        "2090-01-31 18:00:00 +0100",
        "2090-01-31t17:00z",
        "2090-02-01T07:00+14:00",
        "2090-01-31T12:00-05:00",
        "2090-01-31 12:00:00-05:00",
        "2090-01-31 12:00 -0500",
        "2090-01-31 18:00+01:00",
        "2090-01-31 18:00:00+01",
        "2090-01-31T11:30:00.000000000-05:30",
    ],
)
def test_a_time_is_read_as_utc(text):
    assert checked_time(text, "public_from").isoformat() == "2090-01-31T17:00:00+00:00"


@pytest.mark.parametrize(
    "text",
    [
        "2090-01-31T17:00:00",
        "2090-01-31 17:00",
        "2090-01-31",
        "1900000000",
        "",
        "2090-02-30T17:00:00Z",
        "2090-01-31T17:00:00+24:00",
        "9999-12-31T23:59:59-01:00",
        "0001-01-01T00:00:00+01:00",
        "0001-01-01T00:00:00Z",
    ],
)
def test_anything_but_a_time_with_its_zone_is_refused(text):
    with pytest.raises(InvalidParameter, match=r"public_from: must be a time with its zone.*such as"):
        checked_time(text, "public_from")


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("2090-01-31T09:00:00-17:00", "14 hours"),
        ("2090-01-31T09:00+14:01", "14 hours"),
        ("2090-01-31 09:00-17:00", "span"),
        ("2090-01-31 09:00-12:00", "span"),
        ("2090-01-31 22:00-02:00", "span"),
        ("2090-01-31 09:00 10:00", "span"),
        ("2090-01-31 09:00 \N{EN DASH} 10:00", "span"),
    ],
)
def test_the_end_of_a_span_is_not_taken_for_a_zone(text, cause):
    with pytest.raises(InvalidParameter, match=cause):
        checked_time(text, "public_from")


async def test_a_number_and_an_end_before_the_start_are_refused():
    backwards = {"public_from": START, "public_until": "2090-01-31T17:30:00+01:00"}
    async with running() as world:
        path = f"/api/v1/images/{await world.uploaded(processing='none')}"

        field, message = refusal(await world.http.patch(path, json={"public_from": 1900000000}, headers=ALICE))
        assert field == "public_from"
        assert "with its zone" in message

        for response in (
            await world.http.patch(path, json=backwards, headers=ALICE),
            await world.upload(**backwards),
            await post(world, "tickets", backwards),
            await post(world, "uploads", ANNOUNCED | backwards),
            await post(world, "images", {"url": "http://localhost/cat.jpg"} | backwards),
        ):
            field, message = refusal(response)
            assert field == "public_until"
            assert "must be after public_from" in message


async def test_a_repeated_upload_may_write_its_time_in_another_zone():
    async with running() as world:
        world.http.headers["Idempotency-Key"] = "once"
        first = await world.uploaded(public_from=START)

        assert await world.uploaded(public_from="2090-01-31T18:00:00+01:00") == first
        assert (await world.upload(public_from="2090-01-31T18:00:00Z")).status_code == 409


async def test_only_a_tickets_issuer_sets_the_window():
    async with running() as world:
        url = (await post(world, "tickets", {"processing": "none", "public_from": START})).json()["url"]

        for sent in (
            {place: {name: START}} for place in ("data", "params") for name in ("public_until", "publicUntil")
        ):
            field, message = refusal(await world.http.post(url, files=FILE, **sent))
            assert field == "public_until"
            assert "issuer" in message

        reply = (await world.http.post(url, files=FILE, data={"public_until": "", "other": "x"})).json()
        assert "public_from" not in reply
        assert (await world.get(f"/api/v1/images/{reply['id']}")).json()["public_from"] == START


async def test_a_direct_upload_takes_its_window_only_when_it_is_announced():
    async with running() as world:
        announced = (await post(world, "uploads", ANNOUNCED | {"public_from": START})).json()
        url = announced["upload"]["url"]
        complete = f"uploads/{announced['id']}/complete"

        assert refusal(await world.http.put(url, content=PICTURE, params={"public_until": START}))[0] == "public_until"
        (await world.http.put(url, content=PICTURE)).raise_for_status()
        assert refusal(await post(world, complete, {"public_until": START}))[0] == "public_until"
        assert (await post(world, complete, {})).json()["public_from"] == START


async def test_links_renditions_and_queries_refuse_a_window():
    body = {"processing": "resize:10", "public_until": START}
    async with running() as world:
        image = f"images/{await world.uploaded(processing='none')}"
        for response in (
            await post(world, f"{image}/links", body),
            await post(world, "links", body | {"keys": ["a"]}),
            await world.http.put(f"/api/v1/{image}/renditions/small", json=body, headers=ALICE),
            await world.http.post("/api/v1/images", params={"public_until": START}, files=FILE, headers=ALICE),
        ):
            assert refusal(response)[0] == "public_until"


async def test_the_python_client_sends_datetimes_and_guesses_no_zone():
    start = datetime(2090, 1, 31, 18, tzinfo=timezone(timedelta(hours=1)))
    async with running() as world:
        client = AsyncClient("http://localhost", lambda: ALICE["Authorization"].split()[1], http=world.http)
        image = await client.upload(PICTURE, processing="none", public_from=start)
        assert image["public_from"] == START
        assert [each["id"] async for each in client.images(public=False)] == [image["id"]]
        assert [each async for each in client.images(public=True)] == []

        changed = await client.update(image["id"], public_from=None, public_until=start.astimezone(UTC))
        assert (changed["public_from"], changed["public_until"]) == (None, START)

        with pytest.raises(Refused, match="with its zone"):
            await client.update(image["id"], public_until=start.replace(tzinfo=None))


def test_a_sources_url_refuses_a_window():
    with pytest.raises(ValueError, match="on the image"):
        SourceUrls("http://localhost/s/shop").url("cat.jpg", public_until=START)

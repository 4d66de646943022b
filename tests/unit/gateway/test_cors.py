"""CORS: off unless origins are set; then on every response, and without credentials."""

from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any
from uuid import uuid4

import httpx
import pytest
from structlog.testing import capture_logs

from common.errors import RateLimited
from gateway.app import create_app
from tests.support.api.gateway import ALICE, World, running, slug

ORIGIN = "https://app.example.com"
FROM_PAGE = {"Origin": ORIGIN}
OTHER = {"Origin": "https://evil.example.com"}
PREFLIGHT = FROM_PAGE | {"Access-Control-Request-Method": "POST"}
ASKED = "Authorization, Content-Type, Idempotency-Key, If-None-Match, If-Range, Range, Prefer, X-Request-ID"


def names(text: str) -> set[str]:
    return {name.strip().lower() for name in text.split(",")}


def cors_headers(response: httpx.Response) -> set[str]:
    return {name for name in response.headers if name.startswith("access-control-")}


async def broken(*_: Any) -> Any:
    raise ZeroDivisionError


@pytest.fixture
async def world() -> AsyncIterator[World]:
    async with running(cors_origins=["https://first.example.com", ORIGIN]) as world:
        yield world


async def test_off_nothing_is_said_of_it_anywhere() -> None:
    async with running() as world:
        image_id = await world.completed()
        for response in [
            await world.http.get("/health", headers=FROM_PAGE),
            await world.http.get("/nope", headers=FROM_PAGE),
            await world.http.get(f"/status/{image_id}", headers=FROM_PAGE),
            await world.http.get(f"/status/{image_id}", headers=ALICE | FROM_PAGE),
            await world.http.get(f"/image/{image_id}", headers=ALICE | FROM_PAGE),
            await world.http.options("/upload", headers=PREFLIGHT),
        ]:
            assert not cors_headers(response)
            assert "origin" not in names(response.headers.get("Vary", ""))


async def test_off_a_preflight_is_a_method_like_others() -> None:
    async with running() as world:
        response = await world.http.options("/upload", headers=PREFLIGHT)

    assert slug(response) == (405, "method-not-allowed")


async def test_a_page_may_read_the_response(world: World) -> None:
    image_id = await world.completed()

    response = await world.http.get(f"/status/{image_id}", headers=ALICE | FROM_PAGE)

    assert response.status_code == 200
    assert response.headers["Access-Control-Allow-Origin"] == ORIGIN
    assert response.headers["Access-Control-Expose-Headers"] == "*"
    assert "Access-Control-Allow-Credentials" not in response.headers


async def test_every_problem_has_cors_headers(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    class Limiter:
        async def admit(self, caller: str) -> None:
            raise RateLimited(1, 60, 17)

    image_id = await world.uploaded()
    responses = [
        (404, await world.http.get("/nope", headers=FROM_PAGE)),
        (405, await world.http.put("/upload", headers=FROM_PAGE)),
        (401, await world.http.get(f"/status/{image_id}", headers=FROM_PAGE)),
        (409, await world.http.get(f"/image/{image_id}", headers=ALICE | FROM_PAGE)),
        (415, await world.http.post("/upload", headers=ALICE | FROM_PAGE)),
        (431, await world.http.get("/health", headers=FROM_PAGE | {"X-Long": "x" * 33_000})),
    ]
    monkeypatch.setattr(world.cache, "get", broken)
    with capture_logs():
        responses.append((500, await world.http.get(f"/status/{image_id}", headers=ALICE | FROM_PAGE)))
    limited = create_app(world.settings, replace(world.ports, limiter=Limiter()))
    async with httpx.AsyncClient(transport=httpx.ASGITransport(limited), base_url="http://gateway") as http:
        responses.append((429, await http.get(f"/status/{image_id}", headers=ALICE | FROM_PAGE)))

    for status, response in responses:
        assert slug(response)[0] == status
        assert response.headers["Access-Control-Allow-Origin"] == ORIGIN
        assert response.headers["Access-Control-Expose-Headers"] == "*"


async def test_a_page_of_another_origin_may_not(world: World) -> None:
    image_id = await world.completed()

    for origin in (
        "https://evil.example.com",
        "null",
        f"{ORIGIN}.evil.example.com",
        ORIGIN.upper(),
        "http://app.example.com",
        "",
    ):
        response = await world.http.get(f"/status/{image_id}", headers=ALICE | {"Origin": origin})
        assert response.status_code == 200
        assert "Access-Control-Allow-Origin" not in response.headers


@pytest.mark.parametrize("origin", [FROM_PAGE, OTHER, {}])
async def test_origin_is_added_to_the_vary_header(world: World, origin: dict[str, str]) -> None:
    image_id = await world.completed()

    for path, varies in (
        (f"/status/{image_id}", {"accept", "authorization"}),
        (f"/image/{image_id}", {"authorization"}),
    ):
        for headers in ({}, {"If-None-Match": "*"}):
            response = await world.http.get(path, headers=ALICE | origin | headers)
            assert response.status_code == (304 if headers else 200)
            assert names(response.headers["Vary"]) == varies | {"origin"}
    assert names((await world.http.get("/health", headers=origin)).headers["Vary"]) == {"origin"}


async def test_a_preflight_needs_no_token_and_says_what_may_be_sent(world: World) -> None:
    for path in ("/api/v1/upload", f"/api/v1/images/{uuid4()}", "/nope"):
        for method in ("GET", "HEAD", "POST", "DELETE"):
            asked = FROM_PAGE | {
                "Access-Control-Request-Method": method,
                "Access-Control-Request-Headers": ASKED.lower(),
            }

            response = await world.http.options(path, headers=asked)

            assert response.status_code == 200, response.text
            assert response.headers["Access-Control-Allow-Origin"] == ORIGIN
            assert names(response.headers["Access-Control-Allow-Methods"]) >= {"get", "head", "post", "delete"}
            assert names(response.headers["Access-Control-Allow-Headers"]) >= names(ASKED)
            assert "Access-Control-Allow-Credentials" not in response.headers
            assert "origin" in names(response.headers["Vary"])


async def test_it_is_recorded_like_every_request(world: World) -> None:
    with capture_logs() as logs:
        response = await world.http.options("/upload", headers=PREFLIGHT | {"X-Request-ID": "request-7"})

    assert response.headers["X-Request-ID"] == "request-7"
    assert response.headers["X-Content-Type-Options"] == "nosniff"
    assert [(line["event"], line["method"], line["status"]) for line in logs] == [("request", "OPTIONS", 200)]


async def test_it_is_not_limited(world: World) -> None:
    class Limiter:
        async def admit(self, caller: str) -> None:
            raise AssertionError("was asked")

    limited = create_app(world.settings, replace(world.ports, limiter=Limiter()))
    async with httpx.AsyncClient(transport=httpx.ASGITransport(limited), base_url="http://gateway") as http:
        assert (await http.options("/upload", headers=ALICE | PREFLIGHT)).status_code == 200


async def test_a_preflight_of_another_origin_is_refused(world: World) -> None:
    response = await world.http.options("/upload", headers=PREFLIGHT | OTHER)

    assert response.status_code == 204
    assert "Access-Control-Allow-Origin" not in response.headers
    assert "origin" in names(response.headers["Vary"])


@pytest.mark.parametrize("headers", [{}, FROM_PAGE, {"Access-Control-Request-Method": "POST"}])
async def test_options_without_a_preflight_is_an_ordinary_request(world: World, headers: dict[str, str]) -> None:
    response = await world.http.options("/upload", headers=headers)

    assert slug(response) == (405, "method-not-allowed")


async def test_every_origin_where_that_is_set() -> None:
    async with running(cors_origins=["*"]) as world:
        for origin in (FROM_PAGE, OTHER):
            response = await world.http.get(f"/status/{uuid4()}", headers=origin)
            assert response.headers["Access-Control-Allow-Origin"] == "*"
            assert "Access-Control-Allow-Credentials" not in response.headers
            preflight = await world.http.options("/upload", headers=PREFLIGHT | origin)
            assert preflight.status_code == 200
            assert preflight.headers["Access-Control-Allow-Origin"] == "*"


async def test_a_preflight_does_not_repeat_a_very_long_list_of_headers(world: World) -> None:
    """nginx treats a gateway as broken if a response's head exceeds 4 KiB."""
    asked = FROM_PAGE | {"Access-Control-Request-Method": "GET", "Access-Control-Request-Headers": "a" * 5000}

    response = await world.http.options("/api/v1/images", headers=asked)

    assert "Access-Control-Allow-Origin" not in response.headers
    assert sum(map(len, response.headers.values())) < 1000

"""Around every request: its id, its log line, its metrics, limits, and responses to unexpected errors."""

from collections.abc import AsyncIterator
from typing import Any
from unittest.mock import patch
from uuid import UUID

import pytest
from prometheus_client import REGISTRY
from starlette.types import Message, Scope
from structlog.testing import capture_logs

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused, Unavailable
from common.ports.blob_store import Blob
from gateway.problems import QUOTED_CHARACTERS
from tests.support.api.gateway import ALICE, PICTURE, World, slug


async def broken(*_: Any) -> Any:
    raise ZeroDivisionError("secret")


@pytest.mark.parametrize("given", ["a", "A-z_0.9", "x" * 128, "01936c2e-0000-7000-8000-000000000000"])
async def test_a_request_id_is_taken_over(world: World, given: str) -> None:
    for path in ("/health", "/nope"):
        assert (await world.http.get(path, headers={"X-Request-ID": given})).headers["X-Request-ID"] == given


@pytest.mark.parametrize("given", [[], [""], ["x" * 129], ["a b"], ["a\tb"], ["{}"], [b"\xe9"], ["one", "two"]])
async def test_or_else_made(world: World, given: list[str | bytes]) -> None:
    headers = [(b"X-Request-ID", value.encode() if isinstance(value, str) else value) for value in given]

    ids = [(await world.http.get("/health", headers=headers)).headers["X-Request-ID"] for _ in range(2)]

    assert [UUID(made).version for made in ids] == [7, 7]
    assert ids[0] != ids[1]


async def test_nosniff_everywhere(world: World) -> None:
    for path in ("/health", "/nope", "/docs", "/docs/assets/swagger-ui.css", "/status/seven"):
        response = await world.http.get(path)
        assert response.headers.get_list("X-Content-Type-Options") == ["nosniff"]


@pytest.mark.parametrize(
    "path",
    ["/nope", "/static/nope", "/health/", "/api/v1/upload/", "/api/v2/images", "/docs/assets/nope", "/%00", "/ü?q=1"],
)
async def test_an_unknown_address(world: World, path: str) -> None:
    response = await world.http.get(path)

    assert slug(response) == (404, "not-found")


@pytest.mark.parametrize(
    ("method", "path", "allowed"),
    [
        ("GET", "/api/v1/upload", "POST"),
        ("PATCH", "/upload", "POST"),
        ("DELETE", "/status/seven", "GET, HEAD"),
        ("POST", "/image/seven", "GET, HEAD"),
        ("PUT", "/health", "GET, HEAD"),
        ("PROPFIND", "/metrics", "GET, HEAD"),
        ("POST", "/openapi.json", "GET, HEAD"),
    ],
)
async def test_a_method_that_an_address_does_not_take(world: World, method: str, path: str, allowed: str) -> None:
    response = await world.http.request(method, path)

    assert slug(response) == (405, "method-not-allowed")
    assert response.headers["Allow"] == allowed
    assert allowed in response.json()["detail"]


@pytest.mark.parametrize(
    "headers",
    [
        {f"X-{n}": "x" for n in range(101)},
        {"X-Long": "x" * 33_000},
        {"Authorization": f"Bearer {'x' * 33_000}"},
        {"Accept": "a/b," * 513},
        {"If-Modified-Since": "a " * 1100},
        {"Prefer": "a," * 600, "If-None-Match": '"a",' * 300},
    ],
    ids=["too many", "too long", "too long a token", "too many types", "too long a date", "too much to read"],
)
async def test_too_many_header_bytes(world: World, headers: dict[str, str]) -> None:
    response = await world.http.post("/upload", headers=headers)

    assert slug(response) == (431, "headers-too-large")


async def test_what_a_browser_or_a_proxy_adds_may_be_long(world: World) -> None:
    added = {
        "Cookie": "a=b; " * 3000,
        "X-Request-ID": "x" * 5000,
        "traceparent": "0" * 5000,
        "Referer": "http://a/" + "b" * 5000,
    }

    assert (await world.http.get("/health", headers=added)).status_code == 200


@pytest.mark.parametrize("address", ["/api/v1/images?" + "a=b&" * 2050, "/" + "a" * 8200])
async def test_too_long_an_address(world: World, address: str) -> None:
    assert slug(await world.http.get(address, headers=ALICE)) == (431, "headers-too-large")


async def test_only_the_beginning_of_a_huge_path_is_repeated(world: World) -> None:
    response = await world.http.get("/a" * 30_000)

    assert (response.status_code, len(response.json()["instance"])) == (431, QUOTED_CHARACTERS)


async def test_a_wrong_method_does_not_try_all_routes_again_for_each_method(world: World) -> None:
    route = world.app.router.routes[-1]

    with patch.object(route, "matches", wraps=route.matches) as matching:
        assert (await world.http.request("TRACE", "/api/v1/images/" + "a" * 8000)).status_code == 405

    assert [len(call.args[0]["path"]) < 100 for call in matching.call_args_list] == [False, True]


async def test_a_bug_gets_a_response_and_a_log_line_with_the_request_id(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    image_id = await world.uploaded()
    monkeypatch.setattr(world.cache, "get", broken)

    with capture_logs() as logs:
        response = await world.http.get(f"/status/{image_id}", headers=ALICE)

    assert slug(response) == (500, "internal")
    assert "secret" not in response.text
    (line,) = [line for line in logs if line["event"] == "unhandled error"]
    assert isinstance(line["exc_info"], ZeroDivisionError)


async def test_an_error_that_no_request_can_cause_is_a_bug(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    async def refuse(*_: Any) -> Any:
        raise PictureRefused(FailureCode.CORRUPT_IMAGE, "secret")

    image_id = await world.uploaded()
    monkeypatch.setattr(world.cache, "get", refuse)

    with capture_logs() as logs:
        response = await world.http.get(f"/status/{image_id}", headers=ALICE)

    assert slug(response) == (500, "internal")
    assert "secret" not in response.text
    assert "unhandled error" in [line["event"] for line in logs]


@pytest.mark.parametrize(
    ("error", "event"),
    [
        (Unavailable("object store", "gone"), "answer cut short"),
        (ZeroDivisionError(), "unhandled error in the middle of an answer"),
    ],
)
async def test_a_response_that_breaks_off_has_no_end(
    world: World, error: Exception, event: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given a store that fails in the middle of a blob
    async def chunks() -> AsyncIterator[bytes]:
        yield b"half"
        raise error

    class Opening:
        async def __aenter__(self) -> Blob:
            return Blob(size_bytes=world.images.rows[image_id].job.original.size_bytes, chunks=chunks())

        async def __aexit__(self, *_: object) -> None: ...

    image_id = await world.uploaded(content=PICTURE + bytes(2 << 20))  # a small file is read before the response begins
    monkeypatch.setattr(world.blobs, "open", lambda *_: Opening())
    sent: list[Message] = []

    async def receive() -> Message:
        return {"type": "http.request", "body": b"", "more_body": False}

    async def send(message: Message) -> None:
        sent.append(message)

    scope: Scope = {
        "type": "http",
        "asgi": {"spec_version": "2.4"},
        "http_version": "1.1",
        "method": "GET",
        "path": f"/api/v1/images/{image_id}/original",
        "query_string": b"",
        "headers": [(b"authorization", b"Bearer alice-token")],
    }

    # when
    with capture_logs() as logs:
        await world.app(scope, receive, send)

    # then
    assert [message["type"] for message in sent] == ["http.response.start", "http.response.body"]
    assert sent[-1]["more_body"]
    assert event in [line["event"] for line in logs]


async def test_the_log_has_neither_tokens_nor_queries(world: World) -> None:
    with capture_logs() as logs:
        image_id = await world.uploaded()
        await world.http.get(f"/status/{image_id}?access_token=alice-token", headers=ALICE)
        await world.http.get("/status/seven", headers={"Authorization": "Bearer stolen-token"})

    said = repr(logs)
    assert "-token" not in said
    assert str(image_id) in said


async def test_a_line_in_the_log_and_a_count_by_route(world: World) -> None:
    def count(method: str, route: str, status: str) -> float:
        labels = {"method": method, "route": route, "status": status}
        return REGISTRY.get_sample_value("image_processor_http_requests_total", labels) or 0

    image_id = await world.uploaded()
    asked = [
        ("GET", f"/status/{image_id}", "GET", "/status/{id}", 200),
        ("GET", "/status/seven", "GET", "/status/{id}", 404),
        ("GET", "/nope/nope", "GET", "unmatched", 404),
        ("GET", "/docs/assets/swagger-ui.css", "GET", "/docs/assets", 200),
        ("BREW", "/health", "other", "/health", 405),
        ("PUT", "/health", "other", "/health", 405),
    ]
    for method, path, counted, route, status in asked:
        before = count(counted, route, str(status))

        with capture_logs() as logs:
            await world.http.request(method, path, headers=ALICE)

        assert count(counted, route, str(status)) == before + 1
        (line,) = [line for line in logs if line["event"] == "request"]
        assert (line["route"], line["path"], line["status"]) == (route, path, status)

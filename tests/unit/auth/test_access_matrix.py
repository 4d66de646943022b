"""Who may do what, over every operation there is.

The table is generated from the description and the routes, so that a new one is in it.
"""

from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import replace
from itertools import product
from pathlib import Path
from typing import Any
from uuid import UUID

import httpx
import pytest
from fastapi.routing import iter_route_contexts

from common.adapters.dev_issuer import DevIssuer
from common.domain.ids import uuid7
from common.domain.jobs.report import Tally
from common.domain.processings.processing import DEFAULT
from common.domain.sources.cloudinary import API_PREFIX
from common.resources import WEBHOOKS
from common.usecases.fetch_file import MarkFiles
from gateway.app import create_app
from gateway.problems import METHODS
from gateway.tickets.routes.direct_uploads import UPLOADS
from gateway.tickets.routes.tickets import TICKETS
from tests.support.api.gateway import ADMIN, ALICE, BOB, RESULT, World, running, slug
from tests.support.api.operations import OPEN, guarded
from tests.support.worlds.fakes import FakeRenderer
from worker.renders.render_slots import RenderSlots
from worker.renders.serve_call import RequestRenderer


def of_an_image() -> list[tuple[str, str]]:
    """Webhooks, tickets and direct uploads have ids, too: see their tests in tests/integration and tests/contract."""
    others = (WEBHOOKS, TICKETS, UPLOADS)
    return [(method, path) for method, path in guarded() if "{id}" in path and not path.startswith(others)]


CONDITIONS = {
    "Range": "bytes=0-9",
    "If-None-Match": "*",
    "If-Match": "*",
    "Accept": "image/*",
    "Prefer": "wait=1",
    "Idempotency-Key": "a-key",
}
HEADERS: list[dict[str, str]] = [
    {},
    {"Range": "bytes=999999999-"},
    {"Range": "bytes=0-0", "If-Range": '"x"'},
    {"If-Modified-Since": "Mon, 01 Jan 2035 00:00:00 GMT"},
    {"If-Unmodified-Since": "Mon, 01 Jan 2001 00:00:00 GMT"},
    {"Accept": "text/html"},
    {"Accept": "image/*, application/json;q=0.5", "If-None-Match": 'W/"1", "x"'},
    {"Prefer": "wait=30, respond-async"},
    {"X-HTTP-Method-Override": "GET"},
    {"Origin": "https://elsewhere.example"},
    CONDITIONS,
]
BOGUS = {"owner": "alice", "wait": "1"}
# What an operation wants as its body.
BODIES: dict[str, Any] = {method: {"json": {"processing": DEFAULT}} for method in ("POST", "PUT")} | {
    "PATCH": {"json": {"tags": ["a"]}}
}
# A reader who may not see an image costs no more than these: nothing is waited for, opened or changed.
LOOKING = {"cache.get", "cache.put", "images.get", "images.upload", "images.mark_deleted", "hidden_files.hidden_file"}


class Recorded:
    """A port, and which of its methods were asked for."""

    def __init__(self, name: str, port: object, calls: list[str]) -> None:
        self._name = name
        self._port = port
        self._calls = calls

    def __getattr__(self, method: str) -> Any:
        self._calls.append(f"{self._name}.{method}")
        return getattr(self._port, method)


@pytest.fixture(scope="module")
async def world() -> AsyncIterator[World]:
    """One for all, because each test makes images of its own."""
    async with running() as world:
        requests = RequestRenderer(world.ports, FakeRenderer(), RenderSlots(1), MarkFiles(), Tally())
        world.ports.renders.call = requests.render  # type: ignore[method-assign, assignment]
        yield world


@pytest.fixture
def calls(world: World) -> Iterator[list[str]]:
    """What the gateway asks its ports for while the test runs."""
    calls = list[str]()
    watched: dict[str, Any] = {
        name: Recorded(name, getattr(world.ports, name), calls)
        for name in (*world.images.ports, "blobs", "queue", "cache", "notifier")
    }
    world.app.state.gateway.ports = replace(world.ports, **watched)
    yield calls
    world.app.state.gateway.ports = world.ports


async def made(world: World, state: str) -> UUID:
    """An image of Alice's."""
    match state:
        case "queued":
            return await world.uploaded()
        case "failed":
            return await world.failed()
        case _:
            return await world.completed()


def without_names(response: httpx.Response, image_id: UUID) -> tuple[int, dict[str, str], str]:
    """Returns the whole response except the ids of the request and the image."""
    request_id = response.headers["X-Request-ID"]
    headers = {name: value for name, value in response.headers.items() if name not in ("x-request-id", "date")}
    return (
        response.status_code,
        headers,
        response.content.decode("latin-1").replace(request_id, "").replace(str(image_id), ""),
    )


def address(path: str, image_id: object) -> str:
    return path.replace("{id}", str(image_id)).replace("{name}", "default")


@pytest.mark.slow
def test_there_is_something_to_test() -> None:
    assert ("DELETE", "/api/v1/images/{id}") in of_an_image()
    assert ("HEAD", "/image/{id}") in of_an_image()
    assert len(guarded()) > len(of_an_image()) >= 13


def test_every_route_is_either_in_the_matrix_or_open_by_name(tmp_path: Path, world: World) -> None:
    issuer = DevIssuer("http://localhost:3000", "ImageProcessor", "api-gateway-client", tmp_path / "issuer.pem")
    app = create_app(world.settings, world.ports, issuer)

    # Cloudinary's API wants a cloud's secret in place of a token. tests/unit/cloudinary_api tries each of its routes
    # without one.
    routes = [
        route for route in iter_route_contexts(app.router.routes) if not (route.path or "").startswith(API_PREFIX)
    ]

    paths = [((route.path or "").replace(":path}", "}"), route) for route in routes]
    assert {path for path, _ in paths} == OPEN | {path for _, path in guarded()}
    served = {(method, path) for path, route in paths if path not in OPEN for method in route.methods or {"any"}}
    assert served == set(guarded())


async def test_without_a_token_it_is_401(world: World) -> None:
    image_id = await world.completed()
    before = world.images.rows[image_id].job

    for (method, path), given, query in product(guarded(), (image_id, uuid7(), "seven"), ({}, BOGUS)):
        response = await world.http.request(method, address(path, given), params=query, content=b"no form")
        assert response.status_code == 401, (method, path, given, query)
        assert response.headers["WWW-Authenticate"] == 'Bearer realm="ImageProcessor"'
        assert response.headers["Content-Type"] == "application/problem+json"

    assert world.images.rows[image_id].job == before


@pytest.mark.slow
@pytest.mark.parametrize("state", ["queued", "completed", "failed"])
async def test_another_users_image_looks_nonexistent(world: World, calls: list[str], state: str) -> None:
    # given an image of Alice's
    theirs = await made(world, state)
    before = world.images.rows[theirs].job

    async def asked(
        operation: tuple[str, str], image_id: UUID, headers: Mapping[str, str], query: Mapping[str, str]
    ) -> tuple[int, dict[str, str], str]:
        method, path = operation
        response = await world.http.request(
            method, address(path, image_id), headers={**BOB, **headers}, params=query, **BODIES.get(method, {})
        )
        return without_names(response, image_id)

    # What is asked for beside the image matters most where there are bytes to be had.
    headers_of = HEADERS if state == "completed" else [{}, CONDITIONS]
    for operation, (headers, query) in product(
        of_an_image(), [*((headers, {}) for headers in headers_of), (CONDITIONS, BOGUS)]
    ):
        # when Bob asks for it, and for nothing
        calls.clear()
        their_response = await asked(operation, theirs, headers, query)
        work = list(calls)
        missing_response = await asked(operation, uuid7(), headers, query)

        # then he cannot tell them apart
        assert their_response == missing_response, (operation, headers, query)
        assert their_response[0] == (422 if query else 404), (operation, headers, query)
        assert set(work) <= LOOKING, (operation, headers, query)
        assert len(work) <= 3, (operation, headers, query)

    assert world.images.rows[theirs].job == before
    assert (await world.http.get(f"/status/{theirs}", headers=ALICE)).json()["status"] == state


@pytest.mark.slow
async def test_an_unsupported_method_gets_the_same_response_for_every_id(world: World) -> None:
    theirs = await world.completed()
    nothing = uuid7()
    paths = {path for _, path in of_an_image()}
    others = [(method, path) for method, path in product(METHODS, paths) if (method, path) not in of_an_image()]
    assert {path for _, path in others} == paths

    for method, path in others:
        responses = [
            without_names(await world.http.request(method, address(path, image_id), headers=BOB), image_id)
            for image_id in (theirs, nothing)
        ]
        assert responses[0] == responses[1], (method, path)
        assert responses[0][0] == 405, (method, path)


@pytest.mark.slow
async def test_the_admin_gets_the_same_response_as_the_owner(world: World) -> None:
    image_id = await world.completed()
    without_original = await world.completed()

    async def asked(
        method: str, path: str, who: Mapping[str, str], headers: Mapping[str, str]
    ) -> tuple[int, dict[str, str], str]:
        # What is deleted has to be another one each time.
        its_id = await world.completed() if method == "DELETE" else image_id
        if method == "DELETE" and path.endswith("/original"):  # it returns the image, with that one's own times
            its_id = without_original
        if method == "DELETE" and "{name}" in path:  # the upload's own rendition can't be deleted
            path = path.replace("{name}", "later")
            await world.http.put(address(path, its_id), headers=ALICE, **BODIES["PUT"])
        if path.endswith("/preview"):
            path += "?processing=resize:8"
        response = await world.http.request(
            method, address(path, its_id), headers={**who, **headers}, **BODIES.get(method, {})
        )
        return without_names(response, its_id)

    # An admin's takedown does more than the owner's. tests/contract/test_takedowns.py compares the two.
    for method, path in (each for each in of_an_image() if not each[1].endswith("/takedown")):
        for headers in ({}, CONDITIONS):
            owners = await asked(method, path, ALICE, headers)
            admins = await asked(method, path, ADMIN, headers)
            assert owners == admins, (method, path, headers)
            assert owners[0] in (200, 201, 204) or (headers and owners[0] != 404), (method, path, headers)


async def test_the_admin_gets_the_bytes(world: World) -> None:
    image_id = await world.completed()

    response = await world.http.get(f"/image/{image_id}", headers=ADMIN)

    assert response.content == RESULT


async def test_a_deleted_image_looks_nonexistent_to_its_owner(world: World) -> None:
    gone = await world.completed()
    nothing = uuid7()
    assert (await world.http.delete(f"/api/v1/images/{gone}", headers=ALICE)).status_code == 200

    for (method, path), who in product(of_an_image(), (ALICE, ADMIN, BOB)):
        responses = [
            without_names(await world.http.request(method, address(path, image_id), headers=who), image_id)
            for image_id in (gone, nothing)
        ]
        assert responses[0] == responses[1], (method, path, who)
        assert responses[0][0] == 404, (method, path, who)


FORMS_OF_AN_ID = (
    "{}",
    "{}/",
    "{}%20",
    "%20{}",
    "{{{}}}",
    "urn:uuid:{}",
    "../images/{}",
    "%2e%2e/{}",
    "{}%00",
    "{},{}",
    "{}?id={}",
)


@pytest.mark.slow
async def test_no_way_of_writing_an_id_opens_anothers_image(world: World) -> None:
    theirs = await world.completed()
    before = world.images.rows[theirs].job
    written = [form.format(theirs, theirs) for form in FORMS_OF_AN_ID] + [
        str(theirs).upper(),
        theirs.hex,
        str(theirs.int),
    ]

    for (method, path), image_id in product(of_an_image(), written):
        response = await world.http.request(method, address(path, image_id), headers=BOB)
        assert response.status_code in (404, 405, 422), (method, path, image_id)
        assert "cat.jpg" not in response.text

    assert world.images.rows[theirs].job == before


async def test_lists_are_of_ones_own_and_the_admins_of_all() -> None:
    async with running() as world:
        theirs = str(await world.completed())

        async def listed(who: Mapping[str, str], **query: str) -> list[str]:
            response = await world.http.get("/api/v1/images", headers=who, params=query)
            assert response.status_code == 200, response.text
            return [item["id"] for item in response.json()["items"]]

        assert await listed(BOB) == await listed(BOB, owner="bob") == await listed(ADMIN, owner="bob") == []
        assert await listed(ALICE) == await listed(ALICE, owner="alice") == await listed(ADMIN) == [theirs]
        assert await listed(ADMIN, owner="alice", status="completed") == [theirs]
        # whether or not somebody else is anybody
        for owner in ("alice", "nobody"):
            assert slug(await world.http.get("/api/v1/images", headers=BOB, params={"owner": owner})) == (
                403,
                "forbidden",
            )

"""The rules of the Python client, for both of its classes."""

import asyncio
import io
import json
import os
import time
from collections.abc import AsyncIterator, Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import httpx
import pytest

from common.domain.delivery.link import link_path
from common.resources import ImageResource, ImageResult, Placeholder, RenditionResource
from common.usecases.describe_event import EventResource
from gateway.audit.list_entries import AuditEntryResource
from gateway.images.routes.listing import Folder
from gateway.sources.routes.pictures import SourceResource
from gateway.webhooks.routes import DeliveryResource, NewWebhook, WebhookResource
from image_processor_client import (
    AsyncClient,
    Client,
    ClientCredentials,
    LinkSigner,
    NotFinished,
    Password,
    ProcessingFailed,
    Refused,
    SomeOnHold,
    Unreachable,
    resources,
    watermark,
)
from tests.support.api.clients import Either, either

URL = "http://service"
LOGIN = Password("user", "secret")
ID = "01936c2e-0000-7000-8000-000000000000"
IMAGE = f"/api/v1/images/{ID}"

Scripted = httpx.Response | httpx.TransportError | Callable[[], httpx.Response]


def problem(status: int, slug: str, **headers: str) -> httpx.Response:
    body = {"type": f"urn:image-processor:problem:{slug}", "detail": "Do something else."}
    return httpx.Response(status, json=body, headers={"X-Request-ID": "r1", **headers})


class Server:
    """Sends the responses that a test has named for a method and path, and repeats the last one.

    Issues tokens by itself.

    `slept`: the pauses that the client made, which take no time here.
    """

    def __init__(self) -> None:
        self.responses: dict[tuple[str, str], list[Scripted]] = {}
        self.requests: list[httpx.Request] = []
        self.logins: list[dict[str, str]] = []
        self.slept: list[float] = []
        self.token_seconds = 300

    def on(self, method: str, path: str, *responses: Scripted) -> None:
        self.responses[method, path] = list(responses)

    def __call__(self, request: httpx.Request) -> httpx.Response:
        path = request.url.path
        if path == "/openapi.json":
            flows = {name: {"tokenUrl": f"{URL}/token"} for name in ("password", "clientCredentials")}
            return httpx.Response(200, json={"components": {"securitySchemes": {"realm": {"flows": flows}}}})
        if path == "/token":
            self.logins.append(dict(httpx.QueryParams(request.content.decode())))
            return httpx.Response(
                200, json={"access_token": f"token-{len(self.logins)}", "expires_in": self.token_seconds}
            )
        request.read()
        self.requests.append(request)
        left = self.responses[request.method, path]
        response = left.pop(0) if len(left) > 1 else left[0]
        if isinstance(response, httpx.TransportError):
            raise response
        return response if isinstance(response, httpx.Response) else response()


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Server:
    made = Server()

    async def sleep(_: object, seconds: float) -> None:
        made.slept.append(seconds)

    for network in ("AsyncNetwork", "BlockingNetwork"):
        monkeypatch.setattr(f"image_processor_client.network.{network}.sleep", sleep)
    return made


@pytest.fixture(params=[Client, AsyncClient])
def connect(request: pytest.FixtureRequest, server: Server) -> Callable[..., Either]:
    def connect(login: Any = LOGIN, **limits: Any) -> Either:
        return either(request.param, URL, login, httpx.MockTransport(server), **limits)

    return connect


@pytest.fixture
async def client(connect: Callable[..., Either]) -> AsyncIterator[Either]:
    made = connect()
    yield made
    await made.close()


async def test_a_stalled_body_is_repeated_and_no_other_400(client: Either, server: Server) -> None:
    server.on("POST", "/api/v1/images", httpx.Response(400, json={"code": "stalled-body"}), problem(400, "bad-request"))

    with pytest.raises(Refused, match="Do something else"):
        await client.upload(b"the picture")

    first, second = server.requests
    assert (first.content, first.headers["Idempotency-Key"]) == (second.content, second.headers["Idempotency-Key"])


async def test_deleting_many_raises_after_its_last_page_if_some_are_on_hold(client: Either, server: Server) -> None:
    pages = {"images": 1, "held": 2, "next_cursor": "c"}, {"images": 3, "held": 0, "next_cursor": None}
    server.on("POST", "/api/v1/deletions", *(httpx.Response(202, json=page) for page in pages * 2))

    assert await client.delete_images(tag="a", forever=True, dry_run=True) == 4
    with pytest.raises(SomeOnHold) as raised:
        await client.delete_images(tag="a", forever=True)

    assert (raised.value.deleted, raised.value.held) == (4, 2)


class Unseekable(io.BytesIO):
    def seekable(self) -> bool:
        return False

    def seek(self, *_: int) -> int:
        raise io.UnsupportedOperation("seek")


@pytest.mark.parametrize("source", [str, Path, "open", bytes, Unseekable])
async def test_an_upload_without_a_response_is_repeated_whole_with_its_key(
    client: Either, server: Server, tmp_path: Path, source: Any
) -> None:
    # given
    path = tmp_path / "cat.jpg"
    path.write_bytes(b"the picture")
    server.on("POST", "/api/v1/images", httpx.ReadError("cut"), httpx.Response(202, json={"id": ID}))

    # when
    with path.open("rb") as file:
        picture = {
            str: str(path),
            Path: path,
            "open": file,
            bytes: b"the picture",
            Unseekable: Unseekable(b"the picture"),
        }[source]
        image = await client.upload(picture, renditions={"thumb": "resize:200", "large": "resize:900"}, priority="low")

    # then
    assert image == {"id": ID}
    first, second = server.requests
    assert first.content == second.content
    assert first.headers["Idempotency-Key"] == second.headers["Idempotency-Key"]
    for part in (b"the picture", b"thumb=resize:200", b"large=resize:900", b'name="priority"\r\n\r\nlow'):
        assert part in first.content
    assert b'name="processing"' not in first.content
    assert (b'filename="cat.jpg"' in first.content) == (source in (str, Path, "open"))


async def test_every_upload_has_a_key_of_its_own_or_the_callers(client: Either, server: Server) -> None:
    server.on("POST", "/api/v1/images", httpx.Response(202, json={}))

    for key in (None, None, "mine"):
        await client.upload(b"", idempotency_key=key)

    first, second, third = (request.headers["Idempotency-Key"] for request in server.requests)
    assert first != second
    assert third == "mine"


async def test_a_name_that_is_no_text_can_be_sent(client: Either, server: Server, tmp_path: Path) -> None:
    path = tmp_path / os.fsdecode(b"\xff\n.jpg")
    path.write_bytes(b"")
    server.on("POST", "/api/v1/images", httpx.Response(202, json={}))

    await client.upload(path)

    assert 'filename="\N{REPLACEMENT CHARACTER}%0A.jpg"'.encode() in server.requests[0].content


@pytest.mark.parametrize(
    ("status", "headers", "pause"), [(429, {"Retry-After": "5"}, 10), (503, {}, 0.2), (502, {}, 0.2)]
)
async def test_a_busy_service_is_asked_again_when_it_says(
    client: Either, server: Server, status: int, headers: dict[str, str], pause: float
) -> None:
    server.on("GET", IMAGE, problem(status, "busy", **headers), httpx.Response(200, json={"id": ID}))

    assert await client.get(ID) == {"id": ID}
    assert pause / 2 <= server.slept[0] <= pause


@pytest.mark.parametrize(("asked", "max_seconds", "longest"), [(1, 120, 2), (60, 120, 65), (60, 63, 63)])
async def test_refused_clients_return_at_different_times_but_never_early(connect, server, asked, max_seconds, longest):
    client = connect(max_seconds=max_seconds)
    for _ in range(40):
        server.on(
            "GET", IMAGE, problem(503, "unavailable", **{"Retry-After": str(asked)}), httpx.Response(200, json={})
        )
        await client.get(ID)

    assert asked <= min(server.slept) < max(server.slept) - 0.3
    assert max(server.slept) <= longest


async def test_it_gives_up_after_so_many_attempts_or_so_much_time(
    connect: Callable[..., Either], server: Server
) -> None:
    server.on("GET", IMAGE, httpx.ConnectError("refused"))
    with pytest.raises(
        Unreachable,
        match=r"^http://service/ does not respond \(refused\)\. Check the address, and that the service is running\.$",
    ):
        await connect(max_attempts=3).get(ID)
    assert len(server.requests) == 3

    server.on("GET", IMAGE, problem(429, "rate-limited", **{"Retry-After": "60"}))
    with pytest.raises(Refused) as refused:
        await connect(max_seconds=59).get(ID)
    assert len(server.requests) == 4
    assert refused.value.slug == "rate-limited"


async def test_a_permanent_error_is_not_retried(client: Either, server: Server) -> None:
    server.on("GET", IMAGE, problem(404, "not-found"))

    with pytest.raises(Refused, match="Do something else") as refused:
        await client.get(ID)

    error = refused.value
    assert (error.status, error.slug, error.detail, error.request_id) == (404, "not-found", "Do something else.", "r1")
    assert len(server.requests) == 1


async def test_many_requests_share_a_token_until_it_ends(
    client: Either, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    server.on("GET", IMAGE, httpx.Response(200, json={}))
    now = time.time()
    for seconds, token in ((0, "token-1"), (269, "token-1"), (271, "token-2")):
        monkeypatch.setattr("image_processor_client.tokens.time.time", lambda seconds=seconds: now + seconds)
        await client.get(ID)
        assert server.requests[-1].headers["Authorization"] == f"Bearer {token}"
    assert server.logins[0] == {
        "grant_type": "password",
        "client_id": "api-gateway-client",
        "username": "user",
        "password": "secret",
    }


class Slow(httpx.MockTransport):
    """Other tasks run while a request is served."""

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        time.sleep(0.01)
        return super().handle_request(request)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        await asyncio.sleep(0.01)
        return await super().handle_async_request(request)


@pytest.mark.parametrize("kind", [Client, AsyncClient])
async def test_many_at_once_cause_one_login(server: Server, kind: type[Client | AsyncClient]) -> None:
    server.on("GET", IMAGE, httpx.Response(200, json={}))
    client = either(kind, URL, LOGIN, Slow(server))

    await asyncio.gather(*(client.get(ID) for _ in range(10)))

    assert (len(server.requests), len(server.logins)) == (10, 1)


async def test_a_token_that_ended_early_is_replaced_once(client: Either, server: Server) -> None:
    server.on("GET", IMAGE, problem(401, "unauthorized"), httpx.Response(200, json={}), problem(401, "unauthorized"))

    await client.get(ID)
    with pytest.raises(Refused):
        await client.get(ID)

    assert [request.headers["Authorization"][-1] for request in server.requests] == ["1", "2", "2", "3"]


async def test_a_backend_logs_in_with_its_secret(connect: Callable[..., Either], server: Server) -> None:
    token = await connect(ClientCredentials("backend", "s3cret", token_url=f"{URL}/token")).token()

    assert token == "token-1"
    assert server.logins == [{"grant_type": "client_credentials", "client_id": "backend", "client_secret": "s3cret"}]


async def test_a_function_gives_the_token_of_each_request(connect: Callable[..., Either], server: Server) -> None:
    server.on("GET", IMAGE, httpx.Response(200, json={}))
    tokens = iter("abc")

    client = connect(lambda: next(tokens))
    await client.get(ID)
    await client.get(ID)

    assert [request.headers["Authorization"] for request in server.requests] == ["Bearer a", "Bearer b"]
    assert server.logins == []


async def test_waiting_ends_with_the_image_or_an_error(client: Either, server: Server) -> None:
    failure = {"code": "corrupt-image", "detail": "Send a whole file."}
    queued = httpx.Response(200, json={"status": "queued"})
    server.on("GET", IMAGE, queued, httpx.Response(200, json={"status": "completed"}))
    assert await client.wait(ID) == {"status": "completed"}
    assert server.requests[0].headers["Prefer"] == "wait=30"
    assert server.slept == [1], "the service didn't wait, so the client does"

    server.on("GET", IMAGE, httpx.Response(200, json={"status": "failed", "error": failure}))
    with pytest.raises(ProcessingFailed, match=r"^corrupt-image: Send a whole file\.$") as failed:
        await client.wait(ID)
    assert (failed.value.code, failed.value.detail) == ("corrupt-image", "Send a whole file.")

    server.on("GET", IMAGE, queued)
    with pytest.raises(NotFinished, match="still queued after 0 seconds"):
        await client.wait(ID, max_seconds=0)


class Cut(httpx.SyncByteStream, httpx.AsyncByteStream):
    """A body whose connection breaks after its first bytes."""

    def __init__(self, begin: bytes) -> None:
        self._begin = begin

    def __iter__(self) -> Iterator[bytes]:
        yield self._begin
        raise httpx.ReadError("cut")

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for piece in iter(self):
            yield piece


def cut_after(begin: bytes) -> Callable[[], httpx.Response]:
    return lambda: httpx.Response(200, stream=Cut(begin))


async def test_a_file_is_replaced_by_a_whole_picture_or_not_at_all(
    connect: Callable[..., Either], server: Server, tmp_path: Path
) -> None:
    # given
    target = tmp_path / "cat.webp"
    target.write_bytes(b"old")
    client = connect(max_attempts=2)

    # when every attempt breaks
    server.on("GET", f"{IMAGE}/content", cut_after(b"half, and more"))
    with pytest.raises(Unreachable):
        await client.save(ID, target)
    assert [(path, path.read_bytes()) for path in tmp_path.iterdir()] == [(target, b"old")]

    # when only the first one does
    half = cut_after(b"half, and more")
    whole = httpx.Response(200, content=b"whole")
    server.on("GET", f"{IMAGE}/renditions/thumb", half, whole)
    assert await client.save(ID, str(target), "thumb") == target
    assert [(path, path.read_bytes()) for path in tmp_path.iterdir()] == [(target, b"whole")]


async def test_an_image_is_deleted_though_the_response_is_lost(client: Either, server: Server) -> None:
    server.on("DELETE", IMAGE, httpx.ReadError("cut"), problem(404, "not-found"), problem(403, "forbidden"))

    await client.delete(ID)
    with pytest.raises(Refused):
        await client.delete(ID)


async def test_a_list_goes_over_all_pages(client: Either, server: Server) -> None:
    pages = [{"items": [{"id": 1}, {"id": 2}], "next_cursor": "c"}, {"items": [{"id": 3}], "next_cursor": None}]
    server.on("GET", "/api/v1/images", *(httpx.Response(200, json=page) for page in pages))

    assert [image["id"] for image in await client.first(9, "images", "completed")] == [1, 2, 3]
    assert [dict(request.url.params) for request in server.requests] == [
        {"limit": "100", "status": "completed"},
        {"limit": "100", "status": "completed", "cursor": "c"},
    ]


async def test_a_purge_is_of_a_url_or_of_a_key(client: Either, server: Server) -> None:
    server.on("POST", "/api/v1/purges", httpx.Response(200, json={"tags": ["k-1"]}))

    assert await client.purge("/s/shop/a.jpg") == await client.purge(key="shop/a.jpg") == ["k-1"]
    assert [json.loads(request.content) for request in server.requests] == [
        {"url": "/s/shop/a.jpg"},
        {"key": "shop/a.jpg"},
    ]


async def test_a_purge_can_be_forced(client: Either, server: Server) -> None:
    server.on("POST", "/api/v1/purges", httpx.Response(200, json={"tags": ["k-1"]}))

    await client.purge(key="shop/a.jpg", force=True)

    assert [json.loads(request.content) for request in server.requests] == [{"key": "shop/a.jpg", "force": True}]


async def test_retrying_all_follows_the_cursor(client: Either, server: Server) -> None:
    pages = {"jobs": 1000, "next_cursor": "c"}, {"jobs": 5, "next_cursor": None}
    server.on("POST", "/api/v1/retries", *(httpx.Response(202, json=page) for page in pages))

    assert await client.retry_all("time-limit") == 1005
    assert [json.loads(each.content) for each in server.requests] == [
        {"code": "time-limit"},
        {"code": "time-limit", "cursor": "c"},
    ]


def test_the_audit_trail_gets_only_the_given_filters(server: Server) -> None:
    server.on("GET", "/api/v1/audit", httpx.Response(200, json={"items": [{"id": ID}], "next_cursor": None}))

    with Client(URL, LOGIN, http=httpx.Client(transport=httpx.MockTransport(server))) as client:
        assert [entry["id"] for entry in client.audit(actor="key:a", since=datetime(2026, 3, 1, tzinfo=UTC))] == [ID]

    assert dict(server.requests[0].url.params) == {"actor": "key:a", "since": "2026-03-01T00:00:00+00:00"}


async def test_a_retry_and_the_overview_return_their_resources(client: Either, server: Server) -> None:
    server.on("POST", f"/api/v1/images/{ID}/retry", httpx.Response(202, json={"id": ID}))
    server.on("GET", "/api/v1/overview", httpx.Response(200, json={"workers": []}))

    assert (await client.retry(ID), await client.overview()) == ({"id": ID}, {"workers": []})


async def test_an_archive_is_of_ids_or_of_filters(client: Either, server: Server) -> None:
    server.on("POST", "/api/v1/archives", httpx.Response(201, json={"count": 1}))

    assert await client.create_archive([ID]) == await client.create_archive(tags=["a"], earlier=False) == {"count": 1}
    assert [json.loads(request.content) for request in server.requests] == [
        {"ids": [ID]},
        {"tag": ["a"], "earlier": False},
    ]


def sent(*ids: str) -> bytes:
    return b"id: position\n\n:\n\n" + b"".join(
        f"id: {one}\nevent: image.completed\ndata: {json.dumps({'id': one})}\n\n".encode() for one in ids
    )


async def test_events_come_once_each_over_several_connections(client: Either, server: Server) -> None:
    # given connections that end within an event, and after one
    server.on(
        "GET",
        "/api/v1/events",
        httpx.Response(200, json={"items": [], "next": "0"}),
        cut_after(sent("1", "2") + sent("3")[:-9]),
        httpx.Response(200, content=sent("3")),
        httpx.Response(200, content=sent("4")),
        problem(410, "events-expired"),
    )

    # when
    events = await client.first(4, "events", types=["image.completed", "image.invalidated"])
    with pytest.raises(Refused) as expired:
        await client.first(1, "events", after="4")

    # then
    assert [event["id"] for event in events] == ["1", "2", "3", "4"]
    assert [request.headers.get("Last-Event-ID") for request in server.requests] == [None, "0", "2", "3", "4"]
    assert [request.url.params.get("types") for request in server.requests] == [
        "image.completed,image.invalidated"
    ] * 4 + [None]
    assert expired.value.slug == "events-expired"


async def test_another_server_is_recognized(connect: Callable[..., Either]) -> None:
    class Nginx(Server):
        def __call__(self, request: httpx.Request) -> httpx.Response:
            return httpx.Response(200, text="<h1>It works!</h1>")

    transport = httpx.MockTransport(Nginx())
    for kind in (Client, AsyncClient):
        with pytest.raises(Unreachable, match="is not an image processor"):
            await either(kind, URL, LOGIN, transport).get(str(uuid4()))


async def test_a_remake_is_requested_once_and_awaited_to_its_end(client: Either, server: Server) -> None:
    path = f"{IMAGE}/renditions/thumb"
    old = {"status": "completed", "error": None, "remaking": True, "remake_error": None}
    pending = httpx.Response(200, json=old)
    ended = old | {"remaking": False}
    server.on("PUT", path, httpx.Response(202, json=old))
    server.on("GET", path, pending, pending, httpx.Response(200, json=ended))

    assert await client.remake(ID, "thumb") == ended
    assert [json.loads(each.content) for each in server.requests if each.method == "PUT"] == [{"remake": True}]

    failure = {"code": "corrupt-image", "detail": "Send it again."}
    server.on("GET", path, pending, httpx.Response(200, json=ended | {"remake_error": failure}))
    with pytest.raises(NotFinished, match="still being remade"):
        await client.remake(ID, "thumb", max_seconds=0)
    with pytest.raises(ProcessingFailed, match="corrupt-image: Send it again"):
        await client.remake(ID, "thumb", "flip")
    assert json.loads(server.requests[-2].content) == {"remake": True, "processing": "flip"}
    # The old picture is still there.
    assert (await client.add_rendition(ID, "thumb", "mirror"))["status"] == "completed"


async def test_an_address_without_http_is_refused_at_once() -> None:
    expected = r"^The address must begin with http:// or https://"
    with Client("localhost:3000", LOGIN, max_attempts=1) as client, pytest.raises(Unreachable, match=expected):
        client.get(ID)
    async with AsyncClient("localhost:3000", LOGIN, max_attempts=1) as other:
        with pytest.raises(Unreachable, match=expected):
            await other.get(ID)


@pytest.mark.parametrize(
    ("ours", "theirs"),
    [
        (resources.Image, ImageResource),
        (resources.Rendition, RenditionResource),
        (resources.Result, ImageResult),
        (resources.Placeholder, Placeholder),
        (resources.Folder, Folder),
        (resources.Source, SourceResource),
        (resources.Event, EventResource),
        (resources.Webhook, WebhookResource),
        (resources.NewWebhook, NewWebhook),
        (resources.Delivery, DeliveryResource),
        (resources.AuditEntry, AuditEntryResource),
    ],
)
def test_the_types_have_the_fields_of_the_service(ours: Any, theirs: Any) -> None:
    assert set(ours.__annotations__) == {*theirs.model_fields, *theirs.model_computed_fields}


@pytest.mark.parametrize(
    ("lost", "error"), [(httpx.ReadTimeout("late"), Unreachable), (lambda: httpx.Response(504), Refused)]
)
async def test_a_webhook_is_not_created_twice(client, server, lost, error):
    responses = [httpx.ConnectError("refused"), problem(503, "unavailable"), lost, httpx.Response(201, json={})]
    server.on("POST", "/api/v1/webhooks", *responses)

    with pytest.raises(error):
        await client.create_webhook("https://localhost/hook")

    assert len(server.requests) == 3


async def test_an_image_in_place_of_its_id_is_an_error(client: Either) -> None:
    with pytest.raises(TypeError, match=r'image\["id"\]'):
        await client.delete({"id": ID})


@pytest.mark.parametrize("login", ["a token", ("user", "password")])
def test_a_wrong_kind_of_login_is_an_error(connect: Callable[..., Either], login: object) -> None:
    with pytest.raises(TypeError, match="Password"):
        connect(login)


async def test_a_link_for_zero_seconds_does_not_last_for_ever(client: Either, server: Server) -> None:
    server.on("POST", f"{IMAGE}/links", problem(422, "validation"))

    with pytest.raises(Refused):
        await client.link(ID, "resize:9", expires_in=0)

    assert json.loads(server.requests[0].content)["expires_in"] == 0


async def test_a_link_is_private_only_if_that_is_wanted(client, server):
    server.on("POST", f"{IMAGE}/links", *(httpx.Response(201, json={"url": "a"}) for _ in range(2)))

    await client.link(ID, "flip", 60)
    await client.link(ID, "flip", 60, private=True)

    assert [json.loads(request.content)["private"] for request in server.requests] == [False, True]


def test_the_signer_makes_private_links_with_a_fixed_expiry():
    signer = LinkSigner(URL, "ab" * 16)
    end = datetime(2030, 1, 1, tzinfo=UTC)
    expected = URL + link_path(b"\xab" * 16, UUID(ID), "resize:9", end, private=True)

    assert signer.link(ID, "resize:9", expires_at=end, private=True) == expected
    assert signer.srcset(ID, [9], "", expires_at=1893456000.5, private=True) == f"{expected} 9w"
    assert signer.link(ID, "resize:9", expires_at=0).endswith("/expires:0")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"private": True}, "must expire"),
        ({"expires_in": 9, "expires_at": 9}, "either"),
        *(({"expires_at": wrong}, "since 1970") for wrong in (1893456000_000, -1, "soon", float("nan"))),
    ],
)
def test_the_signer_refuses_a_wrong_expiry(options, message):
    with pytest.raises(ValueError, match=message):
        LinkSigner(URL, "ab" * 16).link(ID, "flip", **options)


@pytest.mark.parametrize("position", ["center|blur:50", "center/blur:50", "top:down", "face:0.5|flip", '"top"'])
def test_a_position_cannot_add_a_step_or_an_argument(position):
    with pytest.raises(ValueError, match="A position is a name"):
        LinkSigner(URL, "ab" * 16).srcset(ID, [400], ratio=1, position=position)
    with pytest.raises(ValueError, match="A position is a name"):
        watermark(ID, position)


@pytest.mark.parametrize("position", ["top-left", "auto", "faces", "face:0.5", "0.3x0.7"])
def test_a_position_may_be_a_name_a_point_or_a_face_with_its_zoom(position):
    srcset = LinkSigner(URL, "ab" * 16).srcset(ID, [400], ratio=1, position=position)

    assert srcset.endswith(f"/resize:400x400:fill:{position}/format:auto 400w")


def test_a_fill_without_a_position_gets_the_images_focus():
    signer = LinkSigner(URL, "ab" * 16)
    image = {"id": ID, "focus": [0.3, 1.0]}
    changed = {
        "resize:4x4:fill": "resize:4x4:fill:0.3x1",
        "redact:2x2+1+1|resize:4x4:fill|redact:faces": "redact:2x2+1+1|resize:4x4:fill:0.3x1|redact:faces",
        "grayscale/ Resize:4×4:FILL:down|flip": "grayscale|Resize:4×4:FILL:0.3x1:down|flip",
        "resize:9|resize:8x4:fill|resize:4x4:fill": "resize:9|resize:8x4:fill:0.3x1|resize:4x4:fill",
    }
    moving = ("crop:9x9+0+0", "trim", "rotate:90", "flip", "mirror", "pad:9x9", "margin:1", "resize:9x9:fill:top")
    kept = [
        "resize:4x4",
        "resize:4x4:fill:center",
        "resize:4x4:fill:middle",
        "resize:4x4:fill|redact:2x2+1+1",
        "resize:4x4:fill:down/flip/ Redact : 2x2+1+1",
        "resize:4x4:fill:auto:down",
        *(f"{step}|resize:4x4:fill" for step in moving),
    ]

    for given, signed in (changed | {steps: steps for steps in kept}).items():
        assert signer.link(image, given) == signer.link(ID, signed)
    assert signer.srcset(image, [4], ratio=1, down=True) == signer.srcset(
        ID, [4], ratio=1, position=(0.3, 1), down=True
    )
    assert signer.link(image | {"focus": None}, "resize:4x4:fill") == signer.link(ID, "resize:4x4:fill")


async def test_deleting_a_rendition_is_forced_only_on_request(client, server):
    server.on("DELETE", f"{IMAGE}/renditions/thumb", httpx.Response(204))

    await client.delete_rendition(ID, "thumb")
    await client.delete_rendition(ID, "thumb", force=True)

    assert [each.url.query for each in server.requests if each.method == "DELETE"] == [b"", b"force=true"]


async def test_a_rendition_is_added_without_waiting(client, server):
    server.on("PUT", f"{IMAGE}/renditions/thumb", httpx.Response(202, json={"status": "queued"}))

    assert await client.add_rendition(ID, "thumb", "flip", wait=False) == {"status": "queued"}
    assert [each.method for each in server.requests] == ["PUT"]


async def test_a_names_pages_are_listed_by_their_numbers(client, server):
    pages = {"ocr-10": 10, "ocr-2": 2, "ocr-1": 1, "ocr-3": None, "ocr-4": 1, "ocr-1-1": 1, "thumb-1": 1}
    renditions = {name: {"page": page} for name, page in pages.items()}
    server.on("GET", IMAGE, httpx.Response(200, json={"renditions": renditions}))

    assert await client.pages(ID, "ocr") == [{"name": f"ocr-{page}", "page": page} for page in (1, 2, 10)]
    assert await client.pages(ID, "ocr-3") == []
    with pytest.raises(ValueError, match=r"no rendition orc\. It has: ocr, ocr-3, ocr-4, ocr-1, thumb\."):
        await client.pages(ID, "orc")

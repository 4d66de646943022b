"""Which way the Python client's `upload` chooses.

Here, the usual limit of a form is 100 bytes.
"""

import hashlib
import io
import json
import tracemalloc

import httpx
import pytest

from image_processor_client import AsyncClient, Client, Refused, Unreachable
from tests.support.api.clients import either

FORM = ["images"]
DIRECT = ["uploads", "file", "complete"]


class Service(httpx.BaseTransport, httpx.AsyncBaseTransport):
    """Has the gateway's limits, and reads a body as a connection does.

    `faults`: what the next requests to a route get.
    """

    def __init__(self):
        self.form_bytes = 100
        self.file_bytes = 500
        self.file_url = "http://public/t/secret/file"
        self.requests = []
        self.faults = {}
        self.received = []

    @property
    def asked(self):
        return [request.url.path.rpartition("/")[2] for request in self.requests]

    def handle_request(self, request):
        return self._respond(request, request.stream)

    async def handle_async_request(self, request):
        if request.method != "PUT":
            return self._respond(request, [chunk async for chunk in request.stream])
        digest = hashlib.sha256()
        async for chunk in request.stream:
            digest.update(chunk)
        return self._respond(request, [], digest)

    def _respond(self, request, chunks, digest=None):
        self.requests.append(request)
        route = self.asked[-1]
        digest = digest or hashlib.sha256()
        if route == "file":
            for chunk in chunks:
                digest.update(chunk)
            self.received.append((digest.hexdigest(), int(request.headers["Content-Length"])))
        if faults := self.faults.get(route):
            if isinstance(fault := faults.pop(0), Exception):
                raise fault
            return fault
        if route == "images" and (size := b"".join(chunks).count(b"\0")) > self.form_bytes:
            return self._too_large("/api/v1/uploads" if self.file_bytes > self.form_bytes else None)
        if route == "uploads" and (size := json.loads(request.content)["size_bytes"]) > self.file_bytes:
            return self._too_large("/api/v1/images" if size <= self.form_bytes else None)
        return httpx.Response(200, json={"id": "1", "upload": {"method": "PUT", "url": self.file_url, "headers": {}}})

    def _too_large(self, send_to):
        if send_to is None:
            return too_large("Send a smaller one.")
        return too_large("Any words.", send_to=send_to)


def too_large(detail, **more):
    return httpx.Response(413, json={"type": "urn:image-processor:problem:too-large", "detail": detail, **more})


class Pipe(io.FileIO):
    def seekable(self):
        return False


@pytest.fixture
def service(monkeypatch):
    async def sleep(*_):
        pass

    monkeypatch.setattr("image_processor_client.uploads.MAX_FORM_BYTES", 100)
    monkeypatch.setattr("image_processor_client.files.IN_MEMORY_BYTES", 100)
    for network in ("AsyncNetwork", "BlockingNetwork"):
        monkeypatch.setattr(f"image_processor_client.network.{network}.sleep", sleep)
    return Service()


@pytest.fixture(params=[Client, AsyncClient])
def client(request, service):
    return either(request.param, "http://inner", lambda: "token", service, max_attempts=2)


@pytest.mark.parametrize(
    ("form_bytes", "file_bytes", "sizes", "asked"),
    [
        (100, 500, [100, 101], FORM + DIRECT),
        (10, 500, [50, 50, 10], FORM + DIRECT + DIRECT + FORM),
        (900, 900, [800], DIRECT),
        (900, 500, [800], ["uploads", *FORM]),
    ],
)
async def test_a_file_takes_a_way_that_has_room(client, service, form_bytes, file_bytes, sizes, asked):
    service.form_bytes = form_bytes
    service.file_bytes = file_bytes

    for size in sizes:
        await client.upload(bytes(size))

    assert service.asked == asked


async def test_a_file_that_no_way_takes_is_not_sent_again(client, service):
    service.faults["images"] = [too_large("Too many pixels.")]

    for size, reason in ((501, "smaller"), (50, "pixels")):
        with pytest.raises(Refused, match=reason):
            await client.upload(bytes(size))

    assert service.asked == ["uploads", *FORM]


async def test_a_proxys_limit_is_passed_by_a_direct_upload(client, service):
    service.faults["images"] = [httpx.Response(413, text="<h1>Too large</h1>")]

    await client.upload(bytes(50))

    assert service.asked == FORM + DIRECT


async def test_a_store_that_is_unreachable_leaves_the_form(client, service):
    service.file_url = "http://store/file"
    service.form_bytes = 200
    service.faults["file"] = [httpx.ConnectError("refused")] * 4

    await client.upload(bytes(200))
    with pytest.raises(Unreachable, match="http://store/"):
        await client.upload(bytes(201))

    assert service.asked == ["uploads", "file", "file", *FORM] * 2


@pytest.mark.parametrize("source", [str, io.FileIO, Pipe])
async def test_a_large_file_is_repeated_whole_in_little_memory(client, service, tmp_path, source):
    content = bytes(range(256)) * 16_000
    path = tmp_path / "cat.jpg"
    path.write_bytes(content)
    service.file_bytes, picture = len(content), source(path)
    await client.upload(bytes(101))  # loads what the first upload needs
    service.faults = {route: [httpx.ReadError("cut")] for route in ("file", "complete")}

    tracemalloc.start()
    try:
        await client.upload(picture, idempotency_key="mine", key="k", replace=True, tags=iter("ab"))
        peak_bytes = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
        if source is not str:
            picture.close()

    announcement, _, put, *completions = service.requests[-5:]
    assert peak_bytes < len(content) / 4
    assert service.received[-2:] == [(hashlib.sha256(content).hexdigest(), len(content))] * 2
    assert [json.loads(announcement.content)[name] for name in ("filename", "replace", "tags")] == [
        "cat.jpg",
        True,
        ["a", "b"],
    ]
    assert (put.url.host, put.headers.get("Authorization"), put.headers.get("Transfer-Encoding")) == (
        "inner",
        None,
        None,
    )
    assert [request.headers["Idempotency-Key"] for request in completions] == ["mine", "mine"]


@pytest.mark.parametrize("kind", [Client, AsyncClient])
async def test_the_request_id_goes_with_every_way_of_uploading(kind):
    service = Service()
    service.form_bytes = 10
    client = either(kind, "http://service", lambda: "token", service)

    await client.upload(bytes(50), request_id="order-4711")
    await client.upload_direct(bytes(50), request_id="order-4711")
    await client.import_url("http://origin/a.jpg", request_id="order-4711")
    with pytest.raises(ValueError, match="A request id has"):
        await client.upload(bytes(5), request_id="order 4711")
    await client.close()

    assert service.asked == [*FORM, *DIRECT, *DIRECT, "images"]
    # The address of the file may be the object store's.
    assert {each.headers.get("X-Request-ID") for each in service.requests if each.method == "POST"} == {"order-4711"}

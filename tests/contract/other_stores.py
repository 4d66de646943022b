"""S3 servers in memory, each with a habit that a real store has by its docs and its users' reports."""

import asyncio
import base64
import hashlib
from contextlib import asynccontextmanager
from typing import NamedTuple
from urllib.parse import parse_qs, unquote, urlsplit

from common.adapters.minio import MinioBlobStore
from tests.support.servers.sockets import Server, http_response

CHECKSUM = "x-amz-checksum-sha256"
CHECKSUM_MODE = "x-amz-checksum-mode"


class Request(NamedTuple):
    method: str
    path: str
    query: dict[str, list[str]]
    headers: dict[str, str]
    body: bytes


class Stored(NamedTuple):
    content: bytes
    content_type: str = ""
    checksum: str | None = None


def error(status, code, message="", more=""):
    document = (
        f'<?xml version="1.0" encoding="UTF-8"?><Error><Code>{code}</Code><Message>{message}</Message>{more}</Error>'
    )
    return http_response(status, document.encode())


def digest(algorithm, content):
    return base64.b64encode(hashlib.new(algorithm, content).digest()).decode()


class FakeS3:
    """Has every bucket, and checks digests but no signatures.

    `objects` are by path.
    """

    def __init__(self):
        self.objects: dict[str, Stored] = {}
        self.requests: list[Request] = []

    async def __call__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter):
        while True:
            line, *fields = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            method, target, _ = line.split()
            headers = {name.lower(): value for name, _, value in (field.partition(": ") for field in fields)}
            url = urlsplit(target)
            body = await reader.readexactly(int(headers.get("content-length", 0)))
            self.requests.append(request := Request(method, unquote(url.path), parse_qs(url.query), headers, body))
            response = self.respond(request)
            writer.write(response.partition(b"\r\n\r\n")[0] + b"\r\n\r\n" if method == "HEAD" else response)
            await writer.drain()

    def respond(self, request):
        if request.path.count("/") == 1:
            return self.list(request)
        if request.method == "PUT":
            return self.copy(request) if "x-amz-copy-source" in request.headers else self.put(request)
        if request.method == "DELETE":
            self.objects.pop(request.path, None)
            return http_response("204 No Content")
        return self.get(request)

    def list(self, request):
        start = f"{request.path}/{request.query.get('prefix', [''])[0]}"
        keys = [path.split("/", 2)[2] for path in sorted(self.objects) if path.startswith(start)]
        contents = "".join(f"<Contents><Key>{key}</Key><Size>1</Size></Contents>" for key in keys)
        return http_response(
            "200 OK", f"<ListBucketResult><Name>{request.path[1:]}</Name>{contents}</ListBucketResult>".encode()
        )

    def put(self, request):
        for header, algorithm in (("content-md5", "md5"), (CHECKSUM, "sha256")):
            if header in request.headers and request.headers[header] != digest(algorithm, request.body):
                return error("400 Bad Request", "BadDigest")
        self.objects[request.path] = Stored(
            request.body, request.headers.get("content-type", ""), request.headers.get(CHECKSUM)
        )
        return http_response("200 OK")

    def copy(self, request):
        if (source := self.objects.get("/" + unquote(request.headers["x-amz-copy-source"]))) is None:
            return error("404 Not Found", "NoSuchKey")
        self.objects[request.path] = source._replace(content_type=request.headers["content-type"])
        return http_response("200 OK", b"<CopyObjectResult/>")

    def get(self, request):
        if (stored := self.objects.get(request.path)) is None:
            return error("404 Not Found", "NoSuchKey")
        if part := request.headers.get("range"):
            first, last = map(int, part.removeprefix("bytes=").split("-"))
            sent = f"bytes {first}-{min(last, len(stored.content) - 1)}/{len(stored.content)}"
            return http_response(f"206 Partial Content\r\nContent-Range: {sent}", stored.content[first : last + 1])
        checksum = f"\r\n{CHECKSUM}: {stored.checksum}" if stored.checksum and CHECKSUM_MODE in request.headers else ""
        return http_response(f"200 OK{checksum}", stored.content)


class Hetzner(FakeS3):
    def copy(self, request):
        return error("501 Not Implemented", "NotImplemented")


class Backblaze(FakeS3):
    """B2, as it was reported until 2025."""

    def respond(self, request):
        for header in request.headers.keys() & {CHECKSUM, CHECKSUM_MODE, "x-amz-checksum-crc32"}:
            return error(
                "400 Bad Request", "InvalidArgument", f"Unsupported header '{header}' received for this API call."
            )
        return super().respond(request)


class Ceph(FakeS3):
    """Since 19.2.6."""

    def respond(self, request):
        return super().respond(request).replace(b"\r\n", b"\r\nx-amz-request-id: tx000001-0065-1a-default\r\n", 1)

    def put(self, request):
        signed = request.query.get("X-Amz-SignedHeaders", [request.headers.get("authorization")])[0]
        if "content-type" in request.headers and "content-type" not in signed:
            return error("403 Forbidden", "AccessDenied")
        return super().put(request)


@asynccontextmanager
async def store_on(fake, region="us-east-1", *, has_upload_links=False):
    async with Server(fake) as server:
        links = server.address if has_upload_links else None
        store = MinioBlobStore(server.address, "access", "secret-key", region, 60, 4, upload_endpoint=links)
        try:
            yield store
        finally:
            await store.close()

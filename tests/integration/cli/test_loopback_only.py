"""The standalone mode on its real server.

No page of a web site gets a token or a picture out of it, by whatever name it calls.
"""

import json
from collections.abc import AsyncIterator
from urllib.parse import urlencode

import pytest

from tests.support.api.gateway_server import Server, client, serving

pytestmark = pytest.mark.slow

REALM = "/realms/ImageProcessor"
FORM = urlencode(
    {"grant_type": "password", "client_id": "api-gateway-client", "username": "admin-user", "password": "password"}
)


@pytest.fixture(scope="module")
async def server() -> AsyncIterator[Server]:
    async with serving(mode="embedded", cors_origins=["*", "https://app.example.com"]) as server:
        yield server


async def response_to(server: Server, request_line: str, *headers: str) -> tuple[int, dict[str, str], bytes]:
    async with client(server) as http:
        http.writer.write("\r\n".join([request_line, *headers, "", ""]).encode())
        return await http.response()


@pytest.mark.parametrize(
    "host",
    [
        "localhost",
        "localhost:3000",
        "LocalHost:1",
        "localhost.",
        "app.localhost:3000",
        "127.0.0.1:3000",
        "127.8.9.10",
        "host.docker.internal:3000",
        "host.containers.internal",
        "[::1]:3000",
    ],
)
async def test_the_server_accepts_its_own_host_names(server: Server, host: str) -> None:
    assert (await response_to(server, "GET /health HTTP/1.1", f"Host: {host}"))[0] == 200


@pytest.mark.parametrize(
    "host",
    [
        *(
            "evil.example",
            "evil.example:3000",
            "localhost.evil.example",
            "evil-localhost",
            "host.docker.internal.evil.example",
            "127.0.0.1.evil.example",
            "0.0.0.0:3000",
        ),
        *(
            "192.168.1.7:3000",
            "[::]",
            "user@localhost",
            "localhost:3000:1",
            "localhost/",
            "",
            "localhost, evil.example",
        ),
    ],
)
async def test_by_others_it_does_not(server: Server, host: str) -> None:
    status, headers, body = await response_to(server, "GET /health HTTP/1.1", f"Host: {host}")

    assert (status, headers["content-type"]) == (421, "application/problem+json")
    assert json.loads(body)["type"] == "urn:image-processor:problem:misdirected"
    assert "localhost" in json.loads(body)["detail"]
    assert "Host:" not in json.loads(body)["detail"], "a proxy that follows such advice publishes the demo users"


@pytest.mark.parametrize(
    "path",
    [
        "/",
        "/docs",
        "/docs/assets/swagger-ui.css",
        "/openapi.json",
        "/api/v1/images",
        "/nope",
        f"{REALM}/protocol/openid-connect/auth",
    ],
)
@pytest.mark.parametrize("method", ["GET", "POST"])
async def test_every_route_refuses_a_foreign_host_name(server: Server, method: str, path: str) -> None:
    headers = ["Origin: http://evil.example", "Content-Length: 0"]

    status, response, _ = await response_to(server, f"{method} {path} HTTP/1.1", "Host: evil.example", *headers)

    assert status == 421
    assert "access-control-allow-origin" not in response


async def test_odd_requests(server: Server) -> None:
    """Two names (RFC 9112, section 3.2); none, which no browser sends."""
    asked = {
        "GET /health HTTP/1.1|Host: localhost|Host: evil.example": 400,
        "GET /health HTTP/1.1|Host: localhost|Host: localhost": 400,
        "GET /health HTTP/1.0": 200,
    }
    for request, expected in asked.items():
        assert (await response_to(server, *request.split("|")))[0] == expected, request


@pytest.mark.parametrize(
    ("origin", "may_read"),
    [
        *(("http://localhost:5173", True), ("http://127.0.0.1", True), ("https://app.example.com", True)),
        *(("https://evil.example", False), ("null", False), ("http://localhost.evil.example", False)),
    ],
)
async def test_every_origin_is_every_one_of_this_machine(server: Server, origin: str, may_read: bool) -> None:
    async with client(server) as http:
        headers = [
            "Host: localhost",
            f"Origin: {origin}",
            "Content-Type: application/x-www-form-urlencoded",
            f"Content-Length: {len(FORM)}",
        ]
        http.writer.write(
            "\r\n".join([f"POST {REALM}/protocol/openid-connect/token HTTP/1.1", *headers, "", FORM]).encode()
        )

        _, response, _ = await http.response()

    assert response.get("access-control-allow-origin") == (origin if may_read else None)

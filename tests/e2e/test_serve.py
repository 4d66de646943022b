"""`serve` as its operator starts it.

The scenarios that it shares with the other modes are elsewhere.
"""

import base64
import hmac
import socket
import stat
from contextlib import closing
from pathlib import Path

import httpx
import pytest

from tests.support.running.forked import ForkedServer
from tests.support.running.stack import OneServer
from tests.support.servers.sockets import free_port

SAMPLES = Path(__file__).parents[2] / "samples"


def imgproxy_path(rest):
    digest = hmac.digest(bytes.fromhex("aa11"), bytes.fromhex("bb22") + rest.encode(), "sha256")
    return f"/{base64.urlsafe_b64encode(digest).decode().rstrip('=')}{rest}"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    environment = {
        "ENVIRONMENT": "production",
        "IMGPROXY_KEY": "aa11",
        "IMGPROXY_SALT": "bb22",
        "REDIS_URL": "redis://unused",
    }
    server = OneServer(tmp_path_factory.mktemp("serve"), environment)
    command = server.command()
    server.command = lambda: [*command, "--source", f"private={SAMPLES}", "--public-source", f"public={SAMPLES}"]
    server.start_gateway()
    yield server
    server.close()


def test_serve_has_nothing_of_the_demo(server):
    key = server.folder / "data/link.key"
    assert httpx.get(f"{server.url}/realms/ImageProcessor/protocol/openid-connect/certs").status_code == 404
    assert (
        httpx.get(f"{server.url}/api/v1/images", headers={"Authorization": f"Bearer {server.token()}"}).status_code
        == 200
    )
    assert httpx.get(server.url, headers={"Host": "img.example.com"}).status_code == 200
    assert not (server.folder / "data/issuer.pem").exists()
    assert stat.S_IMODE(key.stat().st_mode) == 0o600
    assert key.read_text().strip() not in server.gateway.log.read_text()
    assert "REDIS_URL has no effect" in server.gateway.log.read_text()


@pytest.mark.parametrize(("path", "forwarded"), [("/metrics", 404), ("/health/ready", 404), ("/health", 200)])
def test_probes_are_hidden_from_requests_through_a_proxy(server, path, forwarded):
    assert httpx.get(server.url + path).status_code == 200
    assert httpx.get(server.url + path, headers={"X-Forwarded-For": "127.0.0.1"}).status_code == forwarded


def test_metrics_are_hidden_behind_a_proxy_that_adds_no_header(tmp_path):
    port = free_port()
    with closing(ForkedServer(tmp_path, {"METRICS_PORT": str(port)})) as server:
        server.command = lambda: ["serve", "--url", "https://img.example.com"]
        server.start_gateway()

        assert httpx.get(f"{server.url}/metrics", headers={"Host": "img.example.com"}).status_code == 404
        assert httpx.get(f"{server.url}/metrics").status_code == 404
        assert httpx.get(f"{server.url}/metrics", headers={"Host": f"127.0.0.1:{port}"}).status_code == 404
        assert "image_processor_http_requests_total" in httpx.get(f"http://127.0.0.1:{port}/metrics").text
        assert httpx.get(f"http://127.0.0.1:{port}/").status_code == 404


def test_a_taken_metrics_port_stops_no_start(tmp_path):
    with (
        socket.create_server(("127.0.0.1", 0)) as taken,
        closing(ForkedServer(tmp_path, {"METRICS_PORT": str(taken.getsockname()[1])})) as server,
    ):
        server.command = lambda: ["serve", "--url", "https://img.example.com"]
        server.start_gateway()

        assert httpx.get(f"{server.url}/metrics").status_code == 404
        assert "Set METRICS_PORT to a free one" in server.gateway.log.read_text()


def test_only_a_public_source_serves_unsigned_urls(server):
    assert httpx.get(f"{server.url}/s/public/sample.jpg?w=100", timeout=60).status_code == 200
    assert httpx.get(f"{server.url}/s/private/sample.jpg?w=100").status_code == 403


def test_imgproxy_urls_are_served_at_the_root(server):
    path = imgproxy_path(f"/rs:fit:90/plain/file://{SAMPLES}/sample.jpg")
    assert httpx.get(server.url + path, timeout=60).headers["Content-Type"] == "image/jpeg"
    assert httpx.get(server.url + path.replace("fit:90", "fit:91")).status_code == 403
    assert httpx.get(f"{server.url}/v1/upload").status_code == 404
    assert path.split("/")[1] not in server.gateway.log.read_text()

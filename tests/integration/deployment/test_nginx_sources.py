"""Pictures by path through a real nginx, before a made-up gateway that says what it was asked."""

import json
import os
import subprocess
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from uuid import uuid4

import httpx
import pytest

from tests.support.deployment.nginx import START, nginx_before
from tests.support.deployment.nginx_requests import (
    CHROME,
    DIRECT_UPLOAD,
    problem_of,
    serving,
)
from tests.support.deployment.nginx_requests import program as program
from tests.support.polling import wait_until

pytestmark = pytest.mark.slow

HOSTS = {
    "SOURCES": json.dumps(
        {"host": {"origin": "http://host:1/", "host": "Img.test"}, "other": {"host": None}}, indent=2
    ),
    "IMGPROXY_HOST": "imgproxy.test",
    "THUMBOR_HOST": "https://thumbor.test:8443/",
    "CLOUDINARY_HOST": "cloudinary.test",
    "PICTURE_HOSTS": f"img.test, more.test,{'long.' * 45}test",
}
PLACES = [
    ("localhost", "/s/shop"),
    ("localhost", "/imgproxy"),
    ("localhost", "/thumbor"),
    ("localhost", "/cloudinary/shop"),
    ("cloudinary.test", "/shop"),
    ("img.test:8443", ""),
    ("img.test", "/i"),
]
# A CLOUDINARY_HOST in config.yaml reaches nginx as one of PICTURE_HOSTS.
CLOUDINARY_APIS = [
    ("localhost", "/cloudinary/v1_1/shop"),
    ("cloudinary.test:8443", "/v1_1/shop"),
    ("more.test", "/v1_1/shop"),
]


class Gateway(BaseHTTPRequestHandler):
    def do_GET(self):
        path = self.requestline.split()[1]
        self.server.asked.append(path)
        status = 404 if "missing" in path else 502 if "failing" in path else int(self.headers.get("X-Status", 200))
        said = {name: self.headers[name] for name in ("Host", "Accept", "Authorization", "X-Forwarded-For")}
        body = json.dumps({"response": uuid4().hex, "path": path, **said}).encode()
        self.send_response(status)
        cache_control = "no-cache" if path == "/healthcheck" else f"public, max-age={1 if 'brief' in path else 60}"
        self.send_header("Cache-Control", "no-store" if status == 502 else cache_control)
        self.send_header("Content-Type", "image/png")
        self.send_header("Vary", "Accept")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_DELETE = do_OPTIONS = do_GET  # noqa: N815 - the names of http.server

    def do_POST(self):
        """Reads a chunked body, unless it is told to refuse the request."""
        while "X-Status" not in self.headers and (size := int(self.rfile.readline(), 16)):
            self.server.received += len(self.rfile.read(size + 2)) - 2
        self.do_GET()


@pytest.fixture(scope="module")
def gateway():
    with serving(ThreadingHTTPServer(("127.0.0.1", 0), Gateway)) as server:
        server.asked = []
        server.received = 0
        yield server


@pytest.fixture(scope="module")
def nginx(gateway, program, tmp_path_factory):
    variables = {
        "NGINX_PROGRAM": program,
        "LINK_CACHE_SECONDS": "600",
        "KEYCLOAK_ADDRESS": f"127.0.0.1:{gateway.server_port}",
    }
    with nginx_before(
        gateway.server_port, tmp_path_factory.mktemp("nginx"), one_process=True, **variables, **HOSTS
    ) as running:
        yield running


def ask(port, host, path, method="GET", **headers):
    """Sends the path as it is, which httpx doesn't."""
    with closing(HTTPConnection("127.0.0.1", port, timeout=10)) as connection:
        connection.request(method, path, headers={"Host": host, **headers})
        response = connection.getresponse()
        return httpx.Response(response.status, headers=response.getheaders(), content=response.read())


@pytest.mark.parametrize(("host", "prefix"), PLACES)
def test_path_query_and_host_arrive_as_they_were_sent(nginx, host, prefix):
    for rest in (
        "/a=/rs:fit:9/plain/https://b.test//c%2Fd%2fe%0D%0A%20%25.jpg@webp?f=%41+|&&s=",
        "//a/./b(c)?",
        "/" + "a" * 8000,
    ):
        said = ask(nginx.port, host, prefix + rest, Authorization="Bearer a").json()
        assert (said["path"], said["Host"], said["Authorization"]) == (prefix + rest, host, None)


@pytest.mark.parametrize(("host", "prefix"), PLACES)
def test_each_url_and_format_has_a_copy_of_its_own(nginx, host, prefix):
    urls = [f"{prefix}/{rest}" for rest in ("a/b?w=1", "a/b?w=2", "a//b?w=1", "a%2Fb?w=1", "a" * 8000)]

    def responses(made_up):
        return [ask(nginx.port, host, url, Accept=accept + made_up).text for url in urls for accept in (CHROME, "*/*")]

    first = responses(",made/up")
    assert len(set(first)) == len(first)
    assert responses(",other/type") == first


@pytest.mark.parametrize("host", ["localhost", "thumbor.test"])
def test_healthcheck_of_thumbor_always_reaches_the_gateway(nginx, host):
    first, second = (ask(nginx.port, host, "/healthcheck").json() for _ in range(2))
    assert first["path"] == "/healthcheck"
    assert first != second


def test_each_host_has_copies_of_its_own(nginx):
    hosts = ["img.test", "imgproxy.test", "thumbor.test", "more.test"]
    for path in ("/same", "/s/same"):
        first = [ask(nginx.port, host, path).json() for host in hosts]
        assert [said["Host"] for said in first] == hosts
        assert [ask(nginx.port, host, path).json() for host in hosts] == first


def test_a_copy_lasts_as_long_as_the_gateway_says(nginx):
    first = ask(nginx.port, "img.test", "/brief").text
    wait_until(lambda: ask(nginx.port, "img.test", "/brief").text != first, "a new response", 10)


@pytest.mark.parametrize(("host", "prefix"), PLACES)
def test_a_404_is_kept_with_its_picture_and_a_502_is_passed_on_once(nginx, gateway, host, prefix):
    missing = [ask(nginx.port, host, f"{prefix}/missing") for _ in range(2)]
    gateway.asked.clear()
    failing = [ask(nginx.port, host, f"{prefix}/failing") for _ in range(3)]

    assert {(each.status_code, each.headers["Content-Type"], each.text) for each in missing} == {
        (404, "image/png", missing[0].text)
    }
    assert [(each.status_code, each.json()["path"]) for each in failing] == [(502, path) for path in gateway.asked]


@pytest.mark.parametrize("path", ["/s/a/b?w=1&expires=1", "/imgproxy/a/exp:1/b", "/imgproxy/a/expires%3A1/b"])
def test_a_url_with_an_end_is_not_kept(nginx, path):
    assert ask(nginx.port, "localhost", path).text != ask(nginx.port, "localhost", path).text


def test_a_request_too_long_for_the_cache_reaches_the_gateway(nginx):
    for length in range(8000, 8400, 20):
        assert ask(nginx.port, "img.test", "/" + "b" * 8000, Accept='"' * length).status_code == 200


def test_a_host_for_pictures_leads_to_nothing_else(nginx):
    assert ask(nginx.keycloak_port, "localhost", "/admin/").status_code == 200
    assert problem_of(ask(nginx.keycloak_port, "img.test", "/admin/")) == (404, "not-found")
    assert problem_of(ask(nginx.port, "IMG.test.", "/metrics")) == (404, "not-found")
    # The store is unavailable here, so only the gateway can respond.
    assert ask(nginx.port, "localhost", DIRECT_UPLOAD, "PUT").status_code == 503
    assert ask(nginx.port, "img.test", DIRECT_UPLOAD, "PUT").json()["Host"] == "img.test"
    assert ask(nginx.port, "localhost", "http://img.test/api/v1/images").json()["Host"] == "img.test"


@pytest.mark.parametrize(("host", "prefix"), CLOUDINARY_APIS)
def test_cloudinary_api_gets_its_credentials_and_is_never_cached(nginx, host, prefix):
    path = f"{prefix}/resources/image/upload/a%2Fb?public_ids[]=c"
    headers = {"Authorization": "Basic a", "X-Forwarded-For": "192.0.2.1"}

    responses = [
        ask(nginx.port, host, path, method, **headers).json() for method in ("GET", "GET", "DELETE", "OPTIONS")
    ]

    assert all(said.items() >= {"path": path, "Host": host, **headers}.items() for said in responses)
    assert len({said["response"] for said in responses}) == 4


@pytest.mark.parametrize(("host", "prefix"), CLOUDINARY_APIS)
def test_cloudinary_upload_is_passed_on_while_it_arrives(nginx, gateway, host, prefix):
    gateway.received = 0

    def chunks():
        yield b"first"
        wait_until(lambda: gateway.received, "the first chunk", 10)
        yield from [bytes(1 << 20)] * 51

    with closing(HTTPConnection("127.0.0.1", nginx.port, timeout=10)) as connection:
        connection.request("POST", f"{prefix}/image/upload", chunks(), {"Host": host})
        with connection.getresponse() as response:
            assert (response.status, response.getheader("Connection")) == (200, "keep-alive")
    assert gateway.received == 5 + (51 << 20)


@pytest.mark.parametrize(("host", "prefix"), CLOUDINARY_APIS)
@pytest.mark.parametrize("status", [400, 420, 500])
def test_cloudinary_api_errors_arrive_unchanged_before_the_body(nginx, host, prefix, status):
    path = f"{prefix}/image/upload"

    refused = ask(nginx.port, host, path, "POST", **{"X-Status": str(status), "Content-Length": "50000000"})

    assert (refused.status_code, refused.json()["path"], refused.headers["Connection"]) == (status, path, "close")


def test_cloudinary_api_has_the_rate_of_an_address(gateway, tmp_path):
    with nginx_before(gateway.server_port, tmp_path, PROXY_REQUESTS_PER_SECOND="1", **HOSTS) as nginx:
        for number, (host, prefix) in enumerate(CLOUDINARY_APIS):
            headers = {"X-Forwarded-For": f"192.0.2.{number}"}
            responses = (ask(nginx.port, host, f"{prefix}/ping", **headers) for _ in range(50))
            # Without this member, Cloudinary's SDK for Python takes the response for a success.
            assert "429" in next(each for each in responses if each.status_code == 429).json()["error"]["message"]


def test_nothing_is_kept_by_default_and_no_signature_is_logged(gateway, tmp_path):
    with nginx_before(gateway.server_port, tmp_path, **HOSTS) as nginx:
        for host, prefix in PLACES + CLOUDINARY_APIS:
            assert len({ask(nginx.port, host, f"{prefix}/secret/a?s=secret").text for _ in range(2)}) == 2
        assert ask(nginx.port, "img.test", "/secret/a", "TRACE").status_code == 405

    log = nginx.process.log.read_text()
    assert {json.loads(line)["path"] for line in log.splitlines()} == {
        "/s",
        "/imgproxy",
        "/thumbor",
        "/cloudinary",
        "/",
    }
    assert "secret" not in log


@pytest.mark.parametrize(("name", "value"), [("SOURCES", '{"a": {"host": "a;b"}}'), ("IMGPROXY_HOST", "*.test")])
def test_a_wrong_host_is_named(name, value, tmp_path):
    variables = {name: value, "PROXY_DIR": str(tmp_path), "NGINX_PROGRAM": "false"}
    ended = subprocess.run([START], env=os.environ | variables, capture_output=True, text=True, timeout=30)

    assert (ended.returncode, ended.stderr.split(": ")[1]) == (2, name)

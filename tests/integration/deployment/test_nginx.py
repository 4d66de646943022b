"""nginx/ in a real nginx, before a made-up gateway that says what it was asked.

tests/e2e runs it before the real one.
"""

import json
import os
import socket
import ssl
import struct
import subprocess
from contextlib import ExitStack, closing
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import BaseRequestHandler, UDPServer
from uuid import uuid4

import httpx
import pytest
import trustme

from common.config.value_parsing import SECONDS
from common.formats import Format
from gateway.links.auto_format import picture_formats
from tests.support.deployment.nginx import START, nginx_before
from tests.support.deployment.nginx_requests import CHROME, DIRECT_UPLOAD, problem_of, serving
from tests.support.deployment.nginx_requests import program as program
from tests.support.polling import wait_until
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow

STRANGER = {"X-Forwarded-For": "192.0.2.1"}
SVG_HEADERS = {"Content-Security-Policy": "default-src 'none'; sandbox", "X-Content-Type-Options": "nosniff"}
client = httpx.Client(trust_env=False, timeout=30, headers={"Connection": "close"})


class Echo(BaseHTTPRequestHandler):
    def do_GET(self):
        said = {
            "answer": uuid4().hex,
            "server": self.server.server_address[0],
            "client": self.headers.get_all("X-Forwarded-For"),
            "formats": picture_formats(self.headers["Accept"] or "", Format.JPEG, with_jxl=True),
        }
        body = json.dumps(said).encode()
        if self.headers["Range"] == "bytes=0-9":  # nginx leaves a range of a source's path to the gateway
            self.send_response(206)
            self.send_header("Content-Range", f"bytes 0-9/{len(body)}")
            body = body[:10]
        else:
            self.send_response(404 if "missing" in self.path else 200)
        self.send_header("Cache-Control", "public, max-age=2592000, immutable")
        self.send_header("Vary", "Accept")
        self.send_header("Accept-Ranges", "bytes")
        if self.path.endswith("svg"):
            for name, value in (SVG_HEADERS | {"ETag": '"svg"'}).items():
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        """Responds with the path, and without a token before the body.

        At /crash, it doesn't respond.
        """
        if self.path == "/crash":
            return
        if has_token := "Authorization" in self.headers:
            self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200 if has_token else 401)
        self.send_header("Content-Length", str(len(self.path)))
        self.end_headers()
        self.wfile.write(self.path.encode())

    def do_PUT(self):
        self.do_POST()


class Names(BaseRequestHandler):
    """Resolves every DNS query to the server's `addresses`."""

    def handle(self):
        question, connection = self.request
        records = [
            struct.pack("!HHHIH", 0xC00C, 1, 1, 600, 4) + socket.inet_aton(each) for each in self.server.addresses
        ]
        head = question[:2] + struct.pack("!5H", 0x8180, 1, len(records), 0, 0)
        connection.sendto(head + question[12:] + b"".join(records), self.client_address)


@pytest.fixture(scope="module")
def gateway():
    with serving(ThreadingHTTPServer(("127.0.0.1", 0), Echo)) as server:
        yield server.server_port


@pytest.fixture(scope="module")
def nginx(gateway, program, tmp_path_factory):
    variables = {"NGINX_PROGRAM": program, "LINK_CACHE_SECONDS": "600", "STORE_ADDRESS": f"127.0.0.1:{gateway}"}
    with nginx_before(gateway, tmp_path_factory.mktemp("nginx"), one_process=True, **variables) as running:
        yield running


def sent(port, head):
    with socket.create_connection(("127.0.0.1", port), 10) as connection, HTTPResponse(connection) as response:
        connection.sendall(f"{head}\r\nHost: localhost\r\n\r\n".encode())
        response.begin()
        return httpx.Response(response.status, headers=response.getheaders(), content=response.read())


@pytest.mark.parametrize(
    ("head", "problem"),
    [
        ("GET /%zz HTTP/1.1", (400, "bad-request")),
        ('GET /a"\\ HTTP/1.1\r\nX-Request-ID: "\r\nContent-Length: x', (400, "bad-request")),
        ("POST / HTTP/1.1\r\nTransfer-Encoding: gzip", (400, "bad-request")),
        ("TRACE / HTTP/1.1", (405, "method-not-allowed")),
        (f"GET /{'a' * 35_000} HTTP/1.1", (431, "headers-too-large")),
        (f"GET / HTTP/1.1\r\nCookie: {'a' * 35_000}", (431, "headers-too-large")),
        ("GET /image/..%2F..%2Fetc HTTP/1.1", (404, "not-found")),
        ("GET /.problem HTTP/1.1", (404, "not-found")),
    ],
    ids=lambda value: str(value)[:20],
)
def test_its_own_errors_are_problems(nginx, head, problem):
    assert problem_of(sent(nginx.port, head)) == problem


def test_the_longest_address_of_cloudinarys_api_fits_beside_the_longest_token(nginx):
    address = "/cloudinary/v1_1/demo/resources/image/upload?public_ids=".ljust(32 * 1024, "a")

    assert sent(nginx.port, f"GET {address} HTTP/1.1\r\nAuthorization: Bearer {'a' * 32_500}").status_code == 200


def test_a_token_may_take_nearly_all_of_the_headers(nginx):
    head = f"GET /api/v1/images?tag={'a' * 8000} HTTP/1.1\r\nAuthorization: Bearer {'a' * 32_500}"

    assert sent(nginx.port, head).status_code == 200


@pytest.mark.parametrize(("path", "accept"), [("a" * 20_000, "*/*"), ("a.auto", "a" * 20_000)], ids=["path", "accept"])
def test_a_link_too_long_for_the_cache_is_left_to_the_gateway(nginx, path, accept):
    assert sent(nginx.port, f"GET /i/{path} HTTP/1.1\r\nAccept: {accept}").status_code == 200


def test_an_unavailable_gateway_is_a_503_and_no_secret_is_logged(tmp_path):
    paths = ["/i/secret/id/resize:1", "/t/secret", "/t/secret/images/1", "//t/secret", "/%74/secret", "/?code=secret"]
    paths.append("/api/v1/archives/secret")
    with nginx_before(free_port(), tmp_path) as nginx:
        responses = [
            sent(nginx.port, f"GET {path} HTTP/1.1\r\nReferer: /t/secret\r\nX-Request-ID: mine") for path in paths
        ]
        sent(nginx.port, "GET /t/secret%zz HTTP/1.1")

    assert {(*problem_of(response), response.headers["Retry-After"]) for response in responses} == {
        (503, "unavailable", "2")
    }
    log = nginx.process.log.read_text()
    assert [json.loads(line)["request_id"] for line in log.splitlines()].count("mine") == len(paths)
    assert "secret" not in log


@pytest.mark.parametrize("path", ["/metrics", "/health/ready", "/%6detrics"])
def test_what_is_for_operators_is_hidden_from_strangers(nginx, path):
    assert client.get(nginx.url + path).status_code == 200
    assert problem_of(client.get(nginx.url + path, headers=STRANGER)) == (404, "not-found")


@pytest.mark.parametrize(
    ("trusted", "seen"),
    [("", "192.0.2.1"), ("None", "127.0.0.1"), ("10.0.0.0/8, ::1", "127.0.0.1"), ('["127.0.0.1"]', "192.0.2.1")],
)
def test_only_a_trusted_proxy_may_name_the_client(gateway, tmp_path, trusted, seen):
    with nginx_before(gateway, tmp_path, TRUSTED_PROXIES=trusted) as nginx:
        for path in ("/", "/i/a"):
            assert client.get(nginx.url + path, headers={"X-Forwarded-For": "10.0.0.1, 192.0.2.1"}).json()[
                "client"
            ] == [seen]


def test_a_stranger_stays_one_behind_two_proxies(nginx):
    headers = {"X-Forwarded-For": "10.9.9.9, 203.0.113.7, 10.1.1.1"}

    assert client.get(nginx.url, headers=headers).json()["client"] == ["203.0.113.7"]
    for url in (f"{nginx.url}/metrics", f"http://127.0.0.1:{nginx.keycloak_port}/admin/"):
        assert problem_of(client.get(url, headers=headers)) == (404, "not-found")


@pytest.mark.parametrize(
    "length", [{"Content-Length": "5000000"}, {"Content-Length": "9"}, {"Transfer-Encoding": "chunked"}]
)
@pytest.mark.parametrize(
    ("method", "path", "status"), [("POST", "/", 401), ("PUT", DIRECT_UPLOAD, 401), ("POST", "/crash", 503)]
)
def test_a_retry_works_after_a_response_that_came_before_the_body(nginx, length, method, path, status):
    with closing(HTTPConnection("127.0.0.1", nginx.port, timeout=10)) as connection:
        connection.request(method, path, headers=length)
        with connection.getresponse() as refused:
            assert (refused.status, refused.getheader("Connection")) == (status, "close")
            assert path.encode() in refused.read()

        connection.request("POST", "/a%2Fb?c=%20", b"picture", {"Authorization": "Bearer new"})
        with connection.getresponse() as accepted:
            assert (accepted.status, accepted.getheader("Connection"), accepted.read()) == (
                200,
                "keep-alive",
                b"/a%2Fb?c=%20",
            )


def test_one_address_meets_the_rate_and_others_go_on(gateway, tmp_path):
    with nginx_before(gateway, tmp_path, PROXY_REQUESTS_PER_SECOND="1") as nginx:
        refused = next(response for _ in range(50) if (response := client.get(nginx.url, headers=STRANGER)).is_error)

        assert (*problem_of(refused), refused.headers["Retry-After"]) == (429, "rate-limited", "1")
        assert client.get(nginx.url).status_code == 200


def test_a_busy_backend_meets_no_limit_until_its_connections_are_used_up(tmp_path):
    with ExitStack() as opened:
        silent = opened.enter_context(socket.create_server(("127.0.0.1", 0)))
        silent.settimeout(10)
        nginx = opened.enter_context(nginx_before(silent.getsockname()[1], tmp_path, PROXY_CONNECTIONS="300"))
        for _ in range(300):
            opened.enter_context(socket.create_connection(("127.0.0.1", nginx.port))).sendall(b"GET / HTTP/1.0\r\n\r\n")
            opened.enter_context(silent.accept()[0])

        assert problem_of(client.get(nginx.url)) == (429, "rate-limited")


def test_links_are_not_cached_by_default(gateway, tmp_path):
    with nginx_before(gateway, tmp_path) as nginx:
        assert client.get(f"{nginx.url}/i/a").text != client.get(f"{nginx.url}/i/a").text


def test_a_cached_link_ends_after_the_seconds_that_are_set(gateway, tmp_path):
    with nginx_before(gateway, tmp_path, LINK_CACHE_SECONDS="1") as nginx:
        first = client.get(f"{nginx.url}/i/a").text
        wait_until(lambda: client.get(f"{nginx.url}/i/a").text != first, "a new answer", 10)


def test_the_time_of_the_cache_is_spelt_like_other_times(tmp_path):
    times = {"300": 300, "5m": 300, "1h30m": 5400, " 1.5 Hours ": 5400, "500ms": 1, "0s": 0, "Off": 0}
    terms = {f"{count} {unit}": count * each for count, (unit, each) in enumerate(SECONDS.items(), 2) if each >= 1}
    for spelt, seconds in (times | {" ".join(terms): sum(terms.values())}).items():
        variables = {"LINK_CACHE_SECONDS": spelt, "PROXY_DIR": str(tmp_path), "NGINX_PROGRAM": "true"}
        subprocess.run([START], env=os.environ | variables, check=True, timeout=30)
        written = (tmp_path / "gateway.conf").read_text()

        assert f"proxy_cache_valid 200 {seconds}s;" in written, spelt
        assert ("default links;" in written) == bool(seconds), spelt


def test_queries_and_made_up_accept_headers_share_one_copy(nginx):
    link = f"{nginx.url}/i/shared/format:auto"
    responses = [client.get(f"{link}?{number}", headers={"Accept": f"{CHROME},made/up{number}"}) for number in range(3)]

    assert {(response.text, response.headers["Vary"]) for response in responses} == {(responses[0].text, "Accept")}
    assert client.get(link, headers={"Accept": CHROME, "Range": "bytes=12-19"}).content == responses[0].content[12:20]
    assert problem_of(client.get(link, headers={"Accept": CHROME, "Range": "bytes=9999-"})) == (
        416,
        "range-not-satisfiable",
    )


@pytest.mark.parametrize("path", ["/i/logo/format:svg", "/s/shop/logo.svg"])
def test_a_cached_svg_keeps_its_security_headers(nginx, path):
    url = nginx.url + path
    responses = [
        client.get(url, headers=headers) for headers in ({}, {"Range": "bytes=0-9"}, {"If-None-Match": '"svg"'})
    ]
    responses.append(client.head(url))

    assert [each.status_code for each in responses] == [200, 206, 304, 200]
    assert [{name: each.headers[name] for name in SVG_HEADERS} for each in responses] == [SVG_HEADERS] * 4


@pytest.mark.parametrize("step", ["format:auto", "Format%3A%41uto"])
def test_the_cache_gives_each_client_the_format_that_the_gateway_would(nginx, step):
    usual = [
        CHROME,
        "image/webp,*/*",
        "*/*",
        "IMAGE/WEBP, */*",
        "image/webp",
        "image/avif-sequence,*/*",
        "image/jxl,*/*",
    ]
    weighed = ["image/avif;q=0,*/*", "image/avif;q=0.5,image/webp,*/*", "image/jpeg;q=0,image/webp,*/*"]
    for accept in (usual + weighed) * 2:
        response = client.get(f"{nginx.url}/i/a/{step}", headers={"Accept": accept})
        assert response.json()["formats"] == picture_formats(accept, Format.JPEG, with_jxl=True), accept


@pytest.mark.parametrize(
    "path", ["/i/a/expires:1", "/i/a/expires:1:private", "/i/a/%45xpires%3A1", "/i/missing", "/api/v1/images"]
)
def test_links_with_an_end_errors_and_the_api_are_never_cached(nginx, path):
    assert client.get(nginx.url + path).text != client.get(nginx.url + path).text


def test_a_certificate_turns_tls_on_with_only_the_usual_key_exchanges(gateway, program, tmp_path):
    authority = trustme.CA()
    trust = ssl.create_default_context()
    authority.configure_trust(trust)
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(tmp_path / "a & b.pem")
    variables = {"TLS_CERT_FILE": str(tmp_path / "a & b.pem"), "KEYCLOAK_ADDRESS": f"127.0.0.1:{gateway}"}

    with nginx_before(gateway, tmp_path, NGINX_PROGRAM=program, **variables) as nginx:
        for port in (nginx.port, nginx.keycloak_port):
            assert httpx.get(f"https://127.0.0.1:{port}", verify=trust).status_code == 200
            assert problem_of(client.get(f"http://127.0.0.1:{port}")) == (400, "bad-request")
        # ffdhe8192 is the most costly by far, but Python can't ask for it everywhere.
        trust.minimum_version = ssl.TLSVersion.TLSv1_3
        trust.set_ecdh_curve("secp521r1")
        with pytest.raises(httpx.ConnectError, match="HANDSHAKE_FAILURE"):
            httpx.get(f"https://127.0.0.1:{nginx.port}", verify=trust)


def test_it_runs_without_keycloak(gateway, program, tmp_path):
    with nginx_before(gateway, tmp_path, NGINX_PROGRAM=program, KEYCLOAK_LISTEN="off") as nginx:
        assert client.get(nginx.url).status_code == 200


def test_it_finds_a_new_gateway_and_passes_over_one_that_has_gone(gateway, program, tmp_path):
    with serving(UDPServer(("127.0.0.1", 0), Names)) as names:
        names.addresses = ["127.0.0.1"]
        variables = {"GATEWAY_ADDRESS": f"gateway:{gateway}", "PROXY_RESOLVER": f"127.0.0.1:{names.server_address[1]}"}
        with nginx_before(gateway, tmp_path, NGINX_PROGRAM=program, **variables) as nginx:
            wait_until(lambda: client.get(nginx.url).is_success, "the first gateway")
            with serving(ThreadingHTTPServer(("127.0.0.2", gateway), Echo)):
                names.addresses = ["127.0.0.1", "127.0.0.2"]
                wait_until(lambda: client.get(nginx.url).json()["server"] == "127.0.0.2", "the second gateway")

            assert {client.get(nginx.url).status_code for _ in range(10)} == {200}


@pytest.mark.parametrize("name", ["LINK_CACHE_SECONDS", "PROXY_CONNECTIONS", "TRUSTED_PROXIES", "TLS_KEY_FILE"])
def test_a_wrong_variable_is_named(name, tmp_path):
    variables = {name: "many", "PROXY_DIR": str(tmp_path), "NGINX_PROGRAM": "false"}
    ended = subprocess.run([START], env=os.environ | variables, capture_output=True, text=True, timeout=30)

    assert (ended.returncode, ended.stderr.split(": ")[1]) == (2, name)

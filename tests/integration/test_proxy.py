"""The nginx configurations of the documents, in a real nginx and before the real Keycloak."""

import os
import re
import select
import shutil
import socket
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest
import trustme

from common.formats import Format
from gateway.negotiation import picture_formats
from tests.support.logins import code_after, login_page
from tests.support.polling import wait_until
from tests.support.sockets import free_port

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
NGINX = ROOT / "scripts/nginx"
REALM = "/realms/ImageProcessor"
DISCOVERY = f"{REALM}/.well-known/openid-configuration"

needs_a_second_address = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has 127.0.0.2 by default")


def _blocks_of(document: str) -> list[str]:
    return re.findall(r"```nginx\n(.*?)```", (ROOT / "docs" / document).read_text(encoding="utf-8"), re.DOTALL)


def _configuration(folder: Path, port: int, keycloak_url: str, more: str = "") -> str:
    main, *blocks = _blocks_of("deployment.md")
    temporary = "".join(f"{kind}_temp_path {folder}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    log = f"log_format cache $upstream_cache_status; access_log {folder}/cache.log cache;"
    text = main.replace("include /etc/nginx/conf.d/*.conf;", "".join((log, temporary, *blocks, more)))
    for written, here in {
        "user www-data;": "user root;" if os.getuid() == 0 else "",
        "/run/nginx.pid": f"{folder}/pid",
        # In nginx's working directory: the path of a socket may have only about 100 characters.
        "/run/nginx-https.sock": "https.sock",
        # Without an installed nginx, scripts/nginx loads the module.
        r"include /etc/nginx/modules-enabled/\S+": r"\g<0>" if shutil.which("nginx") else "",
        "listen 443": f"listen 127.0.0.1:{port}",
        r"/etc/ssl/\S+;": f"{folder}/server.pem;",
        "/var/cache/nginx": str(folder),
        r"http://127\.0\.0\.1:8080": keycloak_url.replace("localhost", "127.0.0.1"),
        r"minio\.internal": "127.0.0.1",
    }.items():
        text = re.sub(written, here, text)
    return f"daemon off; error_log stderr; {text}"


@contextmanager
def _nginx(folder: Path, configuration: str) -> Iterator[ssl.SSLContext]:
    """Runs nginx, and yields what trusts its certificate."""
    found = subprocess.run([NGINX, "-v"], capture_output=True, text=True, check=False)
    if found.returncode:
        (pytest.fail if os.environ.get("CI") else pytest.skip)(found.stderr)
    authority, trust = trustme.CA(), ssl.create_default_context()
    authority.configure_trust(trust)
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(folder / "server.pem")
    (folder / "nginx.conf").write_text(configuration, encoding="utf-8")
    with subprocess.Popen([NGINX, "-c", folder / "nginx.conf"], cwd=folder) as nginx:
        try:
            wait_until((folder / "pid").exists, "nginx to listen")
            yield trust
        finally:
            nginx.terminate()


@pytest.fixture
def proxy(tmp_path: Path, keycloak_url: str) -> Iterator[httpx.Client]:
    """A client of Keycloak's proxy."""
    port = free_port()
    with (
        _nginx(tmp_path, _configuration(tmp_path, port, keycloak_url)) as trust,
        httpx.Client(base_url=f"https://127.0.0.1:{port}", verify=trust, headers={"Host": "keycloak.example.com"}) as client,
    ):
        yield client


def _files_of(page: httpx.Response) -> list[str]:
    return [urlsplit(url).path for url in re.findall(r'(?:href|src)="([^"]*/resources/[^"]*)"', page.text)]


def test_a_login_gets_through_with_all_files_of_its_page(proxy: httpx.Client) -> None:
    page = login_page(proxy)

    assert {proxy.get(path).status_code for path in _files_of(page)} == {200}
    assert code_after(proxy, page, "user", "password")


def test_the_files_of_the_login_page_come_from_the_cache(proxy: httpx.Client, tmp_path: Path) -> None:
    path = _files_of(login_page(proxy))[0]

    for number in range(3):
        proxy.get(f"{path}?{number}", headers={"Cache-Control": "no-cache", "Accept-Encoding": f"made-up-{number}"})

    wait_until(lambda: (tmp_path / "cache.log").read_text(encoding="ascii").split()[-3:] == ["MISS", "HIT", "HIT"], "two hits")


def test_what_a_login_does_not_need_never_reaches_keycloak(proxy: httpx.Client) -> None:
    files = _files_of(login_page(proxy))[0].split("/")[2]
    paths = [
        f"{REALM}/protocol/saml",
        f"{REALM}/protocol/openid-connect/..;/saml",
        f"{REALM}/protocol/openid-connect/%2e%2e/saml",
        f"{REALM}/localization/made-up",
        f"{REALM}/account/",
        "/realms/master/protocol/openid-connect/token",
        "/admin/",
        "/resources/ImageProcessor/login/made-up",
        f"/resources/{files}/login/made-up/css/styles.css",
    ]

    answers = {path: proxy.get(path) for path in paths}

    assert [path for path, answer in answers.items() if answer.status_code not in (400, 404) or "nginx" not in answer.text] == []


def test_a_flood_of_logins_is_refused(proxy: httpx.Client) -> None:
    assert any(proxy.get(DISCOVERY).status_code == 429 for _ in range(100))


@needs_a_second_address
def test_a_flood_from_one_address_does_not_use_up_the_limit_of_another(proxy: httpx.Client) -> None:
    transport = httpx.HTTPTransport(verify=False, local_address="127.0.0.2")
    with httpx.Client(base_url=proxy.base_url, headers=proxy.headers, transport=transport) as stranger:
        assert any(stranger.get(DISCOVERY).status_code == 429 for _ in range(100))

    assert [proxy.get(DISCOVERY).status_code for _ in range(5)] == [200] * 5


@needs_a_second_address
def test_connections_that_never_send_a_request_are_limited_too(proxy: httpx.Client) -> None:
    with ExitStack() as stack:
        stalled = select.poll()
        for _ in range(600):
            connection = socket.create_connection(("127.0.0.1", proxy.base_url.port), source_address=("127.0.0.2", 0))
            stack.enter_context(connection).send(b"\x16")  # the first byte of a TLS handshake
            stalled.register(connection, select.POLLIN)

        assert proxy.get(DISCOVERY).status_code == 200
        wait_until(lambda: len(stalled.poll(0)) == 200, "all but 400 connections to be closed")


def test_made_up_accept_headers_do_not_get_past_the_cache_of_links(tmp_path: Path, keycloak_url: str) -> None:
    asked = []

    class AutoFormat(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            asked.append(self.headers["Accept"])
            self.send_response(200)
            self.send_header("Cache-Control", "public, max-age=60")
            self.send_header("Vary", "Accept")
            self.send_header("Content-Type", picture_formats(self.headers["Accept"], Format.JPEG)[0])
            self.end_headers()

    port, accepts = free_port(), ("image/avif,image/webp,image/*;q=0.8", "image/webp,*/*", "*/*")
    with HTTPServer(("127.0.0.1", 0), AutoFormat) as gateway, ExitStack() as stack:
        threading.Thread(target=gateway.serve_forever).start()
        stack.callback(gateway.shutdown)
        [cache] = _blocks_of("links.md")
        cache = cache.replace("listen 80", f"listen 127.0.0.1:{port}").replace(":3000", f":{gateway.server_port}")
        stack.enter_context(_nginx(tmp_path, _configuration(tmp_path, free_port(), keycloak_url, cache)))
        client = stack.enter_context(httpx.Client(base_url=f"http://127.0.0.1:{port}"))

        answers = [client.get("/i/a", headers={"Accept": f"{each},made/up{number}"}) for number in range(5) for each in accepts]

    assert [answer.headers["Content-Type"] for answer in answers] == [Format.AVIF, Format.WEBP, Format.JPEG] * 5
    assert {answer.headers["Vary"] for answer in answers} == {"Accept"}
    assert len(asked) == 3

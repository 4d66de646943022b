"""The nginx configurations of the documents, in a real nginx and before the real Keycloak, and the firewall's rules."""

import json
import os
import re
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import urljoin, urlsplit

import httpx
import pytest
import trustme

from common.formats import Format
from gateway.http.negotiation import picture_formats
from tests.support.logins import code_after, login_page
from tests.support.polling import wait_until
from tests.support.sockets import free_port

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
NGINX, NFT = ROOT / "scripts/nginx", ROOT / "scripts/nft"
IN_A_NAMESPACE = ("unshare", "--map-root-user", "--net")
REALM = "/realms/ImageProcessor"


def _blocks_of(document: str, language: str = "nginx") -> str:
    return "".join(re.findall(rf"```{language}\n(.*?)```", (ROOT / "docs" / document).read_text(encoding="utf-8"), re.DOTALL))


def _configuration(folder: Path, port: int, keycloak_url: str, more: str = "") -> str:
    blocks = _blocks_of("operations/deployment.md") + more
    for written, here in {
        "listen 443": f"listen 127.0.0.1:{port}",
        r"/etc/ssl/\S+;": f"{folder}/server.pem;",
        "/var/cache/nginx": str(folder),
        r"http://127\.0\.0\.1:8080": keycloak_url.replace("localhost", "127.0.0.1"),
        r"minio\.internal": "127.0.0.1",
    }.items():
        blocks = re.sub(written, here, blocks)
    temporary = "".join(f"{kind}_temp_path {folder}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    log = f"log_format cache $upstream_cache_status; access_log {folder}/cache.log cache;"
    protocols = "ssl_protocols TLSv1.2 TLSv1.3;"  # as Debian's nginx.conf has them
    user = "user root;" if os.getuid() == 0 else ""
    return f"{user} daemon off; pid {folder}/pid; error_log stderr; events {{}} http {{ {protocols} {log} {temporary} {blocks} }}"


def _require(*command: str | Path) -> None:
    found = subprocess.run(command, capture_output=True, text=True, check=False)
    if found.returncode:
        (pytest.fail if os.environ.get("CI") else pytest.skip)(found.stderr)


@contextmanager
def _nginx(folder: Path, configuration: str) -> Iterator[ssl.SSLContext]:
    """Runs nginx, and yields what trusts its certificate."""
    _require(NGINX, "-v")
    authority, trust = trustme.CA(), ssl.create_default_context()
    authority.configure_trust(trust)
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(folder / "server.pem")
    (folder / "nginx.conf").write_text(configuration, encoding="utf-8")
    with subprocess.Popen([NGINX, "-c", folder / "nginx.conf"]) as nginx:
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
    styles = {path: proxy.get(path).text for path in _files_of(page) if path.endswith(".css")}
    used = {urljoin(path, url) for path, text in styles.items() for url in re.findall(r"url\(['\"]?([\w./-]+)['\")]", text)}
    assert {path: proxy.head(path).status_code for path in used} == dict.fromkeys(used, 200) != {}
    assert code_after(proxy, page, "user", "password")


def test_the_files_of_the_login_page_come_from_the_cache(proxy: httpx.Client, tmp_path: Path) -> None:
    path = _files_of(login_page(proxy))[0]

    for number in range(3):
        proxy.get(f"{path}?{number}", headers={"Cache-Control": "no-cache", "Accept-Encoding": f"made-up-{number}"})

    wait_until(lambda: (tmp_path / "cache.log").read_text(encoding="ascii").split()[-3:] == ["MISS", "HIT", "HIT"], "two hits")


def test_requests_for_files_reach_keycloak_without_their_headers(proxy: httpx.Client) -> None:
    """A long header costs it up to 30 ms, and files have a high limit of requests."""
    path = _files_of(login_page(proxy))[0]

    assert proxy.get(path, headers={"Content-Type": "refused by Keycloak"}).status_code == 200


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
    assert any(proxy.get(f"{REALM}/.well-known/openid-configuration").status_code == 429 for _ in range(100))


def test_a_connection_ends_after_a_hundred_requests(proxy: httpx.Client) -> None:
    """No other limit counts those that nginx answers by itself."""
    assert "close" in {proxy.get("/").headers["Connection"] for _ in range(100)}


@pytest.mark.parametrize(("group", "is_offered"), [("prime256v1", True), ("secp521r1", False)])
def test_only_the_usual_key_exchanges_are_offered(proxy: httpx.Client, group: str, *, is_offered: bool) -> None:
    """Without a list, nginx offers all. ffdhe8192 is the worst by far, but Python can't ask for it everywhere."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.minimum_version = False, ssl.CERT_NONE, ssl.TLSVersion.TLSv1_3
    context.set_ecdh_curve(group)

    with nullcontext() if is_offered else pytest.raises(httpx.ConnectError, match="HANDSHAKE_FAILURE"):
        httpx.get(proxy.base_url, verify=context)


def _flood_of_the_firewall(folder: Path, flood: str) -> dict[str, float]:
    _require(NFT, "--version")
    _require(*IN_A_NAMESPACE, "true")
    (folder / "rules").write_text(_blocks_of("operations/deployment.md", "nftables"), encoding="utf-8")
    # Twice, as after a change.
    script = f'"{NFT}" -f "$1" && "{NFT}" -f "$1" && "{sys.executable}" -m tests.support.connection_flood {flood}'
    return dict(json.loads(subprocess.check_output([*IN_A_NAMESPACE, "sh", "-c", script, "-", folder / "rules"], cwd=ROOT)))


def test_the_firewall_limits_the_open_connections_of_each_address(tmp_path: Path) -> None:
    seen = _flood_of_the_firewall(tmp_path, "held")

    assert (seen["connected"], seen["another_address"]) == (300, True)


@pytest.mark.parametrize("flood", ["closed", "reset"])
def test_the_firewall_limits_the_new_connections_of_each_address(tmp_path: Path, flood: str) -> None:
    seen = _flood_of_the_firewall(tmp_path, flood)

    assert 200 <= seen["connected"] <= 201 + 50 * seen["seconds"]
    assert seen["another_address"]


@dataclass(frozen=True)
class Front:
    """The two ways to a gateway, and the headers of all requests that have reached it."""

    proxy: httpx.Client
    cache: httpx.Client
    asked: list[Message]


@pytest.fixture
def front(tmp_path: Path, keycloak_url: str) -> Iterator[Front]:
    asked = []

    class AutoFormat(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            asked.append(self.headers)
            self.send_response(200)
            self.send_header("Cache-Control", "public, max-age=60")
            self.send_header("Vary", "Accept")
            self.send_header("Content-Type", picture_formats(self.headers["Accept"], Format.JPEG)[0])
            self.end_headers()

    port, cache_port = free_port(), free_port()
    with HTTPServer(("127.0.0.1", 0), AutoFormat) as gateway, ExitStack() as stack:
        threading.Thread(target=gateway.serve_forever).start()
        stack.callback(gateway.shutdown)
        of_links = _blocks_of("guides/links.md").replace("listen 80", f"listen 127.0.0.1:{cache_port}")
        configuration = _configuration(tmp_path, port, keycloak_url, of_links)
        trust = stack.enter_context(_nginx(tmp_path, re.sub(r":3000\b", f":{gateway.server_port}", configuration)))
        proxy = stack.enter_context(httpx.Client(base_url=f"https://127.0.0.1:{port}", verify=trust))
        yield Front(proxy, stack.enter_context(httpx.Client(base_url=f"http://127.0.0.1:{cache_port}")), asked)


def test_made_up_accept_headers_do_not_get_past_the_cache_of_links(front: Front) -> None:
    accepts = ("image/avif,image/webp,image/*;q=0.8", "image/webp,*/*", "*/*")

    answers = [front.cache.get("/i/a", headers={"Accept": f"{each},made/up{number}"}) for number in range(5) for each in accepts]

    assert [answer.headers["Content-Type"] for answer in answers] == [Format.AVIF, Format.WEBP, Format.JPEG] * 5
    assert {answer.headers["Vary"] for answer in answers} == {"Accept"}
    assert len(front.asked) == 3


def test_the_gateway_is_told_a_visitors_real_address(front: Front) -> None:
    for client in (front.proxy, front.cache):
        client.get("/i/a", headers={"X-Forwarded-For": "192.0.2.1"}).raise_for_status()

    assert [headers.get_all("X-Forwarded-For") for headers in front.asked] == [["127.0.0.1"]] * 2

"""nginx/ before the real Keycloak, and the documented configurations for the firewall and the object store."""

import json
import re
import socket
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urljoin, urlsplit

import httpx
import pytest
import trustme

from tests.support.access.logins import code_after, login_page
from tests.support.deployment.nginx import NGINX, nginx_before, require_program
from tests.support.polling import wait_until
from tests.support.servers.programs import run_privileged
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]
NFT = ROOT / "scripts/nft"
IN_A_NAMESPACE = ("unshare", "--map-root-user", "--net")
REALM = "/realms/ImageProcessor"


def _blocks_of(document: str, language: str = "nginx") -> str:
    return "".join(
        re.findall(rf"```{language}\n(.*?)```", (ROOT / "docs" / document).read_text(encoding="utf-8"), re.DOTALL)
    )


@pytest.fixture
def proxy(tmp_path: Path, keycloak_url: str) -> Iterator[httpx.Client]:
    """A stranger's client of Keycloak's proxy."""
    address = urlsplit(keycloak_url).netloc.replace("localhost", "127.0.0.1")
    with (
        nginx_before(free_port(), tmp_path, KEYCLOAK_ADDRESS=address) as nginx,
        httpx.Client(
            base_url=f"http://127.0.0.1:{nginx.keycloak_port}", headers={"X-Forwarded-For": "192.0.2.1"}, timeout=30
        ) as client,
    ):
        yield client


def _files_of(page: httpx.Response) -> list[str]:
    return [urlsplit(url).path for url in re.findall(r'(?:href|src)="([^"]*/resources/[^"]*)"', page.text)]


def test_a_login_gets_through_with_all_files_of_its_page(proxy: httpx.Client) -> None:
    page = login_page(proxy)

    assert {proxy.get(path).status_code for path in _files_of(page)} == {200}
    styles = {path: proxy.get(path).text for path in _files_of(page) if path.endswith(".css")}
    used = {
        urljoin(path, url) for path, text in styles.items() for url in re.findall(r"url\(['\"]?([\w./-]+)['\")]", text)
    }
    assert {path: proxy.head(path).status_code for path in used} == dict.fromkeys(used, 200) != {}
    assert code_after(proxy, page, "user", "password")


def test_the_files_of_the_login_page_come_from_the_cache(proxy: httpx.Client, tmp_path: Path) -> None:
    path = _files_of(login_page(proxy))[0]

    for number in range(3):
        proxy.get(f"{path}?{number}", headers={"Cache-Control": "no-cache", "Accept-Encoding": f"made-up-{number}"})

    [log] = tmp_path.glob("*.log")
    wait_until(lambda: re.findall(r'"cache":"(\w+)"', log.read_text()) == ["MISS", "HIT", "HIT"], "two hits")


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
        "/.all",
        "/resources/ImageProcessor/login/made-up",
        f"/resources/{files}/login/made-up/css/styles.css",
    ]

    responses = {path: proxy.get(path) for path in paths}

    assert [
        path
        for path, response in responses.items()
        if response.status_code != 404 or "problem:not-found" not in response.text
    ] == []


def test_operators_reach_the_console(proxy: httpx.Client) -> None:
    assert proxy.get("/admin/master/console/", headers={"X-Forwarded-For": "10.0.0.1"}).status_code == 200


def test_the_logins_of_an_office_wait_their_turn_and_a_flood_is_refused(proxy: httpx.Client) -> None:
    path = f"{REALM}/.well-known/openid-configuration"
    with ThreadPoolExecutor(20) as office:
        assert {response.status_code for response in office.map(proxy.get, [path] * 20)} == {200}

    with ExitStack() as opened:
        flood = [opened.enter_context(socket.create_connection(("127.0.0.1", proxy.base_url.port))) for _ in range(250)]
        for connection in flood:
            connection.sendall(f"GET {path} HTTP/1.0\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n".encode())
        assert any(connection.recv(12).endswith(b"429") for connection in reversed(flood))


def test_a_connection_ends_after_a_hundred_requests(proxy: httpx.Client) -> None:
    """No other limit counts the requests that nginx serves by itself."""
    assert "close" in {proxy.get("/").headers["Connection"] for _ in range(100)}


def _flood_of_the_firewall(folder: Path, flood: str) -> dict[str, float]:
    run_privileged(*IN_A_NAMESPACE, "true")
    require_program(NFT, "--version")
    (folder / "rules").write_text(_blocks_of("operations/proxy.md", "nftables"), encoding="utf-8")
    # Twice, as after a change.
    script = (
        f'"{NFT}" -f "$1" && "{NFT}" -f "$1" && "{sys.executable}" -m tests.support.deployment.connection_flood {flood}'
    )
    return dict(
        json.loads(subprocess.check_output([*IN_A_NAMESPACE, "sh", "-c", script, "-", folder / "rules"], cwd=ROOT))
    )


def test_the_firewall_limits_the_open_connections_of_each_address(tmp_path: Path) -> None:
    seen = _flood_of_the_firewall(tmp_path, "held")

    assert (seen["connected"], seen["another_address"]) == (300, True)


@pytest.mark.parametrize("flood", ["closed", "reset"])
def test_the_firewall_limits_the_new_connections_of_each_address(tmp_path: Path, flood: str) -> None:
    seen = _flood_of_the_firewall(tmp_path, flood)

    assert 200 <= seen["connected"] <= 201 + 50 * seen["seconds"]
    assert seen["another_address"]


def test_nginx_accepts_the_documented_proxy_for_download_urls(tmp_path: Path) -> None:
    require_program(NGINX, "-v")
    trustme.CA().issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(tmp_path / "server.pem")
    block = re.sub(r"/etc/ssl/\S+;", "server.pem;", _blocks_of("operations/deployment.md"))
    block = block.replace("minio.internal", "127.0.0.1").replace("listen 443", f"listen 127.0.0.1:{free_port()}")
    temporary = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (tmp_path / "nginx.conf").write_text(f"pid pid; events {{}} http {{ access_log off; {temporary} {block} }}")

    assert subprocess.run([NGINX, "-t", "-p", tmp_path, "-c", "nginx.conf"], check=False).returncode == 0

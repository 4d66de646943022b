"""Who reaches Keycloak's console through nginx/. The client has a private address, as Docker can give anybody."""

import os
import socket
import subprocess

import httpx
import pytest

from tests.support.deployment.nginx import START, nginx_before
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow

CONSOLE = ("/admin/master/console/", "/realms/master/protocol/openid-connect/token")
LOGIN = "/realms/ImageProcessor/protocol/openid-connect/auth"
EVERYWHERE = "0.0.0.0"  # noqa: S104 - nginx is only told so, and listens on loopback
PUBLISHED = [
    {"KEYCLOAK_BIND": EVERYWHERE},
    {"KEYCLOAK_BIND": "[::]"},
    {"KEYCLOAK_BIND": "192.168.1.5"},
    {"KEYCLOAK_BIND": "127.0.0.1", "KEYCLOAK_PUBLIC_URL": "https://id.example.com"},
    {"KEYCLOAK_BIND": "127.0.0.1", "KEYCLOAK_PUBLIC_URL": "https://localhost.example.com"},
]


def passed_on(port, paths=CONSOLE, **headers):
    """Returns the paths that nginx passes on. No Keycloak runs, so they get a 503."""
    statuses = {path: httpx.get(f"http://127.0.0.1:{port}{path}", headers=headers).status_code for path in paths}
    assert set(statuses.values()) <= {404, 503}
    return tuple(path for path, status in statuses.items() if status == 503)


@pytest.mark.parametrize("variables", PUBLISHED, ids=str)
def test_a_port_that_leaves_the_machine_has_no_console(tmp_path, variables):
    with nginx_before(free_port(), tmp_path, **variables) as nginx:
        assert passed_on(nginx.keycloak_port, (*CONSOLE, LOGIN)) == (LOGIN,)
        assert passed_on(nginx.keycloak_port, Host=f"localhost:{nginx.console_port}") == ()
        assert passed_on(nginx.console_port) == CONSOLE


@pytest.mark.parametrize("url", ["http://localhost:8080", "https://id.localhost", "http://127.0.0.1:8080/"])
def test_a_local_stack_has_the_console_on_both_ports(tmp_path, url):
    with nginx_before(free_port(), tmp_path, KEYCLOAK_BIND="127.0.0.1", KEYCLOAK_PUBLIC_URL=url) as nginx:
        assert passed_on(nginx.keycloak_port) == passed_on(nginx.console_port) == CONSOLE


def test_named_networks_keep_the_console(tmp_path):
    with nginx_before(free_port(), tmp_path, KEYCLOAK_BIND=EVERYWHERE, ADMIN_NETWORKS="203.0.113.0/24") as nginx:
        assert passed_on(nginx.keycloak_port, **{"X-Forwarded-For": "203.0.113.7"}) == CONSOLE
        assert passed_on(nginx.keycloak_port) == ()


@pytest.mark.parametrize(
    ("own", "saved", "expected"), [("", "127.0.0.1", CONSOLE), ("", EVERYWHERE, ()), (EVERYWHERE, "127.0.0.1", ())]
)
def test_saved_variables_do_not_hide_where_a_container_is_published(tmp_path, own, saved, expected):
    folder = str(tmp_path / "proxy")
    environment = {"PATH": os.environ["PATH"], "PROXY_DIR": folder, "KEYCLOAK_BIND": saved}
    subprocess.run([START, "--save-for", socket.gethostname()], env=environment, check=True)

    with nginx_before(free_port(), tmp_path, PROXY_DIR=folder, KEYCLOAK_BIND=own) as nginx:
        assert passed_on(nginx.keycloak_port) == expected

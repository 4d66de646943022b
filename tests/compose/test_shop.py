"""examples/shop on the production stack, set up as its README says."""

import sys

import httpx
import pytest

from tests.browser.conftest import started_browser
from tests.browser.shop_example import SHOP, add_a_photo, running_shop
from tests.support.deployment.docker_engine import docker
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.timeout(900)


def create_backend(stack, name, secret):
    token = stack.token("master", "admin-cli", "admin", stack.secret("keycloak_admin_password"))
    audience = {"included.client.audience": "api-gateway-client", "access.token.claim": "true"}
    mapper = {
        "name": "audience",
        "protocol": "openid-connect",
        "protocolMapper": "oidc-audience-mapper",
        "config": audience,
    }
    client = {"clientId": name, "secret": secret, "serviceAccountsEnabled": True, "protocolMappers": [mapper]}
    clients = f"{stack.keycloak}/admin/realms/ImageProcessor/clients"
    httpx.post(clients, json=client, headers={"Authorization": f"Bearer {token}"}, timeout=60).raise_for_status()


def test_a_visitor_adds_a_photo(stack, tmp_path, monkeypatch):
    host = "host.docker.internal"
    listening = "localhost"
    port = free_port()
    if sys.platform == "linux":
        host = docker(
            "network", "inspect", f"{stack.project}_public", "-f", "{{(index .IPAM.Config 0).Gateway}}"
        ).strip()
        listening += f",{host}"
    monkeypatch.setitem(stack.environment, "WEBHOOK_HOSTS", host)
    stack.up()
    create_backend(stack, "shop", "the shop's secret")
    settings = {
        "SERVICE_URL": str(stack.http.base_url),
        "CLIENT_ID": "shop",
        "CLIENT_SECRET": "the shop's secret",
        "LINK_KEYS": stack.secret("link_keys"),
        "SHOP_HOSTS": listening,
        "WEBHOOK_URL": f"http://{host}:{port}/webhook",
    }

    with running_shop(tmp_path, ["node", SHOP / "shop.mjs"], port, **settings) as shop, started_browser() as browser:
        add_a_photo(browser.new_page(), shop)

"""The real Keycloak's console, on the port that nginx/ has for it."""

from urllib.parse import urlsplit

import httpx
from playwright.sync_api import expect

from tests.support.deployment.nginx import nginx_before
from tests.support.servers.sockets import free_port


def test_an_admin_logs_in_and_out_without_keycloaks_public_address(browser, keycloak_url, tmp_path):
    issuer = httpx.get(f"{keycloak_url}/realms/master/.well-known/openid-configuration").json()["issuer"]
    variables = {
        "KEYCLOAK_ADDRESS": urlsplit(keycloak_url).netloc.replace("localhost", "127.0.0.1"),
        "KEYCLOAK_PUBLIC_URL": issuer.removesuffix("/realms/master"),
    }
    with nginx_before(free_port(), tmp_path, **variables) as nginx, browser.new_context() as context:
        hosts = set()
        context.on("request", lambda request: hosts.add(urlsplit(request.url).netloc))
        page = context.new_page()

        page.goto(f"http://localhost:{nginx.console_port}/admin")
        page.locator("#username").fill("admin")
        page.locator("#password").fill("admin")
        page.locator("#kc-login").click()
        page.get_by_role("link", name="Users", exact=True).click()
        expect(page.get_by_role("link", name="admin").first).to_be_visible()
        page.get_by_test_id("options-toggle").click()
        page.get_by_role("menuitem", name="Sign out").click()
        expect(page.locator("#kc-login")).to_be_visible()

    assert hosts - {""} == {f"localhost:{nginx.console_port}"}

"""The page's login at the real Keycloak, with an address that an operator has added as docs/guides/page.md says."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import httpx
import pytest
from playwright.sync_api import Page, expect

from common.config.settings import Settings
from tests.browser.actions import UPLOADS, expect_done, file, log_in, refuse_once, row, send
from tests.browser.library_view import stored
from tests.browser.other_views import STOP_ANIMATIONS
from tests.browser.services import migrated_services
from tests.support.access.keycloak_realm import KeycloakRealm
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedStack
from tests.support.running.stack import Stack

ROOT = Path(__file__).parents[2]

# The first test's time includes making a realm, which takes a busy Keycloak more than a minute.


def set_up_keycloak(realm: KeycloakRealm, keycloak_url: str, gateway_url: str) -> None:
    environment = {"KEYCLOAK_URL": keycloak_url, "KEYCLOAK_REALM": realm.name, "GATEWAY_PUBLIC_URL": gateway_url}
    ended = subprocess.run(
        [ROOT / "scripts/setup_keycloak.sh"], env=os.environ | environment, capture_output=True, text=True
    )
    assert ended.returncode == 0, ended.stderr


@pytest.fixture(scope="module")
def realm(keycloak_url: str) -> Iterator[KeycloakRealm]:
    """`services_stack` makes it, once the gateway's address is known."""
    with httpx.Client(base_url=keycloak_url, timeout=120) as keycloak:
        realm = KeycloakRealm(keycloak, f"page-{uuid4().hex[:12]}")
        yield realm
        realm.admin("DELETE", "")


@pytest.fixture(scope="module")
def services_stack(
    settings: Settings, keycloak_url: str, realm: KeycloakRealm, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Stack]:
    folder = tmp_path_factory.mktemp("page-services")
    issuer = f"{keycloak_url}/realms/{realm.name}"
    login = {"KEYCLOAK_URL": keycloak_url, "KEYCLOAK_REALM": realm.name}
    with migrated_services(settings) as environment, closing(ForkedStack(folder, environment | login, issuer)) as stack:
        set_up_keycloak(realm, keycloak_url, stack.url)
        stack.start()
        yield stack


def test_a_session_from_the_login_to_its_end(page: Page, services_stack: Stack, realm: KeycloakRealm) -> None:
    page.goto(services_stack.url)
    page.get_by_role("button", name="Log in").click()
    log_in(page)
    send(page, file("over-services.jpg"))
    # The worker has only just been started.
    expect_done(page, "over-services.jpg", timeout=60_000)
    assert "code=" not in page.url

    # When the session ends while a picture is on its way, that costs one click.
    [user] = realm.admin("GET", "/users?username=user&exact=true")
    realm.admin("POST", f"/users/{user['id']}/logout")
    refuse_once(page, UPLOADS)
    send(page, file("in-between.jpg"))
    with page.expect_popup() as window:
        page.get_by_role("button", name="Log in and go on").click()
    log_in(window.value)
    expect_done(page, "in-between.jpg")
    expect(page.get_by_text("Your session has ended")).to_be_hidden()
    if not window.value.is_closed():
        window.value.wait_for_event("close")

    # Who has logged out has to log in again.
    page.get_by_role("button", name="Log out").click()
    page.get_by_role("button", name="Log in").click()
    expect(page.get_by_label("Username")).to_be_visible()


@pytest.fixture
def brief_tokens(realm: KeycloakRealm) -> Iterator[None]:
    usual = realm.admin("GET", "")["accessTokenLifespan"]
    realm.admin("PUT", "", {"accessTokenLifespan": 5})
    yield
    realm.admin("PUT", "", {"accessTokenLifespan": usual})


@pytest.mark.usefixtures("brief_tokens")
def test_a_session_outlives_its_token(page: Page, services_stack: Stack) -> None:
    page.goto(services_stack.url)
    page.get_by_role("button", name="Log in").click()
    with page.expect_response("**/openid-connect/token") as login:
        log_in(page)
    first = {"Authorization": f"Bearer {login.value.json()['access_token']}"}
    send(page, file("sooner.jpg"))
    expect_done(page, "sooner.jpg", timeout=60_000)
    wait_until(
        lambda: services_stack.http.get("/api/v1/usage", headers=first).status_code == 401,
        "the service to refuse the first token",
    )

    send(page, file("later.jpg"))

    expect_done(page, "later.jpg", timeout=60_000)
    expect(page.get_by_text("Your session has ended")).to_be_hidden()


def test_the_docs_are_authorized_for_as_long_as_their_token_lasts(page: Page, services_stack: Stack) -> None:
    page.clock.install()
    page.goto(f"{services_stack.url}/docs")
    page.evaluate(STOP_ANIMATIONS)
    page.get_by_role("button", name="Authorize", exact=True).click()
    login = page.locator(".auth-container", has_text="authorizationCode").last
    apply = login.get_by_role("button", name="Apply given OAuth2 credentials")
    authorized = login.get_by_role("heading", name="Authorized")
    with page.expect_popup() as window:
        apply.click()
    with page.expect_response("**/openid-connect/token") as exchange:
        log_in(window.value)
    token = exchange.value.json()
    expect(authorized).to_be_visible()
    bearer = {"Authorization": f"Bearer {token['access_token']}"}
    assert services_stack.http.get("/api/v1/usage", headers=bearer).status_code == 200

    page.clock.fast_forward(token["expires_in"] * 1000 // 2)
    expect(authorized).to_be_visible()
    page.clock.fast_forward(token["expires_in"] * 1000 // 2)

    expect(authorized).to_be_hidden()
    # Keycloak's session goes on, so one click is enough.
    apply.click()
    expect(authorized).to_be_visible()


def test_a_picture_that_waits_for_a_login_does_not_go_to_another_user(
    page: Page, services_stack: Stack, realm: KeycloakRealm
) -> None:
    page.goto(services_stack.url)
    page.get_by_role("button", name="Log in").click()
    log_in(page)
    send(page, file("first.jpg"))
    expect_done(page, "first.jpg", timeout=60_000)
    [user] = realm.admin("GET", "/users?username=user&exact=true")
    realm.admin("POST", f"/users/{user['id']}/logout")
    refuse_once(page, UPLOADS)
    send(page, file("private.jpg"))
    # If the browser asks whether to leave the page, the other user stays.
    page.on("dialog", lambda dialog: dialog.dismiss())
    with page.expect_event("dialog"):
        page.evaluate("location.reload()")

    with page.expect_popup() as window:
        page.get_by_role("button", name="Log in and go on").click()
    log_in(window.value, "other")

    expect(page.locator("#user")).to_contain_text("other")
    send(page, file("own.jpg"))
    expect_done(page, "own.jpg")
    expect(row(page, "private.jpg")).to_have_count(0)


def test_an_admin_finds_who_deleted_a_file(page: Page, services_stack: Stack) -> None:
    logo = stored(services_stack, "logo.png")
    services_stack.http.delete(logo["links"]["self"], headers=services_stack.as_user()).raise_for_status()
    page.goto(services_stack.url)
    page.get_by_role("button", name="Log in").click()
    log_in(page, "admin-user")

    page.get_by_role("link", name="Activity").click()
    page.get_by_label("Picture or key").fill("logo.png")
    page.keyboard.press("Enter")

    expect(page.locator("#activity .what")).to_have_text(["Deleted the picture logo.png for good"])
    expect(page.locator("#activity .who")).to_have_text([f"User user ({logo['owner'][:8]})"])

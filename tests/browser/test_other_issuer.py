"""The page, /docs and the commands at a gateway with OIDC_ISSUER."""

import json
from contextlib import ExitStack, closing

import pytest
from playwright.sync_api import expect

from tests.browser.accessibility import assert_accessible
from tests.browser.actions import CLIENT, file, send
from tests.browser.services import migrated_services, run_in_thread
from tests.support.access.oidc_issuer import API, mint, running_issuer
from tests.support.running.forked import ForkedStack
from tests.support.running.node import run_in

ROLES = "urn:zitadel:iam:org:project:roles"


@pytest.fixture(scope="module")
def issuer():
    with running_issuer() as server:
        yield server


@pytest.fixture(scope="module")
def gateway(settings, issuer, tmp_path_factory):
    login = {
        "OIDC_ISSUER": issuer.url,
        "OIDC_AUDIENCE": API,
        "OIDC_CLIENT_ID": "page",
        "OIDC_BACKEND_SCOPES": "images/use",
    }
    login |= {"OIDC_ROLES_CLAIM": ROLES, "OIDC_ADMIN_ROLE": "admin"}
    folder = tmp_path_factory.mktemp("other-issuer")
    with (
        migrated_services(settings) as environment,
        closing(ForkedStack(folder, environment | login, issuer.url)) as stack,
    ):
        stack.start_gateway()
        yield stack


def test_the_page_shows_a_refusal_then_logs_in_uploads_and_logs_out(page, gateway, issuer):
    issuer.refusal = "No such <i>API</i>"
    page.goto(f"{gateway.url}/?folder=cats/")
    page.get_by_role("button", name="Log in").click()
    expect(page.get_by_text("The login failed: No such <i>API</i>")).to_be_visible()

    issuer.refusal = None
    page.get_by_role("button", name="Log in").click()
    expect(page.locator("#user")).to_contain_text("<b>Zoë</b>")
    expect(page.locator("#path")).to_contain_text("cats")
    with page.expect_response(lambda response: response.request.method == "POST" and "/api/" in response.url) as upload:
        send(page, file("cat.jpg"))
    assert upload.value.status == 202

    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_role("button", name="Log in")).to_be_visible()
    assert "id_token_hint" in issuer.asked["/leave"]


def test_a_login_comes_back_to_the_workers(page, gateway):
    page.goto(f"{gateway.url}/?view=workers")
    page.get_by_role("button", name="Log in").click()
    expect(page.locator("#workers")).to_be_visible()


@pytest.mark.parametrize(("grants", "is_admin"), [({"2019": "shop.example.com"}, True), (False, False)])
def test_the_page_reads_roles_that_are_keys(page, gateway, issuer, grants, is_admin):
    open_with_token(page, gateway, issuer, {"sub": "1", ROLES: {"admin": grants}})
    expect(page.locator("#page")).to_be_visible()
    expect(page.locator("#admin-views")).to_be_visible(visible=is_admin)


def test_the_page_says_why_a_token_without_a_subject_is_refused(page, gateway, issuer):
    with page.expect_response("**/api/v1/usage") as refusal:
        open_with_token(page, gateway, issuer, {})
    expect(page.locator("#welcome")).to_contain_text(refusal.value.json()["detail"])


@pytest.mark.parametrize("is_admin", [True, False])
def test_the_search_shows_its_whole_hint_beside_a_long_name(page, gateway, issuer, is_admin):
    claims = {
        "sub": "1",
        "preferred_username": "somebody.with.a.long.name@example.com",
        ROLES: {"admin": is_admin and {"1": "a"}},
    }
    open_with_token(page, gateway, issuer, claims)
    search = page.locator("#search")
    expect(search).to_have_attribute("placeholder", "Search names, tags, captions")

    search.evaluate("field => field.value = field.placeholder")
    assert search.evaluate("field => field.scrollWidth <= field.clientWidth")


def test_the_workers_headline_names_a_stopped_issuer(page, settings, tmp_path):
    with ExitStack() as issuing, migrated_services(settings) as environment:
        issuer = issuing.enter_context(running_issuer())
        login = {
            "OIDC_ISSUER": issuer.url,
            "OIDC_AUDIENCE": API,
            "OIDC_CLIENT_ID": "page",
            "OIDC_ADMIN_ROLE": "admin",
            "JWKS_COOLDOWN_SECONDS": "1",
        }
        with closing(ForkedStack(tmp_path, environment | login | {"OIDC_ROLES_CLAIM": ROLES}, issuer.url)) as gateway:
            gateway.start()
            open_with_token(page, gateway, issuer, {"sub": "1", ROLES: {"admin": {"1": "a"}}})
            page.get_by_role("link", name="Workers").click()
            names = ("Database", "Object store", "Identity provider", "Queue", "Cache")
            expect(page.locator("#services li")).to_have_text([f"{name} ok" for name in names])

            issuing.close()

            expect(page.locator("#summary h2")).to_have_text("The identity provider is unavailable: nobody can log in")
            expect(page.locator("#services .down")).to_have_text("Identity provider unavailable")
            assert_accessible(page)


def open_with_token(page, gateway, issuer, claims):
    tokens = {"access": mint({"iss": issuer.url, "aud": API} | claims, typ="at+jwt"), "until": 2**53}
    page.add_init_script(f"sessionStorage.setItem('tokens', {json.dumps(json.dumps(tokens))})")
    page.goto(gateway.url)


def test_authorize_in_the_docs_gets_a_token_that_the_gateway_takes(page, gateway, issuer):
    page.goto(f"{gateway.url}/docs")
    page.get_by_role("button", name="Authorize", exact=True).click()
    with page.expect_response(
        lambda response: "/token" in response.url and response.request.method == "POST"
    ) as granted:
        page.locator(".auth-container .auth-btn-wrapper .authorize").first.click()

    token = granted.value.json()["access_token"]
    assert issuer.asked["/authorize"]["scope"] == "openid profile"
    assert gateway.http.get("/api/v1/images", headers={"Authorization": f"Bearer {token}"}).status_code == 200


def test_a_backend_needs_only_the_gateways_address_and_its_secret(gateway, issuer):
    ended = run_in_thread("token", "--url", gateway.url, "--client-id", "shop", "--client-secret", "s3cret")

    assert ended.returncode == 0, ended.stderr
    token = ended.stdout.strip()
    assert issuer.asked["/token"]["scope"] == "images/use"
    assert gateway.http.get("/api/v1/images", headers={"Authorization": f"Bearer {token}"}).status_code == 200


def test_each_caller_asks_for_its_own_id_if_that_is_an_audience(page, settings, issuer, tmp_path):
    login = {
        "OIDC_ISSUER": issuer.url,
        "OIDC_AUDIENCE": "first,page,shop",
        "OIDC_CLIENT_ID": "page",
        "OIDC_BACKEND_SCOPES": "images/use",
    }
    with (
        migrated_services(settings) as environment,
        closing(ForkedStack(tmp_path, environment | login, issuer.url)) as gateway,
    ):
        gateway.start_gateway()

        run_in_thread("token", "--url", gateway.url, "--client-id", "shop", "--client-secret", "s3cret")
        audiences = {"python": issuer.asked.pop("/token")["audience"]}

        script = f"""import {{ tokensOf }} from "{(CLIENT / "login.js").as_uri()}"
            await tokensOf("{gateway.url}", {{ clientId: "shop", clientSecret: "s3cret" }})()"""
        run_in(tmp_path, "node", "--input-type=module", "-e", script)
        audiences["javascript"] = issuer.asked.pop("/token")["audience"]

        page.goto(gateway.url)
        page.get_by_role("button", name="Log in").click()
        expect(page.locator("#user")).to_contain_text("Zoë")
        audiences["page"] = issuer.asked["/authorize"]["audience"]

    assert audiences == {"python": "shop", "javascript": "shop", "page": "page"}

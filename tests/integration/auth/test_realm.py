"""The realm of keycloak/ on a real Keycloak: the tokens it issues, and scripts/setup_keycloak.sh, which makes it.

The script is tried on a second realm, so that tests that hold tokens of the first go on.
"""

import base64
import json
import os
import runpy
import shlex
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from uuid import uuid4

import httpx
import pytest

from tests.support.access.keycloak_realm import KeycloakRealm
from tests.support.access.logins import code_after
from tests.support.deployment.compose_secrets import make_secrets

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]
CLIENT = "api-gateway-client"
ROLES = {"user": {"user"}, "other": {"user"}, "admin-user": {"user", "admin"}}
# Of this run alone, so that what a stopped one left behind is in nobody's way.
SPARE_REALM = f"ImageProcessor-{uuid4()}"
PUBLIC_URL = "https://images.example.com"
JSON = dict[str, Any]


def claims_of(token: str) -> JSON:
    payload = token.split(".")[1]
    claims: JSON = json.loads(base64.urlsafe_b64decode(payload + "=" * (-len(payload) % 4)))
    return claims


@dataclass
class Realm(KeycloakRealm):
    def token(self, **form: str) -> httpx.Response:
        return self.ask_for_token(client_id=CLIENT, **form)

    def log_in(self, username: str) -> JSON:
        response = self.token(grant_type="password", username=username, password="password", scope="openid")
        assert response.status_code == 200, response.text
        tokens: JSON = response.json()
        return tokens

    def authorize(self, **parameters: str) -> httpx.Response:
        form = {"client_id": CLIENT, "response_type": "code", "scope": "openid", **parameters}
        return self.http.get(f"/realms/{self.name}/protocol/openid-connect/auth", params=form)

    def client(self) -> JSON:
        found: list[JSON] = self.admin("GET", f"/clients?clientId={CLIENT}")
        return found[0]

    def user(self, username: str) -> JSON:
        found: list[JSON] = self.admin("GET", f"/users?exact=true&username={username}")
        return found[0]

    def contents(self) -> JSON:
        """All that the script looks after, in an order that does not change."""
        users = [self.user(name) for name in ROLES]
        return {
            "realm": self.admin("GET", ""),
            "client": self.client(),
            "users": users,
            "roles": sorted(role["name"] for role in self.admin("GET", "/roles")),
            "assigned": [
                sorted(role["name"] for role in self.admin("GET", f"/users/{user['id']}/role-mappings/realm"))
                for user in users
            ],
        }


@pytest.fixture(scope="module")
def http(keycloak_url: str) -> Iterator[httpx.Client]:
    with httpx.Client(base_url=keycloak_url, trust_env=False, timeout=150) as client:
        yield client


@pytest.fixture
def realm(http: httpx.Client) -> Realm:
    return Realm(http, "ImageProcessor")


def run_setup(url: str, *arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    variables = {**os.environ, "KEYCLOAK_URL": url, "KEYCLOAK_REALM": SPARE_REALM, **environment}
    command = [str(ROOT / "scripts/setup_keycloak.sh"), *arguments]
    return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=90, check=False)


def set_up(url: str, *arguments: str, **environment: str) -> str:
    finished = run_setup(url, *arguments, **environment)
    assert finished.returncode == 0, finished.stderr
    return finished.stdout


@pytest.fixture(scope="module")
def spare_realm(http: httpx.Client, keycloak_url: str) -> Iterator[Realm]:
    """Made once, because Keycloak takes seconds to make one."""
    spare = Realm(http, SPARE_REALM)
    try:
        assert "made the realm" in set_up(keycloak_url)
        yield spare
    finally:
        spare.admin("DELETE", "")


@pytest.fixture
def changed_realm(spare_realm: Realm, keycloak_url: str) -> Iterator[Realm]:
    """For a test that changes the client or the user `other`.

    Both are made anew afterwards.
    """
    yield spare_realm
    for kind, query in (("clients", f"clientId={CLIENT}"), ("users", "exact=true&username=other")):
        for found in spare_realm.admin("GET", f"/{kind}?{query}"):
            spare_realm.admin("DELETE", f"/{kind}/{found['id']}")
    set_up(keycloak_url)


@pytest.mark.parametrize("username", ROLES)
def test_an_access_token_says_who_for_whom_and_with_which_roles(realm: Realm, keycloak_url: str, username: str) -> None:
    tokens = realm.log_in(username)

    claims = claims_of(tokens["access_token"])
    assert claims["iss"] == f"{keycloak_url}/realms/ImageProcessor"
    assert CLIENT in claims["aud"]
    assert claims["azp"] == CLIENT
    assert claims["typ"] == "Bearer"
    assert claims["sub"] == realm.user(username)["id"]
    assert set(claims["realm_access"]["roles"]) & {"user", "admin"} == ROLES[username]
    assert claims["preferred_username"] == username
    assert claims["exp"] > claims["iat"]
    assert claims_of(tokens["id_token"])["sub"] == claims["sub"]


def test_a_refresh_token_gives_a_new_access_token_of_the_same_user(realm: Realm) -> None:
    tokens = realm.log_in("user")

    refreshed = realm.token(grant_type="refresh_token", refresh_token=tokens["refresh_token"])

    assert refreshed.status_code == 200
    assert claims_of(refreshed.json()["access_token"])["sub"] == claims_of(tokens["access_token"])["sub"]


def test_a_wrong_password_gets_no_token(realm: Realm) -> None:
    response = realm.token(grant_type="password", username="user", password="wrong")
    assert (response.status_code, response.json()["error"]) == (400, "invalid_grant")


def test_the_code_flow_starts_with_pkce_alone(realm: Realm) -> None:
    redirect = "http://localhost:3000/docs/oauth2-redirect"

    without_challenge = realm.authorize(redirect_uri=redirect)
    plain = realm.authorize(redirect_uri=redirect, code_challenge="c" * 43, code_challenge_method="plain")
    hashed = realm.authorize(redirect_uri=redirect, code_challenge="c" * 43, code_challenge_method="S256")

    assert "error=invalid_request" in without_challenge.headers["Location"]
    assert "error=invalid_request" in plain.headers["Location"]
    assert hashed.status_code == 200


def test_the_code_flow_goes_back_to_known_addresses_alone(realm: Realm) -> None:
    elsewhere = realm.authorize(
        redirect_uri="http://example.com/", code_challenge="c" * 43, code_challenge_method="S256"
    )

    assert elsewhere.status_code == 400


def test_a_realm_made_by_the_script_issues_the_same_tokens(spare_realm: Realm) -> None:
    for username, roles in ROLES.items():
        claims = claims_of(spare_realm.log_in(username)["access_token"])
        assert CLIENT in claims["aud"]
        assert claims["sub"]
        assert set(claims["realm_access"]["roles"]) & {"user", "admin"} == roles


def test_logins_that_have_begun_are_soon_forgotten(spare_realm: Realm) -> None:
    assert spare_realm.admin("GET", "")["accessCodeLifespanLogin"] <= 300


@pytest.mark.parametrize(
    ("action", "is_offered"),
    [
        ("UPDATE_PASSWORD", True),
        ("CONFIGURE_TOTP", False),
        ("CONFIGURE_RECOVERY_AUTHN_CODES", False),
        ("webauthn-register", False),
        ("webauthn-register-passwordless", False),
    ],
)
def test_users_can_change_their_password_but_add_no_credentials(
    spare_realm: Realm, action: str, *, is_offered: bool
) -> None:
    with httpx.Client(
        base_url=spare_realm.http.base_url, trust_env=False, timeout=60, headers={"Cookie": ""}
    ) as browser:
        page = Realm(browser, spare_realm.name).authorize(
            redirect_uri="http://localhost:3000/",
            code_challenge="c" * 43,
            code_challenge_method="S256",
            kc_action=action,
        )

        # Where there is no form to fill in, the login ends with a code.
        assert (code_after(browser, page, "other", "password") is None) == is_offered


def test_a_new_realm_keeps_admin_events_for_90_days_without_bodies(spare_realm: Realm) -> None:
    user = "users/" + spare_realm.admin("POST", "/users", {"username": "leaver"}).rpartition("/")[2]
    spare_realm.admin("DELETE", f"/{user}")

    events = spare_realm.admin("GET", f"/admin-events?resourcePath={user}")

    assert {event["operationType"] for event in events} == {"CREATE", "DELETE"}
    assert all(event["authDetails"]["userId"] and "representation" not in event for event in events)
    assert int(spare_realm.admin("GET", "")["attributes"]["adminEventsExpiration"]) == 90 * 24 * 3600


def test_an_existing_realm_keeps_its_choice_of_admin_events(spare_realm: Realm, keycloak_url: str) -> None:
    before = spare_realm.admin("GET", "")
    attributes = before["attributes"] | {"adminEventsExpiration": "3600"}
    spare_realm.admin("PUT", "", {**before, "adminEventsEnabled": False, "attributes": attributes})
    try:
        set_up(keycloak_url)
        after = spare_realm.admin("GET", "")
    finally:
        spare_realm.admin("PUT", "", before)

    assert (after["adminEventsEnabled"], after["attributes"]["adminEventsExpiration"]) == (False, "3600")


def test_a_second_run_changes_nothing(spare_realm: Realm, keycloak_url: str) -> None:
    before = spare_realm.contents()

    report = set_up(keycloak_url)

    assert "nothing was missing" in report
    assert spare_realm.contents() == before


def test_setup_restores_missing_parts_and_keeps_an_operators_changes(changed_realm: Realm, keycloak_url: str) -> None:
    # given
    changed_realm.admin("DELETE", f"/users/{changed_realm.user('admin-user')['id']}")
    changed_realm.admin("DELETE", "/roles/admin")
    other = changed_realm.user("other")
    client = changed_realm.client()
    changed_realm.admin("PUT", f"/users/{other['id']}", {**other, "enabled": False})
    changed_realm.admin("PUT", f"/clients/{client['id']}", {**client, "redirectUris": ["https://example.com/*"]})

    # when
    set_up(keycloak_url, "--with-demo-users", GATEWAY_PUBLIC_URL=f"{PUBLIC_URL}/")

    # then
    assert "admin" in claims_of(changed_realm.log_in("admin-user")["access_token"])["realm_access"]["roles"]
    assert changed_realm.user("other")["enabled"] is False
    client = changed_realm.client()
    assert set(client["redirectUris"]) == {"https://example.com/*", f"{PUBLIC_URL}/*"}
    assert PUBLIC_URL in client["webOrigins"]


def test_a_deleted_client_comes_back_and_demo_users_can_be_left_out(changed_realm: Realm, keycloak_url: str) -> None:
    changed_realm.admin("DELETE", f"/clients/{changed_realm.client()['id']}")
    changed_realm.admin("DELETE", f"/users/{changed_realm.user('other')['id']}")

    finished = run_setup(keycloak_url, "--without-demo-users")

    assert finished.returncode == 0, finished.stderr
    assert CLIENT in claims_of(changed_realm.log_in("user")["access_token"])["aud"]
    assert changed_realm.admin("GET", "/users?exact=true&username=other") == []


def test_a_realm_in_production_sends_no_login_to_the_users_own_machine(changed_realm: Realm, keycloak_url: str) -> None:
    assert "http://localhost:3000/*" in changed_realm.client()["redirectUris"]

    finished = run_setup(keycloak_url, "--without-demo-users", GATEWAY_PUBLIC_URL=PUBLIC_URL)

    assert "without those on localhost" in finished.stdout
    client = changed_realm.client()
    assert (client["redirectUris"], client["webOrigins"]) == ([f"{PUBLIC_URL}/*"], [PUBLIC_URL])


def test_a_public_gateway_gets_no_demo_user_now_or_in_a_later_run(changed_realm, keycloak_url):
    changed_realm.admin("DELETE", f"/users/{changed_realm.user('other')['id']}")

    reports = [set_up(keycloak_url, GATEWAY_PUBLIC_URL=PUBLIC_URL), set_up(keycloak_url)]

    assert changed_realm.admin("GET", "/users?exact=true&username=other") == []
    assert changed_realm.client()["redirectUris"] == [f"{PUBLIC_URL}/*"]
    for report in reports:
        assert "--with-demo-users" in report
        assert "has the demo users `user`, `admin-user`." in report


def test_a_realm_with_a_public_issuer_gets_no_demo_user(changed_realm, keycloak_url):
    changed_realm.admin("DELETE", f"/users/{changed_realm.user('other')['id']}")
    before = changed_realm.admin("GET", "")
    changed_realm.admin("PUT", "", {"attributes": before["attributes"] | {"frontendUrl": "https://id.example.com"}})
    try:
        reports = [set_up(keycloak_url), set_up(keycloak_url, "--without-demo-users")]
    finally:
        changed_realm.admin("PUT", "", {"attributes": before["attributes"] | {"frontendUrl": ""}})

    assert changed_realm.admin("GET", "/users?exact=true&username=other") == []
    assert "https://id.example.com" in reports[0]
    assert "has the demo users `user`, `admin-user`." in reports[1]


@pytest.mark.parametrize("line", [f"PUBLIC_URL={PUBLIC_URL}", "GATEWAY_BIND=0.0.0.0"])
def test_a_stack_that_others_reach_gets_no_demo_user(changed_realm, keycloak_url, tmp_path, line):
    changed_realm.admin("DELETE", f"/users/{changed_realm.user('other')['id']}")
    (tmp_path / "env").write_text(f"{line}\nKEYCLOAK_PORT={urlsplit(keycloak_url).port}\n")

    report = set_up("", ENV_FILE=str(tmp_path / "env"), KEYCLOAK_ADMIN_PASSWORD="admin")

    assert changed_realm.admin("GET", "/users?exact=true&username=other") == []
    assert line.partition("=")[0] in report


def add(url, *arguments):
    variables = {**os.environ, "KEYCLOAK_URL": url, "KEYCLOAK_REALM": SPARE_REALM}
    ended = subprocess.run(
        [ROOT / "scripts/add", *arguments], env=variables, capture_output=True, text=True, timeout=90, check=False
    )
    return ended, dict(line.split("=", 1) for line in shlex.split(ended.stdout))


@pytest.mark.parametrize(
    ("kind", "name", "is_admin"),
    [("user", "Zoe", False), ("user", "zoe@example.org", True), ("client", "my-backend", True)],
)
def test_one_command_adds_a_login_whose_tokens_are_for_the_gateway(spare_realm, keycloak_url, kind, name, is_admin):
    def log_in(printed):
        first, secret = printed.values()
        if kind == "user":
            return spare_realm.token(grant_type="password", username=first, password=secret)
        return spare_realm.ask_for_token(grant_type="client_credentials", client_id=first, client_secret=secret)

    added, printed = add(keycloak_url, kind, name, *["--admin"] * is_admin)
    again, _ = add(keycloak_url, kind, name)

    assert added.returncode == 0, added.stderr
    assert (again.returncode, again.stdout, "--reset" in again.stderr) == (1, "", True)
    claims = claims_of(log_in(printed).json()["access_token"])
    assert CLIENT in claims["aud"]
    assert ("admin" in claims["realm_access"]["roles"]) == is_admin

    session = log_in(printed).json()
    _, replaced = add(keycloak_url, kind, name, "--reset")

    if kind == "user":
        assert spare_realm.token(grant_type="refresh_token", refresh_token=session["refresh_token"]).is_client_error
    assert log_in(printed).is_client_error
    assert claims_of(log_in(replaced).json()["access_token"])["sub"] == claims["sub"]


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["client", CLIENT, "--reset"], "isn't a backend's"),
        (["user", "nobody", "--reset"], "there is no user nobody"),
        (["user", "somebody", "--email", "no address"], "email"),
    ],
)
def test_a_login_that_cannot_be_added_is_one_line(spare_realm, keycloak_url, arguments, words):
    ended, _ = add(keycloak_url, *arguments)

    assert (ended.returncode, ended.stdout, ended.stderr.count("\n")) == (1, "", 1)
    assert words in ended.stderr


def test_the_setup_logs_in_again_when_its_token_is_refused(keycloak_url):
    keycloak = runpy.run_path(str(ROOT / "keycloak/apply_realm.py"))["Keycloak"](keycloak_url, "")
    keycloak.log_in("admin", "admin")
    keycloak._headers["Authorization"] = "Bearer no-longer-valid"

    assert keycloak.ask("GET", "/ImageProcessor")["realm"] == "ImageProcessor"


def test_a_wrong_administrator_is_one_line(keycloak_url: str) -> None:
    finished = run_setup(keycloak_url, KEYCLOAK_ADMIN_PASSWORD="wrong")

    assert finished.returncode == 1
    assert "KEYCLOAK_ADMIN_PASSWORD" in finished.stderr
    assert len(finished.stderr.splitlines()) == 1


@pytest.mark.parametrize("url", ["http://127.0.0.1:1", "keycloak:8080"])
def test_an_address_without_a_keycloak_is_one_line(url: str) -> None:
    finished = run_setup(url)

    assert finished.returncode == 1
    assert "KEYCLOAK_URL" in finished.stderr
    assert len(finished.stderr.splitlines()) == 1


def test_the_production_stacks_realm_has_one_administrator_and_no_demo_users(
    http: httpx.Client, tmp_path: Path
) -> None:
    # given the file that its Keycloak imports, under another name
    password = make_secrets(tmp_path)["administrator_password"]
    file = (tmp_path / "for/realm/ImageProcessor-realm.json").read_text()
    production = Realm(http, f"production-{uuid4()}")
    renamed = file.replace('"ImageProcessor"', f'"{production.name}"').replace("-imageprocessor", f"-{production.name}")

    # when
    Realm(http, "").admin("POST", "", json.loads(renamed))
    try:
        known = [production.token(grant_type="password", username=name, password="password") for name in ROLES]
        tokens = production.token(grant_type="password", username="administrator", password=password)
    finally:
        production.admin("DELETE", "")

    # then
    assert {(response.status_code, response.json()["error"]) for response in known} == {(400, "invalid_grant")}
    claims = claims_of(tokens.raise_for_status().json()["access_token"])
    assert CLIENT in claims["aud"]
    assert {"user", "admin"} <= set(claims["realm_access"]["roles"])

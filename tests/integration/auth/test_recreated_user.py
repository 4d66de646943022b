"""Follows "A user who was made again" in keycloak/README.md, on a real Keycloak."""

import html
import re
import shlex
from contextlib import AsyncExitStack
from uuid import uuid4

import httpx
import pytest
from jose import jwt

from common.config.settings import Settings
from common.wiring.login import open_login
from tests.support.access.keycloak_realm import KeycloakRealm
from tests.support.access.logins import cookies_of

pytestmark = pytest.mark.slow

CLIENT = "api-gateway-client"
DEMO_PASSWORD = "password"
ATTRIBUTE = {"name": "library", "permissions": {"view": ["admin"], "edit": ["admin"]}}
MAPPER = {
    "name": "library",
    "protocol": "openid-connect",
    "protocolMapper": "oidc-usermodel-attribute-mapper",
    "config": {
        "user.attribute": "library",
        "claim.name": "library",
        "jsonType.label": "String",
        "access.token.claim": "true",
    },
}


class Realm(KeycloakRealm):
    def add(self, kind, name):
        """Adds a user or a client, and returns the password or secret."""
        return shlex.split(self.run("add", kind, name))[1].partition("=")[2]

    def user(self, name):
        return self.admin("GET", f"/users?exact=true&username={name}")[0]

    def set_library(self, name, library):
        user = self.user(name)
        self.admin("PUT", f"/users/{user['id']}", {**user, "attributes": {"library": [library]}})

    def log_in(self, name, password=DEMO_PASSWORD):
        response = self.ask_for_token(grant_type="password", client_id=CLIENT, username=name, password=password)
        return response.raise_for_status().json()["access_token"]

    def submit(self, page, **form):
        [action] = re.findall(r'action="([^"]*)"', page.text)
        return self.http.post(html.unescape(action), data=form, headers={"Cookie": cookies_of(page)})

    async def account(self, token):
        """Returns the account in which a gateway lets this token work."""
        settings = Settings(keycloak_url=str(self.http.base_url), keycloak_realm=self.name, oidc_owner_claim="library")
        async with AsyncExitStack() as stack:
            verifier, _ = open_login(settings, stack)
            return (await verifier.verify(token)).subject


@pytest.fixture(scope="module")
def realm(keycloak_url):
    with httpx.Client(base_url=keycloak_url, trust_env=False, timeout=150) as http:
        realm = Realm(http, f"recreated-{uuid4()}")
        try:
            realm.run("setup_keycloak.sh")
            profile = realm.admin("GET", "/users/profile")
            realm.admin("PUT", "/users/profile", {**profile, "attributes": [*profile["attributes"], ATTRIBUTE]})
            [client] = realm.admin("GET", f"/clients?clientId={CLIENT}")
            realm.admin("POST", f"/clients/{client['id']}/protocol-mappers/models", MAPPER)
            realm.run("setup_keycloak.sh")  # An upgrade must keep both.
            yield realm
        finally:
            realm.admin("DELETE", "")


async def test_the_attribute_returns_the_old_account_until_it_is_cleared(realm):
    old = realm.user("user")["id"]
    realm.admin("DELETE", f"/users/{old}")
    password = realm.add("user", "user")
    new = await realm.account(realm.log_in("user", password))
    assert new != old

    realm.set_library("user", old)
    assert await realm.account(realm.log_in("user", password)) == old

    realm.set_library("user", "")
    assert await realm.account(realm.log_in("user", password)) == new


async def test_other_users_and_backends_keep_their_accounts(realm):
    secret = realm.add("client", "backend")
    backend = realm.ask_for_token(grant_type="client_credentials", client_id="backend", client_secret=secret)

    for token in (realm.log_in("admin-user"), backend.json()["access_token"]):
        assert await realm.account(token) == jwt.get_unverified_claims(token)["sub"]


@pytest.mark.parametrize("library", ["", "old-subject"])
async def test_a_user_cannot_set_the_attribute_in_the_account_console(realm, library):
    realm.set_library("other", library)
    path = f"/realms/{realm.name}/account"
    headers = {"Authorization": f"Bearer {realm.log_in('other')}", "Accept": "application/json"}
    profile = realm.http.get(path, headers=headers).raise_for_status().json()
    realm.http.post(path, headers=headers, json=profile).raise_for_status()

    response = realm.http.post(path, headers=headers, json={**profile, "attributes": {"library": ["shop"]}})

    assert await realm.account(realm.log_in("other")) == (library or profile["id"])
    assert response.status_code == 400


async def test_a_user_cannot_set_the_attribute_in_the_profile_form(realm):
    realm.set_library("other", "")
    query = {
        "client_id": CLIENT,
        "response_type": "code",
        "redirect_uri": "http://localhost:3000/",
        "kc_action": "UPDATE_PROFILE",
    }
    query |= {"code_challenge": "c" * 43, "code_challenge_method": "S256"}
    login = realm.http.get(f"/realms/{realm.name}/protocol/openid-connect/auth", params=query, headers={"Cookie": ""})
    redirect = realm.submit(login, username="other", password=DEMO_PASSWORD)
    form = realm.http.get(redirect.headers["Location"], headers={"Cookie": cookies_of(redirect)})

    profile = {"email": "other@example.com", "firstName": "Otto", "lastName": "Changed"}

    refused = realm.submit(form, **profile, library="shop")

    assert await realm.account(realm.log_in("other")) == realm.user("other")["id"]
    realm.submit(refused, **profile)  # The same form is accepted without the attribute.
    assert realm.user("other")["lastName"] == "Changed"

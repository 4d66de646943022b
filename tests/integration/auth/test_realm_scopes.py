"""Tokens keep their roles without "Full scope allowed", which Keycloak 26.8 deprecates."""

from uuid import uuid4

import httpx
import pytest
from jose import jwt

from tests.support.access.keycloak_realm import KeycloakRealm

pytestmark = pytest.mark.slow

GATEWAY = "api-gateway-client"
BACKEND = "backend"


class Realm(KeycloakRealm):
    def client(self, name):
        return self.admin("GET", f"/clients?clientId={name}")[0]

    def scope(self, name, method="GET", roles=None):
        return self.admin(method, f"/clients/{self.client(name)['id']}/scope-mappings/realm", roles)

    def set_full_scope(self, *, allowed):
        for client in map(self.client, (GATEWAY, BACKEND)):
            self.admin("PUT", f"/clients/{client['id']}", {**client, "fullScopeAllowed": allowed})

    def roles(self):
        """Returns the roles in an admin's token, and those in the backend's."""
        responses = (
            self.ask_for_token(grant_type="password", client_id=GATEWAY, username="admin-user", password="password"),
            self.ask_for_token(
                grant_type="client_credentials", client_id=BACKEND, client_secret=self.client(BACKEND)["secret"]
            ),
        )
        claims = [jwt.get_unverified_claims(each.raise_for_status().json()["access_token"]) for each in responses]
        return [set(each.get("realm_access", {}).get("roles", ())) for each in claims]


@pytest.fixture
def realm(keycloak_url):
    with httpx.Client(base_url=keycloak_url, trust_env=False, timeout=150) as http:
        realm = Realm(http, f"scopes-{uuid4()}")
        try:
            realm.run("setup_keycloak.sh")
            realm.run("add", "client", BACKEND, "--admin")
            yield realm
        finally:
            realm.admin("DELETE", "")


def test_new_and_existing_realms_keep_their_roles_without_full_scope(realm):
    """This is one test, because Keycloak takes seconds to make a realm."""
    realm.admin("POST", "/roles", {"name": "urgent"})
    realm.admin("POST", f"/roles/default-roles-{realm.name}/composites", [realm.admin("GET", "/roles/urgent")])
    assert all({"urgent", "admin"} <= roles for roles in realm.roles())
    realm.set_full_scope(allowed=False)
    assert realm.roles() == [{"user", "admin"}, {"admin"}]

    # A scope that an operator has limited stays as it is.
    for name in (GATEWAY, BACKEND):
        realm.scope(name, "DELETE", realm.scope(name))
    realm.run("setup_keycloak.sh")
    assert realm.roles() == [set(), set()]

    # The realm is now as 1.19.0 made it, and another app shares it.
    realm.set_full_scope(allowed=True)
    realm.admin("POST", "/clients", {"clientId": "other-app", "serviceAccountsEnabled": True})
    assert BACKEND in realm.run("setup_keycloak.sh")
    assert "nothing was missing" in realm.run("setup_keycloak.sh")
    assert realm.scope("other-app") == []
    assert all("urgent" in roles for roles in realm.roles())
    realm.set_full_scope(allowed=False)
    assert realm.roles() == [{"user", "admin"}, {"admin"}]

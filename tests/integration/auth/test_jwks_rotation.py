"""The verifier beside a real Keycloak whose keys change, in a realm of the test's own."""

from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from uuid import uuid4

import httpx
import pytest
from jose import jws
from prometheus_client import REGISTRY

from common.adapters.keycloak import KeycloakTokenVerifier, RemoteJwks
from common.errors import Unauthorized
from tests.support.access.keycloak_realm import KeycloakRealm

pytestmark = pytest.mark.slow

CLIENT = "rotation-test"
COOLDOWN = 10


@dataclass
class Realm(KeycloakRealm):
    @property
    def url(self) -> str:
        return f"{str(self.http.base_url).rstrip('/')}/realms/{self.name}"

    def token(self) -> str:
        response = self.ask_for_token(grant_type="password", client_id=CLIENT, username="rita", password="password")
        return str(response.raise_for_status().json()["access_token"])

    def sign_with(self, algorithm: str) -> None:
        [client] = self.admin("GET", f"/clients?clientId={CLIENT}")
        changed = client | {"attributes": client["attributes"] | {"access.token.signed.response.alg": algorithm}}
        self.admin("PUT", f"/clients/{client['id']}", changed)

    def add_key(self) -> str:
        """A new signing key, preferred to the old one.

        → its provider's id.
        """
        provider = {
            "name": "rotated",
            "providerId": "rsa-generated",
            "providerType": "org.keycloak.keys.KeyProvider",
            "parentId": self.admin("GET", "")["id"],
            "config": {
                "priority": ["200"],
                "enabled": ["true"],
                "active": ["true"],
                "algorithm": ["RS256"],
                "keySize": ["2048"],
            },
        }
        return str(self.admin("POST", "/components", provider)).rpartition("/")[2]

    def remove_key(self, provider_id: str) -> None:
        self.admin("DELETE", f"/components/{provider_id}")


@pytest.fixture(scope="module")
def realm(keycloak_url: str) -> Iterator[Realm]:
    client = {"clientId": CLIENT, "publicClient": True, "directAccessGrantsEnabled": True}
    credentials = [{"type": "password", "value": "password", "temporary": False}]
    person = {"firstName": "Rita", "lastName": "Rotation", "email": "rita@example.com", "emailVerified": True}
    user = {"username": "rita", "enabled": True, "credentials": credentials, **person}
    with httpx.Client(base_url=keycloak_url, trust_env=False, timeout=150) as http:
        realm = Realm(http, f"rotation-{uuid4()}")
        Realm(http, "").admin("POST", "", {"realm": realm.name, "enabled": True, "clients": [client], "users": [user]})
        try:
            yield realm
        finally:
            realm.admin("DELETE", "")


class FakeClock:
    def __init__(self) -> None:
        self.now = 0.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def clock() -> FakeClock:
    return FakeClock()


@pytest.fixture
async def verifier(realm: Realm, clock: FakeClock) -> AsyncIterator[KeycloakTokenVerifier]:
    keys = RemoteJwks(f"{realm.url}/protocol/openid-connect/certs", 300, COOLDOWN, 10, clock)
    yield KeycloakTokenVerifier(realm.url, CLIENT, keys)
    await keys.close()


def fetches() -> float:
    return REGISTRY.get_sample_value("image_processor_jwks_fetches_total", {"result": "ok"}) or 0.0


def kid(token: str) -> str:
    return str(jws.get_unverified_header(token)["kid"])


async def test_a_rotated_key_is_accepted_after_one_fetch_and_a_withdrawn_one_forgotten(
    realm: Realm, verifier: KeycloakTokenVerifier, clock: FakeClock
) -> None:
    # given keys in hand
    old_token = realm.token()
    await verifier.verify(old_token)
    before = fetches()

    # when the realm begins to sign with another
    address = realm.add_key()
    new_token = realm.token()
    assert kid(new_token) != kid(old_token)

    # then within the cooldown it is unknown, and after it one fetch finds it
    with pytest.raises(Unauthorized, match="unknown key"):
        await verifier.verify(new_token)
    assert fetches() == before
    clock.now += COOLDOWN
    for _ in range(3):
        await verifier.verify(new_token)
        await verifier.verify(old_token)
    assert fetches() == before + 1

    # and once it is withdrawn, the next fetch forgets it
    realm.remove_key(address)
    realm.add_key()
    clock.now += COOLDOWN
    await verifier.verify(realm.token())
    with pytest.raises(Unauthorized, match="unknown key"):
        await verifier.verify(new_token)


async def test_keycloaks_own_tokens_are_accepted_only_with_asymmetric_algorithms(
    realm: Realm, verifier: KeycloakTokenVerifier, clock: FakeClock
) -> None:
    for algorithm in ("PS256", "PS512", "ES256", "ES384", "ES512", "EdDSA"):
        realm.sign_with(algorithm)
        token = realm.token()
        assert jws.get_unverified_header(token)["alg"] == algorithm
        clock.now += COOLDOWN
        assert (await verifier.verify(token)).subject

    realm.sign_with("HS512")
    token = realm.token()
    assert jws.get_unverified_header(token)["alg"] == "HS512"
    clock.now += COOLDOWN
    with pytest.raises(Unauthorized, match="algorithm"):
        await verifier.verify(token)

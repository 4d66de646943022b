"""Many accounts for a benchmark, in a realm of its own on the real Keycloak, and the order in which they come."""

import random
from collections.abc import Iterator
from contextlib import contextmanager
from uuid import uuid4

import httpx

from common.config.settings import Settings
from common.runtime.connections import DIRECT
from tests.support.access.keycloak_realm import KeycloakRealm

# Longer than a benchmark, so that Keycloak checks no password while CPU time is counted.
TOKEN_SECONDS = 3600
ACCOUNTS = 50


def by_zipf[Account](accounts: list[Account]) -> Iterator[Account]:
    """Draws accounts without end, the nth one 1/n as often as the first.

    Each call draws the same ones.
    """
    dice, weights = random.Random(1), [1 / rank for rank in range(1, len(accounts) + 1)]  # noqa: S311 - guards nothing
    while True:
        yield from dice.choices(accounts, weights)


@contextmanager
def own_accounts(settings: Settings, count: int) -> Iterator[tuple[str, list[dict[str, str]]]]:
    """Yields the realm's name, and each account's headers."""
    names = [f"account-{number}" for number in range(count)]
    client = settings.keycloak_client_id
    login = {"enabled": True, "realmRoles": ["user"], "credentials": [{"type": "password", "value": "password"}]}
    with httpx.Client(base_url=settings.keycloak_url, mounts=DIRECT, timeout=120) as http:
        realm = KeycloakRealm(http, f"bench-{uuid4().hex[:12]}")
        described = {
            "realm": realm.name,
            "enabled": True,
            "accessTokenLifespan": TOKEN_SECONDS,
            "roles": {"realm": [{"name": "user"}]},
            "clients": [{"clientId": client, "publicClient": True, "directAccessGrantsEnabled": True}],
            "users": [
                {"username": n, "firstName": n, "lastName": n, "email": f"{n}@example.com", **login} for n in names
            ],
        }
        KeycloakRealm(http, "").admin("POST", "", described)
        try:
            form = {"grant_type": "password", "client_id": client, "password": "password"}
            tokens = (
                realm.ask_for_token(username=name, **form).raise_for_status().json()["access_token"] for name in names
            )
            yield realm.name, [{"Authorization": f"Bearer {token}"} for token in tokens]
        finally:
            realm.admin("DELETE", "")

"""Verifies the access tokens of a Keycloak realm, with the keys that the realm publishes."""

from common.adapters.keycloak.key_cache import RemoteJwks
from common.adapters.keycloak.tokens import KeycloakTokenVerifier

__all__ = ["KeycloakTokenVerifier", "RemoteJwks"]

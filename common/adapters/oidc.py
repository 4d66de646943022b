"""Verifies the access tokens of any OpenID Connect issuer, whose addresses come from its discovery document."""

import json
import re
import time
from collections.abc import Callable, Sequence
from typing import Any

from common.adapters.keycloak import KeycloakTokenVerifier, RemoteJwks
from common.adapters.keycloak.key_set import Keys
from common.adapters.keycloak.marks import OF_ID_AND_LOGOUT_TOKENS
from common.errors import Unavailable
from common.ports.issuer import Endpoints
from common.runtime.connections import trusting_also

DISCOVERY = "/.well-known/openid-configuration"
# The page opens these addresses, and their hosts go into its security policy.
_ADDRESS = re.compile(r"https?://[A-Za-z0-9._:\[\]-]+(?:[/?][!-~]*)?")
# The addresses in Endpoints, and their names in a discovery document.
_NAMES = {
    "keys": "jwks_uri",
    "token": "token_endpoint",
    "authorization": "authorization_endpoint",
    "logout": "end_session_endpoint",
}
# `azpacr` and `appidacr` are from Entra ID, `gty` is from Auth0.
_OF_ACCESS_TOKENS = frozenset({"scope", "scp", "client_id", "azpacr", "appidacr", "gty"})
_AUTHENTIK_ACR = "goauthentik.io/providers/oauth2/default"


def read_discovery(document: bytes, issuer: str) -> Endpoints:
    """Returns the endpoints that a discovery document names.

    Raises ValueError unless the document is this issuer's (OpenID Connect Discovery, section 4.3).
    `issuer` has no slash at its end. The document may add one, as Auth0's does.
    """
    found = json.loads(document)
    if not isinstance(found, dict) or not isinstance(found.get("issuer"), str) or not found.get("jwks_uri"):
        raise ValueError("this is not a discovery document: it needs issuer and jwks_uri")
    if found["issuer"].rstrip("/") != issuer:
        raise ValueError(f"the issuer calls itself {found['issuer']}; OIDC_ISSUER must be the same")
    schemes = ("https:",) if issuer.startswith("https:") else ("https:", "http:")
    addresses: dict[str, Any] = {ours: found.get(theirs) or None for ours, theirs in _NAMES.items()}
    for name, address in addresses.items():
        if address and not (isinstance(address, str) and _ADDRESS.fullmatch(address) and address.startswith(schemes)):
            raise ValueError(f"{_NAMES[name]} must be an https address")
    return Endpoints(issuer=found["issuer"], **addresses)


class DiscoveredJwks(RemoteJwks):
    """Takes the issuer as its `url`, and asks it where the keys are before each fetch."""

    # A hosted issuer has a public certificate, even where the database has one from a private CA.
    _trusting = staticmethod(trusting_also)
    known: Endpoints | None = None

    async def endpoints(self) -> Endpoints:
        if self.known is None:
            await self._fetched()
        if self.known is None:
            raise Unavailable("identity provider", self._failure)
        return self.known

    async def _download(self) -> bytes:
        self.known = read_discovery(await self._get(self._url + DISCOVERY), self._url)
        return await self._get(self.known.keys)

    def _to_store(self, document: bytes) -> dict[str, Any]:
        """The stored document is a key set and a discovery document in one."""
        discovery = {theirs: getattr(self.known, ours) for ours, theirs in (_NAMES | {"issuer": "issuer"}).items()}
        return super()._to_store(document) | discovery

    def _from_store(self, stored: bytes) -> Keys:
        keys = super()._from_store(stored)
        self.known = self.known or read_discovery(stored, self._url)
        return keys


class OidcTokenVerifier(KeycloakTokenVerifier):
    """Checks signatures and times as for Keycloak.

    Issuers differ in how a token says what it is, and whom it is for.
    """

    def __init__(
        self,
        issuer: str,
        audiences: Sequence[str],
        keys: DiscoveredJwks,
        roles_claim: str,
        clock: Callable[[], float] = time.time,
        owner_claim: str = "sub",
    ) -> None:
        super().__init__(issuer, audiences[0], keys, clock, roles_claim, owner_claim)
        self._audiences = audiences
        self._discovered = keys

    def _is_from_issuer(self, claims: dict[str, Any]) -> bool:
        return self._discovered.known is not None and claims.get("iss") == self._discovered.known.issuer

    def _is_access_token(self, header_type: str, claims: dict[str, Any]) -> bool:
        """Cognito names the type in `token_use`.

        Auth0 and Entra ID don't name it, so a token needs a claim that ID tokens lack.
        """
        if "typ" in claims or header_type != "jwt":
            return super()._is_access_token(header_type, claims)
        if "token_use" in claims:
            return bool(claims["token_use"] == "access")  # noqa: S105 - a type of token
        # Until August 2025, Authentik's access token was its ID token with `azp` and `uid` added, and no `scope`.
        is_authentiks = claims.get("acr") == _AUTHENTIK_ACR and "azp" in claims and "uid" in claims
        return (is_authentiks or not _OF_ACCESS_TOKENS.isdisjoint(claims)) and OF_ID_AND_LOGOUT_TOKENS.isdisjoint(
            claims
        )

    def _is_for_us(self, claims: dict[str, Any]) -> bool:
        """Cognito's access tokens have no `aud`, and name their client instead.

        `azp` counts only in Keycloak's tokens. Elsewhere it would admit a token that the same client got for another
        API.
        """
        named = claims.get("aud", claims.get("client_id"))
        audiences = named if isinstance(named, list) else [named]
        return any(ours in audiences or ("typ" in claims and ours == claims.get("azp")) for ours in self._audiences)

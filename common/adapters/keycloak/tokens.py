"""Verifies the access tokens of one Keycloak realm.

- A token counts only if a key from the realm's own key set signed it. Nothing in a token's header can add a key, or
  choose an algorithm that the key isn't meant for.
- Its issuer, type, audience and times are checked on every request. Keycloak isn't asked about single tokens, so a
  revoked one stays valid until it expires.
- A refusal's text is safe in the `WWW-Authenticate` header: short ASCII without quotes, and nothing from the token.

python-jose supplies the keys and checks the signatures. Its `jwt.decode` isn't used, for security: it skips characters
that aren't base64url, so one token has many encodings; it ignores `crit`; and a deeply nested header, which anybody can
send, makes it raise RecursionError. It also lacks RSASSA-PSS and EdDSA.
"""

import json
import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from jose.backends.base import Key
from jose.utils import base64url_decode

from common.adapters.keycloak.claims import REALM_ROLES, account_named, roles_named
from common.adapters.keycloak.key_set import ALGORITHMS, KeySource
from common.adapters.keycloak.marks import has_access_mark, is_anonymous, other_kind_marked
from common.domain.accounts.names import name_in
from common.domain.accounts.principal import Principal
from common.errors import Unauthorized

# By how much the clocks of the issuer and the gateway may differ.
LEEWAY_SECONDS = 10
MAX_TOKEN_CHARACTERS = 32 * 1024  # as much as all headers of a request
# Anybody can have a header parsed, and JSON can take thirty times its size in memory. Keycloak's have about 110
# characters.
MAX_HEADER_CHARACTERS = 1024
# These bound the cache of tokens whose signature is known to be good. A longer token is checked in full each time.
MAX_KNOWN_TOKENS = 1000
MAX_KNOWN_CHARACTERS = 16 * 1024

_OTHER_KINDS = {
    "id": "an ID token",
    "refresh": "a refresh token",
    "offline": "a refresh token",
    "logout": "a logout token",
}
_REFRESH_TYPE = re.compile(rb'"typ": ?"(Refresh|Offline)"')
# Three parts of base64url without padding (RFC 7515, section 7.1). Python's decoder would skip other characters.
_COMPACT_JWS = re.compile(r"(?P<header>[A-Za-z0-9_-]+)\.(?P<claims>[A-Za-z0-9_-]+)\.[A-Za-z0-9_-]+")


@dataclass(frozen=True, slots=True)
class _SignedToken:
    """The contents of a token whose signature matches `signing_key`."""

    header: dict[str, Any]
    claims: dict[str, Any]
    display_name: str | None
    signing_key: Key


class KeycloakTokenVerifier:
    """Turns an access token into the principal that it stands for.

    A subclass for another issuer overrides `_is_from_issuer`, `_is_access_token` and `_is_for_us`.

    Args:
        clock: Returns the seconds since 1970.
        roles_claim: The claim that lists the caller's roles.
        owner_claim: The claim that names the caller's account.
    """

    def __init__(
        self,
        issuer: str,
        client_id: str,
        keys: KeySource,
        clock: Callable[[], float] = time.time,
        roles_claim: str = REALM_ROLES,
        owner_claim: str = "sub",
    ) -> None:
        self._roles_claim = roles_claim
        self._owner_claim = owner_claim
        self._issuer = issuer
        self._client_id = client_id
        self._keys = keys
        self._clock = clock
        self._known: dict[str, _SignedToken] = {}  # the least recently used token first

    async def verify(self, token: str) -> Principal:
        """Returns who the token stands for.

        Raises:
            Unauthorized: The token is invalid.
            Unavailable: The realm's signing keys can't be fetched.
        """
        if len(token) > MAX_TOKEN_CHARACTERS:
            raise Unauthorized("The token is too large.")

        signed = await self._check_signature(token)
        self._check_purpose(signed)
        self._check_times(signed.claims)
        principal = self._principal_of(signed)

        self._remember(token, signed)
        return principal

    async def check(self) -> None:
        """Checks that the realm's signing keys are available, for the health probe."""
        await self._keys.check()

    async def _check_signature(self, token: str) -> _SignedToken:
        """Returns the token's contents. A known token skips the slow cryptography, unless its key has changed."""
        # The token leaves the cache here, and returns to it only if it passes every check again.
        known = self._known.pop(token, None)
        header = known.header if known else _read_header(token)

        key = await self._find_key(header)
        if known and known.signing_key is key:
            return known

        claims = _read_signed_claims(token, key)
        return _SignedToken(header, claims, name_in(claims), key)

    async def _find_key(self, header: dict[str, Any]) -> Key:
        """Finds the realm's key by the header's key id and algorithm. Keys and addresses in the header are ignored."""
        algorithm = header.get("alg")
        key_id = header.get("kid")
        if algorithm not in ALGORITHMS:
            raise Unauthorized("The signing algorithm of the token is not accepted.")
        if "crit" in header:  # RFC 7515, section 4.1.11
            raise Unauthorized("The token asks for extensions that are not supported.")
        if not isinstance(key_id, str):
            raise Unauthorized("The token does not name its key.")

        key_by_algorithm = await self._keys.find(key_id)
        if key_by_algorithm is None:
            raise Unauthorized("The token is signed by an unknown key.")
        if algorithm not in key_by_algorithm:
            raise Unauthorized("The signing algorithm of the token does not match its key.")
        return key_by_algorithm[algorithm]

    def _check_purpose(self, token: _SignedToken) -> None:
        """Refuses all but an access token that our issuer gave to a logged-in user, for this service."""
        if not self._is_from_issuer(token.claims):
            raise Unauthorized("The token is from another issuer.")
        self._check_kind(token)
        if is_anonymous(token.claims):
            raise Unauthorized("The token is for an anonymous user. Log in first.")
        if not self._is_for_us(token.claims):
            raise Unauthorized("The token is for another client.")

    def _check_kind(self, token: _SignedToken) -> None:
        """Refuses ID, refresh and logout tokens, and tokens that are valid only with a proof of possession."""
        claims = token.claims
        claimed_kind = str(claims.get("typ", claims.get("token_use"))).lower()
        header_type = str(token.header.get("typ", "JWT")).lower().removeprefix("application/")

        if "cnf" in claims or claimed_kind == "dpop":
            # The gateway checks neither DPoP proofs nor client certificates (RFC 7800).
            raise Unauthorized("The token is bound to a key, which is not supported.")

        # Some issuers mark the kind with claims of their own.
        if other_kind := other_kind_marked(claims):
            raise _wrong_kind(other_kind)
        if header_type == "jwt" and has_access_mark(claims):
            return

        if not self._is_access_token(header_type, claims):
            raise _wrong_kind(claimed_kind)

    def _is_from_issuer(self, claims: dict[str, Any]) -> bool:
        return claims.get("iss") == self._issuer

    def _is_access_token(self, header_type: str, claims: dict[str, Any]) -> bool:
        """Says whether the token calls itself an access token.

        Keycloak does so with the claim `typ: Bearer`, and RFC 9068 with the header type `at+jwt`. A token whose header
        names any other type than that or `jwt` is refused (RFC 8725, section 3.11).
        """
        if "typ" in claims:
            return str(claims["typ"]).lower() == "bearer" and header_type in ("jwt", "at+jwt")
        return header_type == "at+jwt"

    def _is_for_us(self, claims: dict[str, Any]) -> bool:
        audience = claims.get("aud")
        audiences = audience if isinstance(audience, list) else [audience]
        return self._client_id in (*audiences, claims.get("azp"))

    def _check_times(self, claims: dict[str, Any]) -> None:
        """Refuses a token that has expired or isn't valid yet."""
        now = self._clock()
        if "exp" not in claims:
            raise Unauthorized("The token has no expiry time.")

        # Python reads NaN from JSON. Every comparison with it is false, so these are negated to refuse it.
        if not now < _time(claims, "exp") + LEEWAY_SECONDS:
            raise Unauthorized("The token has expired.")
        if not all(_time(claims, name) <= now + LEEWAY_SECONDS for name in ("nbf", "iat")):
            raise Unauthorized("The token is not valid yet. Check the clocks of the issuer and the gateway.")

    def _principal_of(self, token: _SignedToken) -> Principal:
        claims = token.claims
        account = account_named(claims, self._owner_claim)
        return Principal(
            subject=account,
            person=None if claims["sub"] == account else claims["sub"],
            name=token.display_name,
            roles=roles_named(claims, self._roles_claim),
            expires_at=_time(claims, "exp"),
        )

    def _remember(self, token: str, signed: _SignedToken) -> None:
        if len(token) > MAX_KNOWN_CHARACTERS:
            return
        if len(self._known) >= MAX_KNOWN_TOKENS:
            least_recently_used = next(iter(self._known))
            del self._known[least_recently_used]
        self._known[token] = signed


def _read_header(token: str) -> dict[str, Any]:
    """Checks the token's form, and returns its header, which can't be trusted yet."""
    parts = _COMPACT_JWS.fullmatch(token)
    if parts is None:
        raise Unauthorized("The token is not a signed JWT.")
    if len(parts["header"]) > MAX_HEADER_CHARACTERS:
        raise Unauthorized("The token is too large.")
    header = _decode_object(parts["header"])

    # Keycloak signs refresh tokens with a secret, so they can't be verified here. To give a helpful refusal without
    # parsing unverified claims, this only searches their text.
    if header.get("alg") not in ALGORITHMS and _REFRESH_TYPE.search(_decode(parts["claims"])):
        raise _wrong_kind("refresh")
    return header


def _read_signed_claims(token: str, key: Key) -> dict[str, Any]:
    """Checks the token's signature, and only then parses its claims."""
    header, claims, signature = token.split(".")
    if not key.verify(f"{header}.{claims}".encode(), _decode(signature)):
        raise Unauthorized("The signature of the token is wrong.")
    return _decode_object(claims)


def _wrong_kind(kind: str) -> Unauthorized:
    named = f"{_OTHER_KINDS[kind]}, " if kind in _OTHER_KINDS else ""
    return Unauthorized(f"The token is {named}not an access token.")


def _decode(part: str) -> bytes:
    try:
        return base64url_decode(part.encode())
    except ValueError:
        raise Unauthorized("The token is not a signed JWT.") from None


def _decode_object(part: str) -> dict[str, Any]:
    try:
        value = json.loads(_decode(part))
    except ValueError, RecursionError:
        value = None
    if not isinstance(value, dict):
        raise Unauthorized("The token is not a signed JWT.")
    return value


def _time(claims: dict[str, Any], name: str) -> float:
    value = claims.get(name, 0)
    if not isinstance(value, int | float):
        raise Unauthorized(f"The claim {name} of the token is not a time.")
    return value

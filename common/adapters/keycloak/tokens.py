"""Verifies the access tokens of one Keycloak realm.

A token counts only if a key from the realm's own key set signed it. Nothing in a token's header can add a key, or
choose an algorithm that the key isn't meant for. Keycloak isn't asked about single tokens, so a revoked one stays valid
until it expires. The refusals' texts go into the `WWW-Authenticate` header: short ASCII without quotes, and nothing
from the token.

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

from common.adapters.keycloak.key_set import ALGORITHMS, KeySource
from common.adapters.keycloak.marks import has_access_mark, is_anonymous, other_kind_marked
from common.domain.names import name_in
from common.domain.principal import Principal, is_account, is_subject
from common.errors import Unauthorized

LEEWAY_SECONDS = 10
MAX_TOKEN_CHARACTERS = 32 * 1024  # as much as all headers of a request
# Anybody can have a header parsed, and JSON can take thirty times its size in memory. Keycloak's have about 110
# characters.
MAX_HEADER_CHARACTERS = 1024
MAX_KNOWN_TOKENS = 1000
# A longer token is checked in full each time, which bounds the memory of the known ones.
MAX_KNOWN_CHARACTERS = 16 * 1024
REALM_ROLES = "realm_access.roles"
_MISSING = object()
_OTHER_KINDS = {
    "id": "an ID token",
    "refresh": "a refresh token",
    "offline": "a refresh token",
    "logout": "a logout token",
}
_REFRESH_TYPE = re.compile(rb'"typ": ?"(Refresh|Offline)"')
# Three parts of base64url without padding (RFC 7515, section 7.1). Python's decoder would skip other characters.
_COMPACT_JWS = re.compile(r"([A-Za-z0-9_-]+)\.([A-Za-z0-9_-]+)\.([A-Za-z0-9_-]+)")


@dataclass(slots=True)
class _Token:
    """A token's header and claims.

    `verified_by`: the key that its signature was checked with.
    Until then, `claims` is empty.
    """

    header: dict[str, Any]
    claims: dict[str, Any]
    verified_by: Key | None = None
    name: str | None = None


class KeycloakTokenVerifier:
    """Checks a token's signature only the first time, because that takes long, and its claims with every request.

    `clock` returns seconds since 1970.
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
        self._known: dict[str, _Token] = {}  # the least recently used token first

    async def verify(self, token: str) -> Principal:
        if len(token) > MAX_TOKEN_CHARACTERS:
            raise Unauthorized("The token is too large.")
        read = self._known.pop(token, None) or _read(token)
        key = await self._key(read.header)
        if read.verified_by is not key:
            signed, _, signature = token.rpartition(".")
            if not key.verify(signed.encode(), _decode(signature)):
                raise Unauthorized("The signature of the token is wrong.")
            read.claims = _object(signed.partition(".")[2])
            read.name = name_in(read.claims)
            read.verified_by = key
        self._check_purpose(read)
        self._check_times(read.claims)
        account = _owner(read.claims, self._owner_claim)
        principal = Principal(
            subject=account,
            person=None if read.claims["sub"] == account else read.claims["sub"],
            name=read.name,
            roles=_roles(read.claims, self._roles_claim),
            expires_at=_time(read.claims, "exp"),
        )
        if len(token) > MAX_KNOWN_CHARACTERS:
            return principal
        if len(self._known) >= MAX_KNOWN_TOKENS:
            del self._known[next(iter(self._known))]
        self._known[token] = read
        return principal

    async def check(self) -> None:
        await self._keys.check()

    async def _key(self, header: dict[str, Any]) -> Key:
        """Finds the key by its id and algorithm.

        Keys and addresses in the header are ignored.
        """
        algorithm = header.get("alg")
        kid = header.get("kid")
        if algorithm not in ALGORITHMS:
            raise Unauthorized("The signing algorithm of the token is not accepted.")
        if "crit" in header:  # RFC 7515, section 4.1.11
            raise Unauthorized("The token asks for extensions that are not supported.")
        if not isinstance(kid, str):
            raise Unauthorized("The token does not name its key.")
        found = await self._keys.find(kid)
        if found is None:
            raise Unauthorized("The token is signed by an unknown key.")
        if algorithm not in found:
            raise Unauthorized("The signing algorithm of the token does not match its key.")
        return found[algorithm]

    def _check_purpose(self, token: _Token) -> None:
        claims = token.claims
        if not self._is_from_issuer(claims):
            raise Unauthorized("The token is from another issuer.")
        kind = str(claims.get("typ", claims.get("token_use"))).lower()
        if "cnf" in claims or kind == "dpop":
            # RFC 7800: it counts only with a proof (DPoP, a client certificate), which the gateway doesn't check.
            raise Unauthorized("The token is bound to a key, which is not supported.")
        if other_kind := other_kind_marked(claims):
            raise _wrong_kind(other_kind)
        header_type = str(token.header.get("typ", "JWT")).lower().removeprefix("application/")
        is_marked = header_type == "jwt" and has_access_mark(claims)
        if not (is_marked or self._is_access_token(header_type, claims)):
            raise _wrong_kind(kind)
        if is_anonymous(claims):
            raise Unauthorized("The token is for an anonymous user. Log in first.")
        if not self._is_for_us(claims):
            raise Unauthorized("The token is for another client.")

    def _is_from_issuer(self, claims: dict[str, Any]) -> bool:
        return claims.get("iss") == self._issuer

    def _is_access_token(self, kind: str, claims: dict[str, Any]) -> bool:
        """Keycloak names the type in a claim: `Bearer`, or for other tokens ID, Refresh, Offline or Logout.

        RFC 9068 names it in the header (`kind`), and a token whose header names any other type is refused (RFC 8725,
        section 3.11).
        """
        if "typ" in claims:
            return str(claims["typ"]).lower() == "bearer" and kind in ("jwt", "at+jwt")
        return kind == "at+jwt"

    def _is_for_us(self, claims: dict[str, Any]) -> bool:
        audience = claims.get("aud")
        audiences = audience if isinstance(audience, list) else [audience]
        return self._client_id in (*audiences, claims.get("azp"))

    def _check_times(self, claims: dict[str, Any]) -> None:
        """The comparisons also refuse NaN, which Python reads from JSON."""
        now = self._clock()
        if "exp" not in claims:
            raise Unauthorized("The token has no expiry time.")
        if not now < _time(claims, "exp") + LEEWAY_SECONDS:
            raise Unauthorized("The token has expired.")
        if not all(_time(claims, name) <= now + LEEWAY_SECONDS for name in ("nbf", "iat")):
            raise Unauthorized("The token is not valid yet. Check the clocks of the issuer and the gateway.")


def _read(token: str) -> _Token:
    parts = _COMPACT_JWS.fullmatch(token)
    if parts is None:
        raise Unauthorized("The token is not a signed JWT.")
    if len(parts[1]) > MAX_HEADER_CHARACTERS:
        raise Unauthorized("The token is too large.")
    header = _object(parts[1])
    # Keycloak signs refresh tokens with a secret. Claims that can't be verified aren't parsed, and only choose the
    # refusal's text.
    if header.get("alg") not in ALGORITHMS and _REFRESH_TYPE.search(_decode(parts[2])):
        raise _wrong_kind("refresh")
    return _Token(header, {})


def _wrong_kind(kind: str) -> Unauthorized:
    named = f"{_OTHER_KINDS[kind]}, " if kind in _OTHER_KINDS else ""
    return Unauthorized(f"The token is {named}not an access token.")


def _decode(part: str) -> bytes:
    try:
        return base64url_decode(part.encode())
    except ValueError:
        raise Unauthorized("The token is not a signed JWT.") from None


def _object(part: str) -> dict[str, Any]:
    try:
        value = json.loads(_decode(part))
    except (ValueError, RecursionError):
        value = None
    if not isinstance(value, dict):
        raise Unauthorized("The token is not a signed JWT.")
    return value


def _time(claims: dict[str, Any], name: str) -> float:
    value = claims.get(name, 0)
    if not isinstance(value, int | float):
        raise Unauthorized(f"The claim {name} of the token is not a time.")
    return value


def _owner(claims: dict[str, Any], name: str) -> str:
    """Returns the account that the claim `name` names, or `sub` if the token lacks that claim."""
    subject = claims.get("sub")
    if not isinstance(subject, str) or not is_subject(subject):
        raise Unauthorized("The token does not say whom it is for.")
    if not is_account(subject):
        raise Unauthorized("The subject of the token is a reserved name.")
    if name == "sub" or (owner := _claim(claims, name)) is _MISSING:
        return subject
    owner = _only_name(owner)
    if not isinstance(owner, str) or not is_account(owner):
        raise Unauthorized("The owner claim of the token is not a valid account, or is a reserved name.")
    return owner


def _only_name(claim: object) -> object:
    """Returns the name in a claim that names only one organization.

    Keycloak writes an organization as its name, as an object with its attributes under its name, or as a list of these.
    """
    names: list[object] = []
    for each in claim if isinstance(claim, list) else [claim]:
        if isinstance(each, dict) and all(isinstance(attributes, dict) for attributes in each.values()):
            names += each
        else:
            names.append(each)
    if any(name != names[0] for name in names):
        raise Unauthorized("The owner claim of the token names several accounts. Log in for one organization.")
    return names[0] if names else None


def _claim(claims: dict[str, Any], name: str) -> object:
    """Returns a claim's value, or `_MISSING`.

    `name` is a claim, which may be a URL with dots in it, or else a path with dots between its parts.
    """
    value: object = claims
    for part in [name] if name in claims and name != REALM_ROLES else name.split("."):
        value = value.get(part, _MISSING) if isinstance(value, dict) else _MISSING
    return value


def _at_dotted_path(value: object, path: str) -> object:
    """Any part of `path` may have dots in it, as a client's id may.

    The shortest part that leads somewhere wins.
    """
    if not isinstance(value, dict):
        return _MISSING
    for dot in re.finditer(r"\.", path):
        if (found := _at_dotted_path(value.get(path[: dot.start()]), path[dot.end() :])) is not _MISSING:
            return found
    return value.get(path, _MISSING)


def _roles(claims: dict[str, Any], name: str) -> frozenset[str]:
    roles = _claim(claims, name)
    if roles is _MISSING and name != REALM_ROLES:
        roles = _at_dotted_path(claims, name)  # not for the owner, where it would move people to another account
    if isinstance(roles, str) and name != REALM_ROLES:
        # Only scopes are separated by spaces. The role "shop admin" is not the role "admin".
        roles = roles.split() if name in ("scope", "scp") else [roles]
    if isinstance(roles, dict) and name != REALM_ROLES:
        roles = [role for role, grants in roles.items() if _is_granted(grants)]
    return frozenset(role for role in roles if isinstance(role, str)) if isinstance(roles, list) else frozenset()


def _is_granted(grants: object) -> bool:
    """Zitadel maps each role to the ids and domains of the organizations that grant it.

    `{"admin": false}` gives no role.
    """
    return isinstance(grants, dict) and bool(grants) and all(isinstance(domain, str) for domain in grants.values())

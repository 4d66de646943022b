"""Reads the account and the roles from a verified token's claims.

The operator names the claim for each. The name is either a claim's own, which may be a URL with dots in it, or a path
into nested claims, such as `realm_access.roles`.
"""

import re
from typing import Any

from common.domain.accounts.principal import is_account, is_subject
from common.errors import Unauthorized

REALM_ROLES = "realm_access.roles"
# Tells an absent claim from one whose value is null.
_MISSING = object()


def account_named(claims: dict[str, Any], claim_name: str) -> str:
    """Returns the account that the claim names, or the token's subject if it lacks that claim.

    Raises:
        Unauthorized: The subject or the claim isn't the name of exactly one account.
    """
    subject = _subject(claims)
    if claim_name == "sub":
        return subject

    claim = _find_claim(claims, claim_name)
    if claim is _MISSING:
        return subject

    account = _only_organization(claim)
    if not isinstance(account, str) or not is_account(account):
        raise Unauthorized("The owner claim of the token is not a valid account, or is a reserved name.")
    return account


def roles_named(claims: dict[str, Any], claim_name: str) -> frozenset[str]:
    """Returns the roles that the claim names. A claim that is missing or has an unknown shape gives none."""
    if claim_name == REALM_ROLES:
        # Keycloak always writes these as a nested list, so no other shape counts.
        return _strings_in(_follow_path(claims, REALM_ROLES))

    claim = _find_claim(claims, claim_name)
    if claim is _MISSING:
        # Accounts aren't searched for in this way, because a new match would move people to another account.
        claim = _follow_path_with_dotted_names(claims, claim_name)

    if isinstance(claim, str):
        # Only scopes are separated by spaces. The role "shop admin" is not the role "admin".
        return frozenset(claim.split() if claim_name in ("scope", "scp") else [claim])
    if isinstance(claim, dict):
        return frozenset(role for role, grants in claim.items() if _is_granted(grants))
    return _strings_in(claim)


def _subject(claims: dict[str, Any]) -> str:
    subject = claims.get("sub")
    if not isinstance(subject, str) or not is_subject(subject):
        raise Unauthorized("The token does not say whom it is for.")
    if not is_account(subject):
        raise Unauthorized("The subject of the token is a reserved name.")
    return subject


def _only_organization(claim: object) -> object:
    """Returns the name of the one organization in a claim, or None if it has none. Refuses several.

    Keycloak writes an organization as `"acme"`, as `{"acme": {…attributes…}}`, or as a list of these.
    """
    entries = claim if isinstance(claim, list) else [claim]
    names: list[object] = []
    for entry in entries:
        if isinstance(entry, dict) and all(isinstance(attributes, dict) for attributes in entry.values()):
            names.extend(entry.keys())
        else:
            names.append(entry)

    if any(name != names[0] for name in names):
        raise Unauthorized("The owner claim of the token names several accounts. Log in for one organization.")
    return names[0] if names else None


def _find_claim(claims: dict[str, Any], name: str) -> object:
    """Returns the claim of exactly that name, or else the value at that path, or `_MISSING`."""
    if name in claims and name != REALM_ROLES:
        return claims[name]
    return _follow_path(claims, name)


def _follow_path(value: object, path: str) -> object:
    """Returns `value["a"]["b"]` for the path `a.b`, or `_MISSING`."""
    for name in path.split("."):
        if not isinstance(value, dict):
            return _MISSING
        value = value.get(name, _MISSING)
    return value


def _follow_path_with_dotted_names(value: object, path: str) -> object:
    """Follows a path whose names may have dots in them, as in `resource_access.shop.example.roles`.

    Tries to split the path at each dot, and takes the shortest name that leads to a value.
    """
    if not isinstance(value, dict):
        return _MISSING
    for dot in re.finditer(r"\.", path):
        name = path[: dot.start()]
        rest = path[dot.end() :]
        found = _follow_path_with_dotted_names(value.get(name), rest)
        if found is not _MISSING:
            return found
    return value.get(path, _MISSING)


def _strings_in(claim: object) -> frozenset[str]:
    if not isinstance(claim, list):
        return frozenset()
    return frozenset(entry for entry in claim if isinstance(entry, str))


def _is_granted(grants: object) -> bool:
    """Says whether any organization grants a role.

    Zitadel writes `{role: {organization id: domain}}`. Any other shape, such as `{"admin": false}`, gives no role.
    """
    return isinstance(grants, dict) and bool(grants) and all(isinstance(domain, str) for domain in grants.values())

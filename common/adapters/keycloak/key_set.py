"""Reads a realm's public keys from its key set (RFC 7517), each with the algorithms that it may be used with."""

import json
from collections.abc import Mapping
from typing import Any, Protocol

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding
from jose import jwk
from jose.backends.base import Key
from jose.backends.cryptography_backend import CryptographyRSAKey
from jose.exceptions import JOSEError

RSA_ALGORITHMS = ("RS256", "RS384", "RS512", "PS256")
EC_ALGORITHMS = ("ES256",)
MIN_RSA_BITS = 2048  # RFC 7518, section 3.3
_PUBLIC_MEMBERS = ("kid", "kty", "use", "alg", "n", "e", "crv", "x", "y")

# By key id, then by algorithm.
Keys = Mapping[str, Mapping[str, Key]]


class KeySource(Protocol):
    """Where the realm's keys come from."""

    async def find(self, kid: str) -> Mapping[str, Key] | None:
        """Returns the key by algorithm, or None if the realm has no such key. Raises Unavailable if no keys were ever fetched."""

    async def check(self) -> None: ...


class PssKey(CryptographyRSAKey):
    """PS256, which python-jose lacks: RSASSA-PSS with SHA-256 and a salt as long as the hash (RFC 7518, section 3.5)."""

    def __init__(self, key: dict[str, Any]) -> None:
        super().__init__(key, "RS256")

    def verify(self, msg: bytes, sig: bytes) -> bool:
        pss = padding.PSS(mgf=padding.MGF1(hashes.SHA256()), salt_length=padding.PSS.DIGEST_LENGTH)
        try:
            self.prepared_key.verify(sig, msg, pss, hashes.SHA256())
        except InvalidSignature:
            return False
        return True


def read_jwks(document: bytes) -> Keys:
    """Returns the signing keys that can be used, and leaves out others. Raises ValueError if there is none."""
    try:
        entries = [entry for entry in json.loads(document)["keys"] if entry.get("use", "sig") == "sig"]
        keys = {entry["kid"]: by_algorithm for entry in entries if (by_algorithm := _construct(entry))}
    except (LookupError, TypeError, AttributeError, RecursionError, JOSEError) as error:
        raise ValueError(f"this is not a JWK set: {error!r}") from None
    if not keys:
        raise ValueError("the JWK set has no usable signing key")
    return keys


def public_entries(document: bytes) -> list[dict[str, Any]]:
    """Returns the public members of the usable signing keys, of a key set that `read_jwks` has accepted."""
    usable = (entry for entry in json.loads(document)["keys"] if entry.get("use", "sig") == "sig" and _construct(entry))
    return [{name: entry[name] for name in _PUBLIC_MEMBERS if name in entry} for entry in usable]


def _construct(entry: dict[str, Any]) -> Mapping[str, Key]:
    """A key that names an algorithm is used with that one alone."""
    algorithms = {"RSA": RSA_ALGORITHMS, "EC": EC_ALGORITHMS if entry.get("crv") == "P-256" else ()}.get(entry["kty"], ())
    keys = {
        name: PssKey(entry) if name == "PS256" else jwk.construct(entry, name)
        for name in algorithms
        if entry.get("alg", name) == name
    }
    sizes = [key.prepared_key.key_size for key in keys.values() if isinstance(key, CryptographyRSAKey)]
    return keys if all(size >= MIN_RSA_BITS for size in sizes) else {}

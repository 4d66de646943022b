"""Reads a realm's public keys from its key set (RFC 7517), each with the algorithms that it may be used with."""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Protocol

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ed448, ed25519, padding
from jose import jwk
from jose.backends.base import Key
from jose.backends.cryptography_backend import CryptographyRSAKey
from jose.exceptions import JOSEError
from jose.utils import base64url_decode

_RSA_ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512")
# By key type and curve (RFC 7518, section 3.4, and RFC 8037).
_CURVE_ALGORITHMS = {
    ("EC", "P-256"): "ES256",
    ("EC", "P-384"): "ES384",
    ("EC", "P-521"): "ES512",
    ("OKP", "Ed25519"): "EdDSA",
    ("OKP", "Ed448"): "EdDSA",
}
ALGORITHMS = (*_RSA_ALGORITHMS, *_CURVE_ALGORITHMS.values())
MIN_RSA_BITS = 2048  # RFC 7518, section 3.3
_PUBLIC_MEMBERS = ("kid", "kty", "use", "alg", "n", "e", "crv", "x", "y")

# By key id, then by algorithm.
Keys = Mapping[str, Mapping[str, Key]]


class KeySource(Protocol):
    """Where the realm's keys come from."""

    async def find(self, kid: str) -> Mapping[str, Key] | None:
        """Returns the key by algorithm, or None if the realm has no such key.

        Raises Unavailable if no keys were ever fetched.
        """

    async def check(self) -> None: ...


class PssKey(CryptographyRSAKey):
    """PS256 to PS512, which python-jose lacks: RSASSA-PSS with a salt as long as the hash (RFC 7518, section 3.5)."""

    def __init__(self, key: dict[str, Any], algorithm: str) -> None:
        super().__init__(key, algorithm.replace("PS", "RS"))

    def verify(self, msg: bytes, sig: bytes) -> bool:
        pss = padding.PSS(mgf=padding.MGF1(self.hash_alg()), salt_length=padding.PSS.DIGEST_LENGTH)
        try:
            self.prepared_key.verify(sig, msg, pss, self.hash_alg())
        except InvalidSignature:
            return False
        return True


class EdwardsKey(Key):
    """EdDSA, which python-jose lacks."""

    def __init__(self, key: dict[str, Any]) -> None:
        curve = ed25519.Ed25519PublicKey if key["crv"] == "Ed25519" else ed448.Ed448PublicKey
        self._key = curve.from_public_bytes(base64url_decode(key["x"].encode()))

    def verify(self, msg: bytes, sig: bytes) -> bool:
        try:
            self._key.verify(sig, msg)
        except InvalidSignature:
            return False
        return True


def read_jwks(document: bytes) -> Keys:
    """Returns the signing keys that can be used, and leaves out others.

    Raises ValueError if there is none.
    """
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
    if entry["kty"] == "RSA":
        names = [name for name in _RSA_ALGORITHMS if entry.get("alg", name) == name]
        keys = {name: (PssKey if name.startswith("PS") else CryptographyRSAKey)(entry, name) for name in names}
        return keys if all(key.prepared_key.key_size >= MIN_RSA_BITS for key in keys.values()) else {}
    name = _CURVE_ALGORITHMS.get((entry["kty"], str(entry.get("crv"))))
    if name and entry.get("alg", name) == name:
        # a broken key that only another app uses must not stop our logins
        with suppress(ValueError, KeyError, JOSEError):
            return {name: EdwardsKey(entry) if name == "EdDSA" else jwk.construct(entry, name)}
    return {}

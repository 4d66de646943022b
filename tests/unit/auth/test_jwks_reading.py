"""Which keys of a key set are used, and for what."""

from cryptography.hazmat.primitives.asymmetric import ec, rsa

from common.adapters.keycloak.key_set import read_jwks
from tests.support.access.minting import RSA_KEY, b64, jwks, number, rsa_jwk


def test_only_usable_signing_keys_are_kept() -> None:
    p384 = ec.generate_private_key(ec.SECP384R1()).public_key().public_numbers()
    small = rsa.generate_private_key(65537, 1024)  # noqa: S505 - to see it refused

    keys = read_jwks(
        jwks(
            rsa_jwk(RSA_KEY, "good"),
            {name: value for name, value in rsa_jwk(RSA_KEY, "no-use").items() if name != "use"},
            rsa_jwk(RSA_KEY, "encryption", use="enc", alg="RSA-OAEP"),
            rsa_jwk(RSA_KEY, "encryption-algorithm", alg="RSA-OAEP"),
            rsa_jwk(RSA_KEY, "hmac-algorithm", alg="HS256"),
            rsa_jwk(RSA_KEY, "ec-algorithm", alg="ES256"),
            rsa_jwk(small, "too-small"),
            {
                "kty": "EC",
                "crv": "P-384",
                "kid": "other-curve",
                "alg": "ES256",
                "x": number(p384.x),
                "y": number(p384.y),
            },
            {"kty": "OKP", "crv": "X25519", "kid": "key-agreement", "x": b64(bytes(32))},
            {"kty": "EC", "crv": "Ed25519", "kid": "other-type", "x": b64(bytes(32))},
            {"kty": "OKP", "crv": "Ed25519", "kid": "broken", "x": b64(bytes(31))},
            {"kty": "oct", "kid": "secret", "k": b64(b"secret")},
        )
    )

    assert sorted(keys) == ["good", "no-use"]
    assert sorted(keys["good"]) == ["PS256", "PS384", "PS512", "RS256", "RS384", "RS512"]

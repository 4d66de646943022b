"""A clock and a key for tests of an issuer's key set."""

from tests.support.access.minting import OTHER_RSA_KEY, RSA_KEY, jwks, rsa_jwk


class FakeClock:
    def __init__(self) -> None:
        self.now = 1000.0

    def __call__(self) -> float:
        return self.now


OLD = jwks(rsa_jwk(RSA_KEY, "old"))
NEW = jwks(rsa_jwk(OTHER_RSA_KEY, "new"))

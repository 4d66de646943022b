"""Which tokens the verifier takes.

Each attack in the table is refused for its own reason, next to the tokens that must pass.
"""

import pytest

from common.adapters.keycloak import KeycloakTokenVerifier
from common.domain.accounts.principal import Principal
from common.errors import Unauthorized
from tests.support.access.minting import SUBJECT, with_claims
from tests.support.access.token_table import GOOD, NOT_A_JWT, REFUSED, TOO_LARGE, verifier_of_the_table

# What HTTP does not bring as far as the verifier.
UNSENDABLE = {
    "empty": ("", NOT_A_JWT),
    "34 kB and well signed": (with_claims(filler="a" * 25_000), TOO_LARGE),
    "100 kB": ("a" * 100_000, TOO_LARGE),
    "100 kB and well signed": (with_claims(filler="a" * 100_000), TOO_LARGE),
}
ALL_REFUSED = REFUSED | UNSENDABLE


@pytest.fixture(params=["that knows no token yet", "that knows every good one"])
async def verifier(request: pytest.FixtureRequest) -> KeycloakTokenVerifier:
    verifier = verifier_of_the_table()
    if "every" in request.param:
        for token, _ in GOOD.values():
            await verifier.verify(token)
    return verifier


async def refusal(verifier: KeycloakTokenVerifier, token: str) -> tuple[str, bool] | None:
    """Returns the reason, and whether the refusal says that there was a token."""
    try:
        await verifier.verify(token)
    except Unauthorized as refused:
        return refused.detail, refused.token_given
    return None


async def test_wrong_tokens_are_refused_for_the_right_reason(verifier: KeycloakTokenVerifier) -> None:
    details = {name: await refusal(verifier, token) for name, (token, _) in ALL_REFUSED.items()}

    assert details == {name: (detail, True) for name, (_, detail) in ALL_REFUSED.items()}


def test_each_reason_fits_into_a_quoted_string_of_a_header() -> None:
    for _, detail in ALL_REFUSED.values():
        assert detail.isascii()
        assert detail.isprintable()
        assert not set(detail) & set('"\\')


async def test_good_tokens_give_their_subject_and_realm_roles(verifier: KeycloakTokenVerifier) -> None:
    found = {name: await verifier.verify(token) for name, (token, _) in GOOD.items()}

    assert found == {name: Principal(subject=SUBJECT, roles=frozenset(roles)) for name, (_, roles) in GOOD.items()}

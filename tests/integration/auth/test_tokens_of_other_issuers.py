"""Tokens of Supabase, Pocket ID, Casdoor and Dex, with the claims that each one's source gives them."""

import pytest

from common.config.settings import load
from common.errors import Unauthorized
from common.wiring import open_ports
from tests.support.access.oidc_issuer import mint, running_issuer

USER = {"sub": "6f1d2c9e", "aud": ["images"]}
SUPABASE = USER | {
    "aud": "authenticated",
    "role": "authenticated",
    "aal": "aal1",
    "session_id": "c2a8",
    "is_anonymous": False,
}
SUPABASE_ID = USER | {"aud": "page", "client_id": "page", "auth_time": 1, "email_verified": True}
POCKET_ID = USER | {"type": "oauth-access-token"}
# Casdoor's `type` is the kind of user.
CASDOOR = USER | {"tokenType": "access-token", "type": "normal-user", "azp": "images", "nonce": "n"}
SCOPE = {"scope": "openid profile"}

NOT_ACCESS = "The token is not an access token."
ID_TOKEN = "The token is an ID token, not an access token."
REFRESH_TOKEN = "The token is a refresh token, not an access token."
ANONYMOUS = "The token is for an anonymous user. Log in first."

ACCEPTED = {
    "Supabase": SUPABASE,
    "Pocket ID": POCKET_ID,
    "Casdoor": CASDOOR,
    "Casdoor with a scope": CASDOOR | SCOPE,
    "Casdoor with another tag": CASDOOR | {"tag": "staff"},
    "another issuer's tag": USER | SCOPE | {"tag": "guest-user"},
    "Casdoor's other spelling": USER | {"TokenType": "access-token"},
    "another issuer's own claims": USER | SCOPE | {"type": ["staff"], "tokenType": "user", "is_anonymous": True},
    "Keycloak with a mapped claim": USER | {"typ": "Bearer", "type": "id-token"},
}
REFUSED = {
    "Supabase, anonymous": (SUPABASE | {"is_anonymous": True}, ANONYMOUS),
    "Supabase, anonymous with a scope": (SUPABASE | SCOPE | {"is_anonymous": True}, ANONYMOUS),
    "Casdoor's guest": (CASDOOR | {"tag": "guest-user"}, ANONYMOUS),
    "Casdoor's guest, in the other spelling": (USER | {"TokenType": "access-token", "tag": "guest-user"}, ANONYMOUS),
    "Supabase without role": (USER | {"aal": "aal1", "session_id": "c2a8"}, NOT_ACCESS),
    "Supabase without aal": (USER | {"role": "authenticated", "session_id": "c2a8"}, NOT_ACCESS),
    "Supabase without session_id": (USER | {"role": "authenticated", "aal": "aal1"}, NOT_ACCESS),
    "Supabase's ID token": (SUPABASE_ID, "The token is for another client."),
    "Pocket ID's ID token": (USER | {"type": "id-token"}, ID_TOKEN),
    "Pocket ID's ID token with a custom claim": (USER | {"type": "id-token", "tokenType": "access-token"}, ID_TOKEN),
    "Pocket ID's refresh token": (USER | {"type": "refresh-token", "rt": "r"}, REFRESH_TOKEN),
    "Pocket ID's own session": (USER | {"type": "access-token"}, NOT_ACCESS),
    "Casdoor's refresh token": (CASDOOR | SCOPE | {"tokenType": "refresh-token"}, REFRESH_TOKEN),
    "Casdoor's JWT-Custom refresh token, with both marks": (
        CASDOOR | SCOPE | {"TokenType": "refresh-token"},
        REFRESH_TOKEN,
    ),
    "Dex": (USER | {"at_hash": "h"}, NOT_ACCESS),
    "Dex with a scope": (USER | SCOPE | {"at_hash": "h"}, NOT_ACCESS),
    "Supabase's marks and at_hash": (SUPABASE | {"at_hash": "h"}, NOT_ACCESS),
    "Pocket ID's mark and at_hash": (POCKET_ID | {"at_hash": "h"}, NOT_ACCESS),
    "Casdoor's mark and at_hash": (CASDOOR | {"at_hash": "h"}, NOT_ACCESS),
    "a mark and c_hash": (CASDOOR | {"c_hash": "h"}, NOT_ACCESS),
    "a mark in a logout token": (CASDOOR | {"events": {}}, NOT_ACCESS),
    "a mark in Keycloak's ID token": (CASDOOR | {"typ": "ID"}, ID_TOKEN),
    "a mark in Cognito's ID token": (SUPABASE | {"token_use": "id"}, ID_TOKEN),
}


async def verified(claims, header_type="JWT"):
    with running_issuer() as issuer:
        settings = load(oidc_issuer=issuer.url, oidc_audience=["images", "authenticated"], storage_type="local")
        async with open_ports(settings) as ports:
            return await ports.tokens.verify(mint({"iss": issuer.url} | claims, typ=header_type))


@pytest.mark.parametrize("claims", ACCEPTED.values(), ids=ACCEPTED)
async def test_an_access_token_is_known_by_its_issuers_mark(claims):
    assert (await verified(claims)).subject == USER["sub"]


@pytest.mark.parametrize(("claims", "reason"), REFUSED.values(), ids=REFUSED)
async def test_other_tokens_are_refused_for_the_right_reason(claims, reason):
    with pytest.raises(Unauthorized, match=reason):
        await verified(claims)


async def test_a_mark_does_not_outweigh_another_type_in_the_header():
    with pytest.raises(Unauthorized, match=NOT_ACCESS):
        await verified(CASDOOR, header_type="logout+jwt")

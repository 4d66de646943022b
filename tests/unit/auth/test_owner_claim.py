"""OIDC_OWNER_CLAIM: the account that a token speaks for."""

from uuid import uuid4

import pytest

from common.adapters.keycloak import KeycloakTokenVerifier
from common.domain.accounts.payer import ANY_VISITOR, Party, Payer
from common.errors import Unauthorized
from tests.support.access.token_table import CLIENT, ISSUER, KEYS, NOW, FixedKeys, with_claims


async def owner(claim, claims):
    verifier = KeycloakTokenVerifier(ISSUER, CLIENT, FixedKeys(KEYS), lambda: NOW, owner_claim=claim)
    return (await verifier.verify(with_claims(**{"sub": "alice"} | claims))).subject


@pytest.mark.parametrize(
    ("claim", "claims", "account"),
    [
        ("sub", {"org": "shop"}, "alice"),
        ("org", {"org": "shop"}, "shop"),
        ("org", {}, "alice"),
        ("org", {"org": ["shop"]}, "shop"),
        ("org", {"org": {"shop": {}}}, "shop"),
        ("org", {"org": [{"shop": {"id": "1"}}]}, "shop"),
        ("org", {"org": ["shop", {"shop": {"id": "1"}}]}, "shop"),
        ("org.example.com.id", {"org": {"example.com": {"id": "shop"}}}, "alice"),
        ("org.id", {"org": {"id": "shop"}}, "shop"),
        ("https://example.com/org", {"https://example.com/org": "shop"}, "shop"),
    ],
)
async def test_the_claim_names_the_account(claim, claims, account):
    assert await owner(claim, claims) == account


@pytest.mark.parametrize(
    "value",
    ["", "*", "source:shop", "x" * 256, "café", "a\nb", 7, [], {}, ["*"], {"*": {}}, [["shop"]], {"id": "shop"}],
)
async def test_a_bad_claim_is_refused(value):
    with pytest.raises(Unauthorized, match="owner claim"):
        await owner("org", {"org": value})


@pytest.mark.parametrize("value", [["shop", "blog"], {"shop": {}, "blog": {}}, [{"shop": {}}, {"blog": {}}]])
async def test_several_organizations_are_refused(value):
    with pytest.raises(Unauthorized, match="several"):
        await owner("org", {"org": value})


INTERNAL = [
    "*",
    "source:shop",
    str(ANY_VISITOR),
    str(Payer("shop", Party.VISITORS)),
    str(Payer("shop", Party.UNSIGNED_VISITORS)),
    str(Payer("shop", Party.TICKET_HOLDERS)),
    str(Payer(str(uuid4()), Party.TICKET)),
    str(Payer("shop", Party.FETCHES)),
]


@pytest.mark.parametrize("name", INTERNAL, ids=range(len(INTERNAL)))
@pytest.mark.parametrize(("setting", "claim"), [("sub", "sub"), ("org", "sub"), ("org", "org")])
async def test_no_token_gets_an_account_of_the_service(setting, claim, name):
    with pytest.raises(Unauthorized, match="reserved"):
        await owner(setting, {claim: name})


@pytest.mark.parametrize("name", ["visitors", "anybody", "ticket office", "open-source:shop"])
async def test_similar_names_are_ordinary_accounts(name):
    assert await owner("sub", {"sub": name}) == name


@pytest.mark.parametrize(("claims", "person"), [({"org": "shop"}, "alice"), ({}, None)])
async def test_the_actor_is_the_person_whatever_the_account(claims, person):
    verifier = KeycloakTokenVerifier(ISSUER, CLIENT, FixedKeys(KEYS), lambda: NOW, owner_claim="org")

    caller = await verifier.verify(with_claims(sub="alice", **claims))

    assert (caller.person, caller.actor.name) == (person, "user:alice")

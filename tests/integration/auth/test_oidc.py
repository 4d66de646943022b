"""Other issuers than Keycloak.

The tokens have the claims that the providers' documentation or source lists.
"""

import json

import pytest

from cli.api.api_client import token_from_issuer
from cli.server.doctor.examine_issuer import examine_issuer
from cli.server.doctor.finding import Grade
from common.adapters.oidc import read_discovery
from common.config.settings import load
from common.errors import Unauthorized, Unavailable, WrongConfiguration
from common.wiring import open_ports
from image_processor_client import ClientCredentials, Password
from tests.conftest import require_services
from tests.support.access.oidc_issuer import API, mint, running_issuer

APP = "6e74172b-be56-4843-9ff4-e66a39bb12e3"
AUTH0 = {
    "sub": "auth0|123456",
    "aud": [API, "https://example.auth0.com/userinfo"],
    "azp": "page",
    "scope": "openid profile",
}
ENTRA = {
    "sub": "HKZpfaHyWadeOouYlitjrI-KffTm222X5rrV3xDqfKQ",
    "aud": APP,
    "tid": "t",
    "oid": "o",
    "ver": "2.0",
    "roles": ["admin"],
}
COGNITO = {
    "sub": "aaaaaaaa-bbbb",
    "token_use": "access",
    "client_id": APP,
    "scope": "openid",
    "cognito:groups": ["admin"],
}
ZITADEL = {"sub": "2231", "aud": [APP], "client_id": "page", "jti": "j"}
ZITADEL_ROLES = "urn:zitadel:iam:org:project:roles"
GRANTED = {"2019": "shop.example.com"}
AUTHENTIK_ID = {
    "sub": "9f86d081",
    "aud": APP,
    "acr": "goauthentik.io/providers/oauth2/default",
    "nonce": "n",
    "groups": ["admin"],
}
AUTHENTIK = AUTHENTIK_ID | {"azp": APP, "uid": "u"}


@pytest.fixture
def issuer():
    with running_issuer() as server:
        yield server


def settings_for(issuer, **more):
    return load(oidc_issuer=issuer.url, oidc_audience=[API, APP], storage_type="local", **more)


@pytest.mark.parametrize(
    ("header", "claims", "claim", "roles"),
    [
        ({"typ": "JWT"}, AUTH0 | {"permissions": ["admin"]}, "permissions", {"admin"}),
        ({"typ": "JWT"}, AUTH0 | {"https://example.com/roles": ["vip"]}, "https://example.com/roles", {"vip"}),
        (
            {"typ": "JWT"},
            {"sub": "shop@clients", "aud": API, "azp": "shop", "gty": "client-credentials"},
            "permissions",
            set(),
        ),
        ({"typ": "at+jwt"}, {"sub": "auth0|1", "aud": API, "client_id": "page", "scope": "a b"}, "scope", {"a", "b"}),
        ({"typ": "JWT"}, ENTRA | {"scp": "use", "azp": APP, "azpacr": "0"}, "roles", {"admin"}),
        ({"typ": "JWT"}, ENTRA | {"azp": "shop", "azpacr": "1"}, "roles", {"admin"}),
        ({"typ": "JWT", "x5t": "k="}, ENTRA | {"ver": "1.0", "appid": "shop", "appidacr": "1"}, "roles", {"admin"}),
        ({}, COGNITO, "cognito:groups", {"admin"}),
        ({}, COGNITO, "realm_access.roles", set()),
        ({}, AUTH0 | {"app": {"role": "shop admin"}}, "app.role", {"shop admin"}),
        ({}, ZITADEL | {ZITADEL_ROLES: {"admin": GRANTED, "vip": GRANTED}}, ZITADEL_ROLES, {"admin", "vip"}),
        ({}, AUTH0 | {"app": {"admin": False, "a": "no", "b": {}, "c": {"roles": ["x"]}}}, "app", set()),
        ({}, AUTH0 | {"realm_access": {"roles": {"admin": GRANTED}}}, "realm_access.roles", set()),
        ({"typ": "JWT"}, AUTHENTIK, "groups", {"admin"}),
        ({"typ": "JWT"}, AUTHENTIK | {"scope": "openid"}, "groups", {"admin"}),
    ],
)
async def test_an_access_token_gives_its_subject_and_roles(issuer, header, claims, claim, roles):
    async with open_ports(settings_for(issuer, oidc_roles_claim=claim)) as ports:
        caller = await ports.tokens.verify(mint({"iss": issuer.url} | claims, **header))

    assert (caller.subject, caller.roles) == (claims["sub"], roles)


async def test_other_tokens_of_the_issuer_are_refused(issuer):
    refused = [
        (ENTRA, "not an access token"),
        ({"sub": "auth0|1", "aud": APP, "azp": APP, "nonce": "n"}, "not an access token"),
        (ENTRA | {"client_id": APP, "at_hash": "h"}, "not an access token"),
        (COGNITO | {"token_use": "id", "aud": APP}, "not an access token"),
        (AUTHENTIK_ID, "not an access token"),
        (AUTHENTIK_ID | {"uid": "from a mapping"}, "not an access token"),
        (AUTHENTIK | {"at_hash": "h"}, "not an access token"),
        (AUTHENTIK | {"acr": "1"}, "not an access token"),
        (AUTH0 | {"typ": "Refresh"}, "not an access token"),
        (AUTH0 | {"aud": "https://billing.example.com", "azp": APP, "client_id": APP}, "another client"),
        (AUTH0 | {"aud": f"{API}.example.org"}, "another client"),
        (COGNITO | {"client_id": "another"}, "another client"),
        (AUTH0 | {"iss": issuer.url.rstrip("/")}, "another issuer"),
        (AUTH0 | {"exp": 1}, "expired"),
    ]
    async with open_ports(settings_for(issuer)) as ports:
        for claims, reason in refused:
            with pytest.raises(Unauthorized, match=reason):
                await ports.tokens.verify(mint({"iss": issuer.url} | claims))


async def test_an_issuer_with_another_name_is_not_trusted_until_that_is_mended(issuer):
    settings = settings_for(issuer, jwks_cooldown_seconds=1e-9)
    token = mint({"iss": issuer.url} | AUTH0)
    issuer.document["issuer"] = f"{issuer.url}{{tenantid}}/v2.0"
    async with open_ports(settings) as ports:
        with pytest.raises(Unavailable):
            await ports.tokens.verify(token)
        finding = await examine_issuer(settings)
        assert finding.level is Grade.FAILED
        assert "{tenantid}" in finding.detail

        issuer.document["issuer"] = issuer.url

        assert (await ports.tokens.verify(token)).subject == AUTH0["sub"]
        assert (await examine_issuer(settings)).level is Grade.OK


@pytest.mark.parametrize("name", ["jwks_uri", "token_endpoint", "authorization_endpoint", "end_session_endpoint"])
def test_an_https_issuer_may_name_only_https_addresses(name):
    for address in ("http://example.com/a", "javascript:void(0)", "https://a; img-src *", 3):
        with pytest.raises(ValueError, match=name):
            read_discovery(json.dumps({"issuer": API, "jwks_uri": API, name: address}).encode(), API)


def test_an_issuer_needs_an_audience():
    with pytest.raises(WrongConfiguration, match="OIDC_AUDIENCE"):
        load(oidc_issuer=API)


async def test_the_token_command_asks_for_the_audience_and_the_scopes(issuer):
    settings = settings_for(issuer, oidc_backend_scopes="api://images/.default")

    token = await token_from_issuer(settings, None, ClientCredentials("shop", "s3cret"))

    assert issuer.asked["/token"]["scope"] == "api://images/.default"
    async with open_ports(settings) as ports:
        assert (await ports.tokens.verify(token)).subject == "shop@clients"


async def test_the_token_command_asks_for_the_backends_own_id_if_that_is_an_audience(issuer):
    settings = load(oidc_issuer=issuer.url, oidc_audience=["page", "shop"], oidc_backend_scopes="images")

    await token_from_issuer(settings, None, ClientCredentials("shop", "s3cret"))

    assert issuer.asked["/token"]["audience"] == "shop"


async def test_people_with_the_same_owner_claim_share_an_account(issuer):
    async with open_ports(settings_for(issuer, oidc_owner_claim="org_id")) as ports:
        caller = await ports.tokens.verify(mint({"iss": issuer.url, "org_id": "shop"} | AUTH0))

    assert caller.subject == "shop"


async def test_the_real_keycloak_works_by_discovery_too(settings):
    require_services(settings)
    by_discovery = load(oidc_issuer=settings.issuer, oidc_audience=settings.keycloak_client_id)

    token = await token_from_issuer(by_discovery, None, Password("admin-user", "password"))

    async with open_ports(by_discovery) as ports:
        assert (await ports.tokens.verify(token)).is_admin

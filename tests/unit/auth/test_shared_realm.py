"""Tokens of a realm that other apps share: their roles, their curves, and the reason of a refusal."""

from contextlib import asynccontextmanager
from dataclasses import replace

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from structlog.testing import capture_logs

from cli.one_process.settings import standalone_settings
from common.adapters.keycloak import KeycloakTokenVerifier
from common.adapters.keycloak.key_set import read_jwks
from common.config.login import LoginSettings
from common.errors import Unauthorized, WrongConfiguration
from tests.support.access.minting import (
    CLIENT,
    HASHES,
    ISSUER,
    MISSING,
    NOW,
    SUBJECT,
    b64,
    claims,
    header,
    jwks,
    number,
    raw_token,
    with_claims,
)
from tests.support.access.token_table import KEYS, NO_SUBJECT, FixedKeys, verifier_of_the_table
from tests.support.api.gateway import running, slug

USAGE = "/api/v1/usage"
SHARED = {"oidc_admin_role": "images-admin", "oidc_required_role": "images"}
COMPANY = {"oidc_issuer": "https://login.example.com/realms/company", "oidc_audience": "images"}


@asynccontextmanager
async def gateway(**settings):
    async with running(**settings) as world:
        world.app.state.gateway.ports = replace(world.ports, tokens=verifier_of_the_table())
        yield world


def having(*roles, **more):
    return {"Authorization": f"Bearer {with_claims(realm_access={'roles': roles}, **more)}"}


async def test_only_the_named_roles_count():
    async with gateway(**SHARED) as world:
        for roles, role in [
            (["images", "admin"], "user"),
            (["images", "Images-Admin"], "user"),
            (["images-admin"], "admin"),
        ]:
            assert (await world.http.get(USAGE, headers=having(*roles))).json()["role"] == role
        refused = await world.http.get(USAGE, headers=having("admin"))

    assert slug(refused) == (403, "forbidden")
    assert (
        'error="insufficient_scope", error_description="The token lacks the role images.'
        in refused.headers["WWW-Authenticate"]
    )


async def test_the_readers_role_admits_a_token_and_limits_it_whatever_else_it_has():
    async with gateway(**SHARED, oidc_reader_role="images-reader") as world:
        for roles, role in [
            (["images-reader"], "reader"),
            (["images-reader", "images"], "reader"),
            (["images-reader", "images-admin"], "reader"),
            (["images", "reader"], "user"),
        ]:
            assert (await world.http.get(USAGE, headers=having(*roles))).json()["role"] == role
        both = having("images-reader", "images-admin")
        of_another = await world.http.get("/api/v1/images", params={"owner": "bob"}, headers=both)
        upload = await world.http.post("/api/v1/images", headers=both)

    assert slug(of_another) == slug(upload) == (403, "forbidden")
    assert "has the role images-reader" in upload.json()["detail"]


def test_readers_cannot_have_the_admins_role():
    with pytest.raises(WrongConfiguration, match="OIDC_READER_ROLE"):
        LoginSettings(oidc_reader_role="admin")


@pytest.mark.parametrize(
    ("settings", "role"), [(COMPANY, "user"), (COMPANY | {"oidc_admin_role": "admin"}, "admin"), ({}, "admin")]
)
async def test_another_issuer_has_no_admin_until_the_role_is_named(settings, role):
    async with running(**settings) as world:
        upload = await world.upload()
        world.app.state.gateway.ports = replace(world.ports, tokens=verifier_of_the_table())
        usage = await world.http.get(USAGE, headers=having("admin"))
        deletion = await world.http.delete(f"/api/v1/images/{upload.json()['id']}", headers=having("admin"))

    assert (usage.json()["role"], deletion.is_success) == (role, role == "admin")


def test_standalone_ignores_both_settings(monkeypatch, tmp_path):
    for name, value in SHARED.items():
        monkeypatch.setenv(name.upper(), value)

    settings = standalone_settings(data=tmp_path)

    assert (settings.admin_role, settings.oidc_required_role) == ("admin", None)


@pytest.mark.parametrize(
    ("path", "given", "is_admin"),
    [
        (
            "access.images.example.com.roles",
            {"access": {"images": {}, "images.example.com": {"roles": ["admin"]}}},
            True,
        ),
        ("https://example.com/app.my.roles", {"https://example.com/app": {"my.roles": ["admin"]}}, True),
        ("a.b.roles", {"a": {"b": {"roles": []}}, "a.b": {"roles": ["admin"]}}, False),
        ("realm_access.roles", {"realm_access": MISSING, "realm_access.roles": ["admin"]}, False),
    ],
)
async def test_parts_of_the_roles_path_may_have_dots(path, given, is_admin):
    verifier = KeycloakTokenVerifier(ISSUER, CLIENT, FixedKeys(KEYS), lambda: NOW, roles_claim=path)

    assert (await verifier.verify(with_claims(**given))).is_admin is is_admin


def key_on(curve, algorithm):
    """Returns a new public key, and the function that signs for it."""
    if algorithm == "EdDSA":
        key = {"Ed25519": ed25519.Ed25519PrivateKey, "Ed448": ed448.Ed448PrivateKey}[curve].generate()
        return {"kty": "OKP", "x": b64(key.public_key().public_bytes_raw())}, key.sign
    key = ec.generate_private_key({"P-384": ec.SECP384R1(), "P-521": ec.SECP521R1()}[curve])
    point = key.public_key().public_numbers()

    def sign(message):
        halves = decode_dss_signature(key.sign(message, ec.ECDSA(HASHES[algorithm[2:]])))
        return b"".join(half.to_bytes((key.key_size + 7) // 8) for half in halves)

    return {"kty": "EC", "x": number(point.x), "y": number(point.y)}, sign


@pytest.mark.parametrize(
    ("curve", "algorithm"), [("P-384", "ES384"), ("P-521", "ES512"), ("Ed25519", "EdDSA"), ("Ed448", "EdDSA")]
)
async def test_each_curve_has_one_algorithm(curve, algorithm):
    public, sign = key_on(curve, algorithm)
    keys = read_jwks(jwks(public | {"crv": curve, "kid": "k"}))
    head = header(alg=algorithm, kid="k")
    verifier = KeycloakTokenVerifier(ISSUER, CLIENT, FixedKeys(keys), lambda: NOW)

    assert list(keys["k"]) == [algorithm]
    assert (await verifier.verify(raw_token(head, claims(), sign))).subject == SUBJECT
    for forge in (key_on(curve, algorithm)[1], lambda _: b"short"):
        with pytest.raises(Unauthorized, match="signature"):
            await verifier.verify(raw_token(head, claims(), forge))


async def test_the_scheme_dpop_is_told_its_kind(world):
    response = await world.http.get(USAGE, headers={"Authorization": f"DPoP {with_claims(typ='DPoP')}"})

    assert "bound to a key" in response.json()["detail"]


async def test_the_log_has_the_reason_and_nothing_of_the_token():
    headers = having("secret-role", sub=MISSING)
    async with gateway(**SHARED) as world:
        with capture_logs() as logs:
            responses = [
                await world.http.get(USAGE, headers=each) for each in (headers, having("secret-role"), having("images"))
            ]

    assert [line.get("reason") for line in logs if line["event"] == "request"] == [
        NO_SUBJECT,
        responses[1].json()["detail"],
        None,
    ]
    assert not any(part in str(logs) for part in ["secret-role", *headers["Authorization"].split()[1].split(".")])

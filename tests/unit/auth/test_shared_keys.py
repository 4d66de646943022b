"""Gateways share the issuer's keys, so that one that starts during the issuer's outage can verify tokens."""

import asyncio
import json
from contextlib import AsyncExitStack
from datetime import timedelta

import httpx
import pytest
import respx
import trustme
from prometheus_client import REGISTRY

from common.adapters.keycloak import RemoteJwks
from common.adapters.oidc import DISCOVERY, DiscoveredJwks, OidcTokenVerifier
from common.errors import Unavailable
from common.observability.telemetry import JWKS_KEYS
from tests.support.access.fake_issuer_keys import FakeIssuerKeyStore
from tests.support.access.minting import OTHER_RSA_KEY, RSA_KEY, jwks, rsa_jwk
from tests.support.access.oidc_issuer import API, mint
from tests.support.virtual_time import in_virtual_time, now

ISSUER = "http://localhost/issuer"
URL = f"{ISSUER}/keys"
OLD = jwks(rsa_jwk(RSA_KEY, "old"))
NEW = jwks(rsa_jwk(OTHER_RSA_KEY, "new"))


class Gateways(AsyncExitStack):
    def __init__(self, router, ca_file):
        super().__init__()
        self.store = FakeIssuerKeyStore()
        self.router = router
        self.ca_file = ca_file

    def new(self, kind=RemoteJwks, url=URL):
        keys = kind(url, 300, 10, 5, now, self.ca_file, self.store)
        self.push_async_callback(keys.close)
        return keys

    async def fetching(self, document, *arguments):
        """Returns a new gateway's keys, once it has fetched the document and had time to save it."""
        self.router.get(URL).mock(return_value=httpx.Response(200, content=document), side_effect=None)
        keys = self.new(*arguments)
        await keys.check()
        await asyncio.sleep(1)
        return keys

    def during_outage(self, *arguments):
        for route in self.router.routes:
            route.mock(side_effect=httpx.ConnectError("refused"))
        return self.new(*arguments)


@pytest.fixture(scope="module")
def ca_file(tmp_path_factory):
    path = tmp_path_factory.mktemp("ca") / "ca.pem"
    trustme.CA().cert_pem.write_to_path(path)
    return path


@pytest.fixture
def gateways(ca_file):
    with respx.mock(assert_all_called=False) as router:
        yield Gateways(router, ca_file)


async def hang(*_):
    await asyncio.Event().wait()


async def refuse(*_):
    raise Unavailable("database", "refused")


@in_virtual_time
async def test_stored_keys_serve_until_the_issuer_is_back(gateways):
    async with gateways:
        await gateways.fetching(OLD)
        rows = dict(gateways.store.rows)
        keys = gateways.during_outage()
        JWKS_KEYS.set(0)
        assert await keys.find("old")
        assert REGISTRY.get_sample_value("image_processor_jwks_keys") == 1
        await asyncio.sleep(10)
        assert gateways.store.rows == rows  # using them doesn't make them younger

        gateways.router.get(URL).mock(return_value=httpx.Response(200, content=NEW), side_effect=None)
        await keys.check()
        await asyncio.sleep(1)

        assert await keys.find("old") is None
        assert await gateways.during_outage().find("old") is None


@in_virtual_time
async def test_the_issuer_is_asked_before_the_store(gateways):
    async with gateways:
        await gateways.fetching(OLD)
        gateways.router.get(URL).respond(content=NEW)

        assert await gateways.new().find("old") is None


@in_virtual_time
async def test_a_withdrawal_is_saved_when_the_database_is_back(gateways):
    async with gateways:
        await gateways.fetching(OLD)
        gateways.store.save = refuse
        assert await (await gateways.fetching(NEW)).find("new")

        del gateways.store.save
        await asyncio.sleep(60)

        assert list(gateways.store.rows) == [URL]
        assert [key["kid"] for key in json.loads(gateways.store.rows[URL][0])["keys"]] == ["new"]


@pytest.mark.parametrize("fault", [hang, refuse])
@in_virtual_time
async def test_a_database_outage_delays_no_token_that_could_be_verified(gateways, fault):
    gateways.store.save = gateways.store.load = fault
    gateways.router.get(URL).respond(content=OLD)
    async with gateways:
        started = now()
        assert await gateways.new().find("old")
        assert now() == started

        with pytest.raises(Unavailable, match="identity provider"):
            await gateways.during_outage().find("old")
        assert now() - started < 3


@pytest.mark.parametrize(
    ("document", "hours"), [(OLD.decode(), 25), ("{", 0), ("[]", 0), ("[" * 60_000, 0)], ids=range(4)
)
@in_virtual_time
async def test_old_or_damaged_rows_are_ignored(gateways, document, hours):
    await gateways.store.save(URL, document, lambda: timedelta(hours=hours))
    gateways.router.get(URL)
    async with gateways:
        with pytest.raises(Unavailable):
            await gateways.during_outage().check()


@in_virtual_time
async def test_only_public_signing_keys_are_stored(gateways):
    public = rsa_jwk(RSA_KEY, "old")
    async with gateways:
        await gateways.fetching(
            jwks(public | {"p": "secret"}, {"kty": "oct", "kid": "old", "k": "secret"}, public | {"use": "enc"})
        )

    assert json.loads(gateways.store.rows[URL][0]) == {"keys": [public]}


@in_virtual_time
async def test_a_key_set_that_is_too_large_removes_the_earlier_one(gateways):
    async with gateways:
        await gateways.fetching(OLD)
        await gateways.fetching(jwks(rsa_jwk(RSA_KEY, "x" * 70_000)))

    assert gateways.store.rows[URL][0] == "{}"


@in_virtual_time
async def test_another_issuer_s_name_and_addresses_are_shared_too(gateways):
    gateways.router.get(ISSUER + DISCOVERY).respond(
        json={"issuer": f"{ISSUER}/", "jwks_uri": URL, "token_endpoint": f"{ISSUER}/t"}
    )
    async with gateways:
        first = await gateways.fetching(jwks(rsa_jwk(RSA_KEY, "k=")), DiscoveredJwks, ISSUER)
        keys = gateways.during_outage(DiscoveredJwks, ISSUER)

        token = mint({"iss": f"{ISSUER}/", "sub": "alice", "aud": API, "scope": "a"})
        assert (await OidcTokenVerifier(ISSUER, [API], keys, "roles").verify(token)).subject == "alice"
        assert await keys.endpoints() == await first.endpoints()

"""API keys at the gateway: who they are, what a reader may do, and what they cost the database."""

import asyncio
import re
import time
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from fastapi.routing import iter_route_contexts
from structlog.testing import capture_logs

from cli.access.keys.add_api_key import add_api_key
from common.adapters.api_keys import ApiKeyVerifier
from common.domain.accounts.api_key import new_secret
from common.domain.accounts.principal import Principal, Role
from common.domain.ids import uuid7
from common.domain.sources.cloudinary import API_PREFIX
from common.errors import Unauthorized, Unavailable
from tests.support.api.event_streams import stream
from tests.support.api.gateway import ALICE, running, slug
from tests.support.api.operations import OPEN
from tests.support.rows.memory_stores import MemoryStores
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.spies import spy_on

USAGE = "/api/v1/usage"
IMAGE = "/api/v1/images/{id}"
# What a reader may GET and HEAD. A new route is refused unless it is named here.
FOR_READERS = {
    *(IMAGE + end for end in ("", "/status", "/content", "/original", "/renditions/{name}")),
    *(f"/api/v1/{name}" for name in ("images", "tags", "folders", "usage", "processing", "events", "sources")),
    "/api/v1/hidden-files",
    "/status/{id}",
    "/image/{id}",
}


@asynccontextmanager
async def with_keys(**settings):
    async with running(**settings) as world:
        started = time.time() - now()
        verifier = ApiKeyVerifier(world.ports.api_keys, world.tokens, lambda: started + now())
        world.app.state.gateway.ports = replace(world.ports, tokens=verifier, known_keys=verifier)
        yield world
        await verifier.close()


def bearer(secret):
    return {"Authorization": f"Bearer {secret}"}


async def key(world, name="backend", account="alice", role=Role.USER, lifetime=None):
    return bearer(await add_api_key(world.ports.api_keys, name, account, role, lifetime))


@in_virtual_time
async def test_a_new_key_works_at_once_for_its_account_and_role():
    async with with_keys() as world:
        image_id = await world.completed()
        for account, role, status in [
            ("alice", "user", 200),
            ("alice", "reader", 200),
            ("bob", "user", 404),
            ("x", "admin", 200),
        ]:
            headers = await key(world, account + role, account, Role(role))

            usage = (await world.http.get(USAGE, headers=headers)).json()

            assert (usage["account"], usage["role"]) == (account, role)
            assert (await world.http.get(f"/image/{image_id}", headers=headers)).status_code == status


@pytest.mark.parametrize(
    "token_roles", [{"viewer"}, {"viewer", "user", "admin"}, None], ids=["token", "token with all roles", "API key"]
)
@in_virtual_time
async def test_a_reader_gets_403_from_every_route_that_is_not_for_readers(token_roles):
    async with with_keys(oidc_reader_role="viewer") as world:
        image_id = await world.completed()
        if token_roles:
            world.tokens.principals["viewer-token"] = Principal(subject="alice", roles=frozenset(token_roles))
            reader = bearer("viewer-token")
        else:
            reader = await key(world, role=Role.READER)
        before = world.images.rows[image_id].job
        served = set()
        for route in iter_route_contexts(world.app.router.routes):
            # that API takes no token
            if route.path.replace(":path}", "}") in OPEN or route.path.startswith(API_PREFIX):
                continue
            path = re.sub(
                r"{\w+}", str(uuid7()), route.path.replace("{id}", str(image_id)).replace("{name}", "default")
            )
            for method in route.methods:
                response = await world.http.request(
                    method, path, headers=reader | {"Accept": "application/json, */*;q=0.5"}
                )
                is_allowed = method in ("GET", "HEAD") and route.path in FOR_READERS
                # A reader may ask for a ZIP or for a path's image, but this request has no body and no key.
                refusal = {"/api/v1/archives": 415, "/api/v1/paths": 422}.get(route.path, 403)
                assert response.status_code == (200 if is_allowed else refusal), (method, route.path)
                served |= {route.path} if is_allowed else set()

        assert served == FOR_READERS
        assert world.images.rows[image_id].job == before


async def test_a_token_with_a_realm_role_named_reader_may_still_delete():
    async with with_keys() as world:
        image_id = await world.completed()
        world.tokens.principals["alice-token"] = Principal(subject="alice", roles=frozenset({"reader"}))

        assert (await world.http.delete(f"/api/v1/images/{image_id}", headers=ALICE)).status_code == 200


@in_virtual_time
async def test_a_wrong_key_gets_the_401_of_a_wrong_token():
    async with with_keys() as world:
        right = (await key(world))["Authorization"].split()[1]
        for wrong in (
            "token",
            new_secret(),
            "ipk_",
            right + "0",
            right[:-1],
            (await world.images.all_api_keys())[0].secret_hash,
        ):
            response = await world.http.get(USAGE, headers=bearer(wrong))

            assert slug(response) == (401, "unauthorized")
            assert 'error="invalid_token"' in response.headers["WWW-Authenticate"]


@in_virtual_time
async def test_many_requests_cause_few_queries():
    store = MemoryStores()
    reads = spy_on(store, "all_api_keys")
    writes = spy_on(store, "note_api_key_use")
    verifier = ApiKeyVerifier(store, None)
    right = await add_api_key(store, "a", "a", Role.USER)
    requests = []
    for _ in range(200):
        requests += [asyncio.create_task(verifier.verify(secret)) for secret in (right, new_secret())]
        requests.append(asyncio.create_task(verifier.has_keys()))
        await asyncio.sleep(0.05)

    results = await asyncio.gather(*requests, return_exceptions=True)

    assert [type(result) for result in results] == [Principal, Unauthorized, bool] * 200
    assert (reads.call_count <= 22, writes.call_count) == (True, 1)
    assert (await store.all_api_keys())[0].last_used_on == datetime.now(UTC).date()


@in_virtual_time
async def test_an_outage_of_the_database_is_503_and_never_401():
    async with with_keys() as world:
        known = await key(world)
        await world.http.get(USAGE, headers=known)
        unseen = await key(world, "second")
        reads = spy_on(world.images, "all_api_keys")
        reads.side_effect = Unavailable("database", "connection refused")

        await asyncio.sleep(2)
        assert [(await world.http.get(USAGE, headers=each)).status_code for each in (known, unseen)] == [200, 503]
        await asyncio.sleep(2)
        assert [(await world.http.get(USAGE, headers=each)).status_code for each in (known, ALICE)] == [503, 200]
        assert (await world.http.get("/")).status_code == 200

        reads.side_effect = None
        assert [(await world.http.get(USAGE, headers=each)).status_code for each in (known, unseen)] == [200, 200]


@pytest.mark.parametrize("ending", ["revoked", "expired"])
@in_virtual_time
async def test_within_five_seconds_an_ended_key_gets_401_and_its_stream_ends(ending):
    async with with_keys() as world:
        headers = await key(world, lifetime=timedelta(seconds=14) if ending == "expired" else None)
        started = now()
        async with stream(world, headers) as client:
            await asyncio.sleep(started + 13 - now())
            assert client.parts.empty()
            await asyncio.sleep(1)
            if ending == "revoked":
                await world.ports.api_keys.remove_api_key("backend")
            await asyncio.sleep(5)

            assert None in [client.parts.get_nowait() for _ in range(client.parts.qsize())]
        assert slug(await world.http.get(USAGE, headers=headers)) == (401, "unauthorized")


@in_virtual_time
async def test_the_page_says_whether_a_key_exists():
    async with with_keys() as world:
        assert "has_keys&quot;: false" in (await world.http.get("/")).text
        await key(world)
        assert "has_keys&quot;: true" in (await world.http.get("/")).text


@in_virtual_time
async def test_a_key_is_in_no_log_and_no_response():
    async with with_keys() as world:
        headers = await key(world)
        secret = headers["Authorization"].split()[1]
        with capture_logs() as lines:
            responses = [await world.http.get(USAGE, headers=each) for each in (headers, bearer(secret + "0"))]
            await world.http.get(f"/api/v1/images/{secret}", params={"access_token": secret})

    assert len(lines) >= 3
    assert secret[4:] not in str(
        [lines, [(each.text, each.headers) for each in responses], await world.images.all_api_keys()]
    )


async def test_without_an_issuer_a_token_gets_401():
    verifier = ApiKeyVerifier(MemoryStores(), None)
    await verifier.check()
    with pytest.raises(Unauthorized, match="only API keys"):
        await verifier.verify("a.b.c")


@pytest.mark.slow
async def test_without_an_issuer_the_description_offers_only_a_key():
    async with running(mode="server", link_keys="a7" * 32) as world:
        described = (await world.http.get("/openapi.json")).json()

    ((name, scheme),) = described["components"]["securitySchemes"].items()
    assert (scheme["scheme"], "API key" in scheme["description"]) == ("bearer", True)
    assert described["paths"][USAGE]["get"]["security"] == [{name: []}]


async def test_the_log_line_has_the_accounts_hash_and_the_keys_name():
    async with with_keys() as world:
        with capture_logs() as logs:
            for headers in (await key(world), await key(world, name="alice"), ALICE, {}):
                await world.http.get(USAGE, headers=headers)

    callers = [(line.get("account"), line.get("key_name")) for line in logs if line["event"] == "request"]
    assert callers == [("2bd806c97f0e", "backend"), ("2bd806c97f0e",) * 2, ("2bd806c97f0e", None), (None, None)]

"""How the realm's keys are fetched and kept: rotation, outages, responses a real Keycloak would not give, floods."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
import respx
import trustme

from common.adapters.keycloak import RemoteJwks
from common.errors import Unavailable
from common.observability.telemetry import JWKS_FETCHES
from tests.support.access.key_sets import NEW, OLD, FakeClock
from tests.support.access.minting import ISSUER, OTHER_RSA_KEY, RSA_KEY, jwks, rsa_jwk
from tests.support.virtual_time import in_virtual_time

URL = f"{ISSUER}/protocol/openid-connect/certs"


@pytest.fixture
def clock() -> FakeClock:
    return FakeClock()


@pytest.fixture
def realm() -> Iterator[respx.Route]:
    with respx.mock(assert_all_called=False) as router:
        yield router.get(URL)


@pytest.fixture(scope="module")
def ca_file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Reading the system's authorities takes longer than most tests."""
    path = tmp_path_factory.mktemp("ca") / "ca.pem"
    trustme.CA().cert_pem.write_to_path(path)
    return path


@pytest.fixture
async def remote(clock: FakeClock, realm: respx.Route, ca_file: Path) -> AsyncIterator[RemoteJwks]:
    keys = RemoteJwks(URL, refresh_seconds=300, cooldown_seconds=10, timeout_seconds=5, clock=clock, ca_file=ca_file)
    yield keys
    await keys.close()


async def until(condition: Callable[[], bool]) -> None:
    """Lets the other tasks run; nothing here waits for the world outside."""
    for _ in range(1000):
        if condition():
            return
        await asyncio.sleep(0)
    raise AssertionError("it never came to that")


async def others_to_run() -> None:
    for _ in range(100):
        await asyncio.sleep(0)


def fetches(result: str) -> float:
    samples = [
        sample for metric in JWKS_FETCHES.collect() for sample in metric.samples if sample.name.endswith("_total")
    ]
    return sum(sample.value for sample in samples if sample.labels == {"result": result})


class HeldResponse:
    """A response that waits until the test releases it."""

    def __init__(self, content: bytes = b"") -> None:
        self.asked = asyncio.Event()
        self.may_go = asyncio.Event()
        self._content = content

    async def __call__(self, request: httpx.Request) -> httpx.Response:
        self.asked.set()
        await self.may_go.wait()
        return httpx.Response(200, content=self._content)


async def test_keys_are_fetched_once_and_kept(remote: RemoteJwks, realm: respx.Route, clock: FakeClock) -> None:
    realm.respond(content=OLD)

    for _ in range(3):
        assert await remote.find("old")
        await others_to_run()
        clock.now += 99

    assert realm.call_count == 1


async def test_a_rotated_key_is_found_by_one_fetch_and_the_old_one_is_gone(
    remote: RemoteJwks, realm: respx.Route, clock: FakeClock
) -> None:
    realm.respond(content=OLD)
    await remote.find("old")
    clock.now += 10
    realm.respond(content=NEW)

    assert await remote.find("new")

    assert realm.call_count == 2
    assert await remote.find("old") is None
    assert realm.call_count == 2


async def test_a_flood_of_unknown_kids_costs_one_fetch_a_cooldown(
    remote: RemoteJwks, realm: respx.Route, clock: FakeClock
) -> None:
    realm.respond(content=OLD)
    await remote.find("old")

    for second in range(31):
        clock.now = 1000.0 + second
        found = await asyncio.gather(*(remote.find(f"unknown-{second}-{n}") for n in range(20)))
        assert found == [None] * 20

    assert realm.call_count == 1 + 3


async def test_a_known_kid_does_not_wait_for_the_fetch_of_an_unknown_one(
    remote: RemoteJwks, realm: respx.Route, clock: FakeClock
) -> None:
    realm.respond(content=OLD)
    await remote.find("old")
    clock.now += 10
    response = HeldResponse(NEW)
    realm.side_effect = response
    waiting = [asyncio.create_task(remote.find("new")) for _ in range(5)]
    await response.asked.wait()

    known = await remote.find("old")

    assert known
    assert not any(task.done() for task in waiting)
    response.may_go.set()
    assert all(await asyncio.gather(*waiting))
    assert realm.call_count == 2


async def test_a_cancelled_caller_does_not_cancel_the_shared_fetch(remote: RemoteJwks, realm: respx.Route) -> None:
    response = HeldResponse(OLD)
    realm.side_effect = response
    cancelled, waiting = (asyncio.create_task(remote.find("old")) for _ in range(2))
    await response.asked.wait()

    cancelled.cancel()
    await asyncio.wait([cancelled])
    response.may_go.set()

    assert await waiting
    assert realm.call_count == 1


async def test_concurrent_first_requests_cost_one_fetch(remote: RemoteJwks, realm: respx.Route) -> None:
    response = HeldResponse(OLD)
    realm.side_effect = response
    waiting = [asyncio.create_task(remote.find("old")) for _ in range(100)]
    await response.asked.wait()
    await others_to_run()

    response.may_go.set()

    assert all(await asyncio.gather(*waiting))
    assert realm.call_count == 1


async def test_keys_are_refreshed_in_the_background_when_they_are_old(
    remote: RemoteJwks, realm: respx.Route, clock: FakeClock
) -> None:
    realm.respond(content=OLD)
    await remote.find("old")
    clock.now += 300
    response = HeldResponse(jwks(rsa_jwk(RSA_KEY, "old"), rsa_jwk(OTHER_RSA_KEY, "new")))
    realm.side_effect = response

    assert await remote.find("old")

    await response.asked.wait()
    response.may_go.set()
    assert await remote.find("new")
    assert realm.call_count == 2


class Dripping(httpx.AsyncByteStream):
    """Each byte arrives in time, the whole never does."""

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while True:
            yield b" "
            await asyncio.sleep(0.001)


BAD_RESPONSES: dict[str, dict[str, Any]] = {
    "refused": {"side_effect": httpx.ConnectError("refused")},
    # as anyio does
    "cut off at once": {"side_effect": AttributeError("'NoneType' object has no attribute 'getpeername'")},
    "cut off": {"side_effect": httpx.RemoteProtocolError("cut")},
    "timed out": {"side_effect": httpx.ReadTimeout("slow")},
    "no answer": {"side_effect": HeldResponse()},
    "dripping": {"return_value": httpx.Response(200, stream=Dripping())},
    "500": {"return_value": httpx.Response(500, content=NEW)},
    "404": {"return_value": httpx.Response(404, json={"error": "Realm does not exist"})},
    "redirect": {"return_value": httpx.Response(302, headers={"Location": "http://attacker.example/jwks"})},
    "no content": {"return_value": httpx.Response(204)},
    "empty": {"return_value": httpx.Response(200)},
    "HTML": {"return_value": httpx.Response(200, html="<h1>Hello</h1>")},
    "JSON cut short": {"return_value": httpx.Response(200, content=NEW[:-2])},
    "not UTF-8": {"return_value": httpx.Response(200, content=b'{"keys":"\xff"}')},
    "a list": {"return_value": httpx.Response(200, json=[])},
    "a number": {"return_value": httpx.Response(200, json=7)},
    "no keys member": {"return_value": httpx.Response(200, json={})},
    "keys null": {"return_value": httpx.Response(200, json={"keys": None})},
    "no keys": {"return_value": httpx.Response(200, json={"keys": []})},
    "keys an object": {"return_value": httpx.Response(200, json={"keys": {"new": rsa_jwk(RSA_KEY, "new")}})},
    "keys of wrong types": {"return_value": httpx.Response(200, content=jwks(None, 7, "new", [], {}))},
    "keys without kty": {
        "return_value": httpx.Response(200, content=jwks({"kid": "new", "use": "sig", "n": "AQAB", "e": "AQAB"}))
    },
    "no usable keys": {"return_value": httpx.Response(200, content=jwks(rsa_jwk(RSA_KEY, "new", use="enc")))},
    "nested too deep": {"return_value": httpx.Response(200, content=b"[" * 100_000)},
}


@pytest.fixture
async def hasty(clock: FakeClock, realm: respx.Route, ca_file: Path) -> AsyncIterator[RemoteJwks]:
    keys = RemoteJwks(URL, refresh_seconds=300, cooldown_seconds=10, timeout_seconds=0.05, clock=clock, ca_file=ca_file)
    yield keys
    await keys.close()


@pytest.mark.parametrize("bad", BAD_RESPONSES.values(), ids=BAD_RESPONSES.keys())
@in_virtual_time
async def test_a_bad_response_keeps_the_old_keys_and_is_retried_after_the_cooldown(
    hasty: RemoteJwks, realm: respx.Route, clock: FakeClock, bad: dict[str, Any]
) -> None:
    # given keys that were fetched, then an outage
    realm.respond(content=OLD)
    await hasty.find("old")
    clock.now += 10
    failed = fetches("failed")
    realm.mock(**bad)

    # when an unknown kid makes it fetch again and again
    for _ in range(3):
        assert await hasty.find("new") is None

    # then one fetch failed, was counted, and the old key still serves, however old
    clock.now += 9.9
    assert await hasty.find("new") is None
    assert fetches("failed") == failed + 1
    assert await hasty.find("old")
    with pytest.raises(Unavailable):
        await hasty.check()

    # and once the realm responds again, after the cooldown, the new key works
    clock.now += 0.1
    realm.mock(return_value=httpx.Response(200, content=NEW), side_effect=None)
    assert await hasty.find("new")
    assert fetches("failed") == failed + 1


async def test_stale_keys_serve_for_days_while_the_realm_is_unavailable(
    remote: RemoteJwks, realm: respx.Route, clock: FakeClock
) -> None:
    realm.respond(content=OLD)
    await remote.find("old")
    realm.mock(side_effect=httpx.ConnectError("refused"))

    for _ in range(3):
        clock.now += 86_400
        failed = fetches("failed")
        assert await remote.find("old")
        assert await remote.find("old")
        await until(lambda: fetches("failed") > failed)  # noqa: B023 - called in this round of the loop alone
        assert fetches("failed") == failed + 1

    assert realm.call_count == 1 + 3


@in_virtual_time
async def test_without_any_keys_the_first_token_after_an_outage_is_accepted(
    remote: RemoteJwks, realm: respx.Route
) -> None:
    realm.mock(side_effect=httpx.ConnectError("refused"))
    with pytest.raises(Unavailable):
        await remote.check()
    with pytest.raises(Unavailable) as error:
        await remote.find("old")
    assert error.value.service == "identity provider"
    assert "refused" in error.value.reason

    realm.mock(return_value=httpx.Response(200, content=OLD), side_effect=None)

    assert await remote.find("old")


@in_virtual_time
async def test_without_any_keys_a_flood_costs_two_fetches_a_second(remote: RemoteJwks, realm: respx.Route) -> None:
    realm.mock(side_effect=httpx.ConnectError("refused"))
    now = asyncio.get_running_loop().time
    started = now()

    for _ in range(5):
        errors = await asyncio.gather(*(remote.find("old") for _ in range(20)), return_exceptions=True)
        assert {type(error) for error in errors} == {Unavailable}

    assert (realm.call_count, now() - started) == (5, pytest.approx(2))


async def test_a_check_notices_an_outage_and_delays_no_new_key(
    remote: RemoteJwks, realm: respx.Route, clock: FakeClock
) -> None:
    realm.respond(content=OLD)
    await remote.check()
    realm.mock(side_effect=httpx.ConnectError("refused"))
    clock.now += 10
    for _ in range(3):
        with pytest.raises(Unavailable):
            await remote.check()
    assert realm.call_count == 2
    assert await remote.find("old")

    realm.mock(return_value=httpx.Response(200, content=NEW), side_effect=None)
    clock.now += 10
    await remote.check()
    assert await remote.find("new")


async def test_a_response_without_keys_is_named_in_the_error(remote: RemoteJwks, realm: respx.Route) -> None:
    realm.mock(return_value=httpx.Response(404, json={"error": "Realm does not exist"}))

    with pytest.raises(Unavailable, match="unavailable") as error:
        await remote.check()

    assert "404 Not Found" in error.value.reason


async def test_closing_ends_a_fetch_that_runs(clock: FakeClock, realm: respx.Route) -> None:
    keys = RemoteJwks(URL, refresh_seconds=300, cooldown_seconds=10, timeout_seconds=60, clock=clock)
    response = HeldResponse()
    realm.side_effect = response
    waiting = asyncio.create_task(keys.find("old"))
    await response.asked.wait()

    await keys.close()

    with pytest.raises(Unavailable):
        await waiting

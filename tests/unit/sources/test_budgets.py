"""What a stranger can do to a public source, on fakes."""

import asyncio
import random
from unittest.mock import patch

import pytest

from common.adapters.rate_limiter import WindowRateLimiter
from common.config.gateway import GatewaySettings
from gateway.http.forwarded import client_address
from tests.support.by_path.sources import CAT, flush, shop, shown, signed
from tests.support.files.pictures import photo_jpeg

ROOM = "gateway.sources.eviction"
PROXIES = GatewaySettings(gateway_proxies=["private", "198.51.100.0/24"]).proxy_networks


def budget(world, count):
    """The window is so long that it doesn't end during a test."""
    world.ports.budgets["shop"] = WindowRateLimiter(count, 10**9)


async def status(world, url, address="192.0.2.1"):
    return (await world.http.get(url, headers={"X-Forwarded-For": address})).status_code


async def test_flood_of_qualities_leaves_the_pages_size():
    async with shop(settings={"max_renditions": 4}) as world:
        await shown(world)
        await flush(world)
        before = set(world.blobs.objects)
        for quality in range(1, 12):
            await shown(world, f"{CAT}?w=32&q={quality}")
            await flush(world)
        assert (before < set(world.blobs.objects), len(world.blobs.objects)) == (True, 1 + 4)


async def test_uses_are_written_together():
    async with shop() as world:
        store = world.ports.variants
        with patch.object(store, "record", wraps=store.record) as record, patch(f"{ROOM}.WRITE_SECONDS", 10**6):
            for width in (8, 16, 32) * 5:
                await shown(world, f"{CAT}?w={width}")
            assert not record.called
            await flush(world)
        assert [len(call.args[1]) for call in record.call_args_list] == [3]


async def test_missing_paths_leave_the_budget_for_sizes():
    async with shop(new_per_minute=4) as world:
        budget(world, 4)
        await shown(world)
        assert [await status(world, f"/s/shop/{each}.jpg") for each in range(4)] == [404, 404, 404, 429]
        await shown(world, f"{CAT}?w=16")


async def test_large_size_counts_as_several():
    async with shop() as world:
        world.origin.files["cat.jpg"] = photo_jpeg(2000, 1500)
        budget(world, 6)
        assert [await status(world, f"{CAT}?fm=bmp&w={width}") for width in (1999, 1998, 100)] == [200, 429, 200]


@pytest.mark.parametrize(("proxies", "served"), [([], 8), (["private"], 4)])
async def test_one_address_gets_half_of_the_budget_behind_named_proxies(proxies, served):
    async with shop(new_per_minute=8, settings={"gateway_proxies": proxies}) as world:
        budget(world, 8)
        await shown(world, signed(CAT))
        assert [await status(world, f"{CAT}?w={width}") for width in range(10, 20)].count(200) == served
        together = await asyncio.gather(status(world, f"{CAT}?w=30"), status(world, f"{CAT}?w=30", "192.0.2.2"))
        assert together == [429, 200 if proxies else 429]


@pytest.mark.parametrize(
    ("peer", "header", "expected"),
    [
        ("10.0.0.1", "203.0.113.9, 192.0.2.1, 198.51.100.7", "192.0.2.1"),
        ("192.0.2.5", "192.0.2.1", "192.0.2.5"),
        ("::ffff:10.0.0.1", "192.0.2.1:4711", "192.0.2.1"),
        ("::1", "[2001:db8:1:2:3::4]:80", "2001:db8:1:2::/64"),
        ("10.0.0.1", "x" * 9000 + ",192.0.2.1", "192.0.2.1"),
        ("10.0.0.1", "192.0.2.1, unknown", ""),
        ("10.0.0.1", "172.17.0.1", ""),
        ("10.0.0.1", "", ""),
    ],
    ids=lambda each: each[-30:],
)
def test_client_is_the_last_address_that_is_no_proxy(peer, header, expected):
    assert client_address(peer, header, PROXIES) == expected
    assert client_address(peer, header, ()) == ""


def test_clients_own_entries_change_nothing():
    generator = random.Random(1)
    for _ in range(500):
        text = "".join(
            generator.choices(["1", "10.0.0.1", ".", ":", "::", ",", "[", "]", "%", " ", "é"], k=generator.randrange(9))
        )
        assert client_address("10.0.0.1", f"{text}, 192.0.2.1", PROXIES) == "192.0.2.1"
        assert len(client_address("10.0.0.1", text, PROXIES)) < 30


def test_wrong_proxy_is_refused():
    with pytest.raises(ValueError, match="must be addresses, networks"):
        GatewaySettings(gateway_proxies=["nginx"])

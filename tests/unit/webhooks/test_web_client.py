"""Addresses that users give lead to the internet, and nowhere else."""

import asyncio
import socket
import ssl
import threading
import time
from collections.abc import AsyncIterator, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from itertools import pairwise
from unittest.mock import AsyncMock, Mock

import httpcore
import pytest

from common.adapters.web.client import HttpWebClient, Lookup, is_public, look_up
from common.adapters.web.owner_limits import LOOKUPS_AT_ONCE, Share
from common.errors import AddressRefused, NoResponse

PUBLIC = "93.184.216.34"
PRIVATE = "10.0.0.7"
URL = "https://example.com/hook"


class Network(httpcore.AsyncMockBackend):
    """Returns 204 at every address.

    `connected`: the addresses that were called.
    """

    def __init__(self, *unreachable: str) -> None:
        super().__init__([b"HTTP/1.1 204 No Content\r\n\r\n"])
        self.unreachable = unreachable
        self.connected: list[tuple[str, int]] = []

    async def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,
        local_address: str | None = None,
        socket_options: Iterable[httpcore.SOCKET_OPTION] | None = None,
    ) -> httpcore.AsyncNetworkStream:
        self.connected.append((host, port))
        if host in self.unreachable:
            raise httpcore.ConnectError("no route to host")
        return await super().connect_tcp(host, port)


@pytest.fixture(autouse=True, scope="module")
def no_tls() -> Iterator[None]:
    """The network here has none, and reading the CAs takes longer than any of these tests."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            "common.adapters.web.client.trusting_also", Mock(return_value=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
        )
        patch.setattr("common.adapters.web.client.start_tls", AsyncMock(side_effect=lambda below, *_: below))
        yield


def dns(*responses: list[str]) -> Lookup:
    """Sends these responses in order."""
    left = list(responses)
    return lambda host, port: left.pop(0)


@asynccontextmanager
async def client(network: Network, lookup: Lookup, private_hosts: tuple[str, ...] = ()) -> AsyncIterator[HttpWebClient]:
    web = HttpWebClient(private_hosts, 5, None, lookup, network)
    yield web
    await web.close()


@pytest.mark.parametrize(
    "address",
    [
        "0.0.0.0",  # noqa: S104 - nothing listens here
        "10.1.2.3",
        "100.64.0.1",
        "100.100.100.200",  # Alibaba's metadata
        "127.0.0.1",
        "168.63.129.16",  # Azure's
        "169.254.169.254",  # that of most clouds
        "172.16.0.1",
        "192.0.0.192",  # Oracle's
        "192.168.1.1",
        "224.0.0.1",
        "255.255.255.255",
        "::",
        "::1",
        "::7f00:1",  # IPv4-compatible
        "::ffff:127.0.0.1",  # IPv4-mapped
        "::ffff:93.184.216.34",
        "64:ff9b::7f00:1",  # NAT64 of 127.0.0.1
        "64:ff9b::a9fe:a9fe",
        "64:ff9b:1::1",
        "2001:0:7f00:1::1",  # Teredo
        "2001:db8::1",
        "2002:7f00:1::1",  # 6to4 of 127.0.0.1
        "2002:5db8:d822::1",
        "fc00::1",
        "fd00:ec2::254",  # Amazon's over IPv6
        "fe80::1",
        "fe80::1%eth0",
        "ff02::1",
    ],
)
def test_addresses_of_this_network_are_not_public(address: str) -> None:
    assert not is_public(address)


@pytest.mark.parametrize("address", [PUBLIC, "1.1.1.1", "2606:2800:220:1:248:1893:25c8:1946", "64:ff9b::5db8:d822"])
def test_addresses_of_the_internet_are_public(address: str) -> None:
    assert is_public(address)


@pytest.mark.parametrize(
    ("url", "reason"),
    [
        ("http://example.com/", "https"),
        ("ftp://example.com/", "https"),
        ("example.com/hook", "https"),
        ("https:///hook", "host"),
        ("https://example.com./", "dot"),
        ("https://example.com\N{IDEOGRAPHIC FULL STOP}/", "dot"),
        ("https://example.com:0/", "port"),
        ("https://example.com:99999/", "port"),
        ("https://user:password@example.com/", "password"),
        ("https://example.com\\@localhost/", "password"),
        ("https://example.com/\r\nX-Evil: 1", "isn't an address"),
        ("https://[2606::1%ü]/", "isn't an address"),
        ("https://127.0.0.1/", "public"),
        ("https://2130706433/", "public"),  # decimal
        ("https://0x7f000001/", "public"),  # hexadecimal
        ("https://0x7f.1/", "public"),
        ("https://127.1/", "public"),
        ("https://017700000001/", "public"),  # octal
        ("https://0177.0.0.1/", "isn't an address"),
        ("https://\N{CIRCLED DIGIT ONE}27.0.0.1/", "isn't an address"),
        ("https://0/", "public"),
        ("https://0.0.0.0/", "public"),
        ("https://[::]/", "public"),
        ("https://[::1]/", "public"),
        ("https://[::ffff:127.0.0.1]/", "public"),
        ("https://169.254.169.254/latest/meta-data/", "public"),
        ("https://example.com/" + "a" * 2000, "characters"),
        ("https://" + "例" * 250, "aren't ASCII"),
    ],
)
async def test_an_address_is_refused_as_it_is_written(url: str, reason: str) -> None:
    async with client(Network(), dns()) as web:
        with pytest.raises(AddressRefused, match=reason):
            web.check(url)


@pytest.mark.parametrize(
    "url", [URL, "https://example.com:8443/a?b=c", "https://bücher.example/", f"https://{PUBLIC}/"]
)
async def test_public_names_are_allowed(url: str) -> None:
    async with client(Network(), dns()) as web:
        web.check(url)


async def test_dns_that_resolves_differently_the_second_time_reaches_nothing() -> None:
    network = Network()
    async with client(network, dns([PUBLIC], ["127.0.0.1"])) as web:
        # The connection goes to the address that was checked: nobody asks DNS for it again.
        assert (await web.post(URL, {}, b"{}", "alice")).status == 204
        assert network.connected == [(PUBLIC, 443)]

        # And the next connection is checked anew.
        with pytest.raises(AddressRefused):
            await web.post(URL, {}, b"{}", "alice")
        assert network.connected == [(PUBLIC, 443)]


@pytest.mark.parametrize("answer", [[PRIVATE], [PUBLIC, PRIVATE], [PRIVATE, PUBLIC], ["::ffff:10.0.0.7"], []])
async def test_every_address_of_a_host_has_to_be_public(answer: list[str]) -> None:
    network = Network()
    async with client(network, dns(answer)) as web:
        with pytest.raises(AddressRefused, match=r"example\.com has no public address"):
            await web.post(URL, {}, b"{}", "alice")
    assert network.connected == []


async def test_the_next_address_is_tried_if_one_is_unreachable() -> None:
    network = Network(PUBLIC)
    async with client(network, dns([PUBLIC, "1.1.1.1"], [PUBLIC])) as web:
        assert (await web.post(URL, {}, b"{}", "alice")).status == 204
        assert network.connected == [(PUBLIC, 443), ("1.1.1.1", 443)]

        with pytest.raises(NoResponse, match="no route to host"):
            await web.post(URL, {}, b"{}", "alice")


async def test_a_listed_host_may_be_private_and_use_http_and_no_other_may() -> None:
    network = Network()
    async with client(network, dns([PRIVATE]), ("hooks.internal",)) as web:
        assert (await web.post("http://HOOKS.internal:8000/", {}, b"{}", "alice")).status == 204
        assert network.connected == [(PRIVATE, 8000)]

        for url in ("http://sub.hooks.internal/", f"https://{PRIVATE}/"):
            with pytest.raises(AddressRefused):
                await web.post(url, {}, b"{}", "alice")


def test_the_system_resolves_numbers_too() -> None:
    assert look_up("0x7f.1", 0, socket.AI_NUMERICHOST) == ["127.0.0.1"]


async def test_only_a_few_of_very_many_addresses_are_tried() -> None:
    many = [f"93.184.216.{number}" for number in range(200)]
    network = Network(*many)
    async with client(network, dns(many)) as web:
        with pytest.raises(NoResponse):
            await web.post(URL, {}, b"{}", "alice")
    assert len(network.connected) <= 4


async def test_lookups_that_compute_for_long_make_only_their_owner_wait() -> None:
    hosts = []

    def with_thousands_of_addresses(host: str, port: int) -> list[str]:
        hosts.append(host)
        end = time.thread_time() + 0.02
        while time.thread_time() < end:
            pass
        return [PUBLIC]

    async with client(Network(), with_thousands_of_addresses) as web:
        await asyncio.gather(*(web.post(URL, {}, b"", "alice") for _ in range(LOOKUPS_AT_ONCE)))
        further = asyncio.create_task(web.post(URL, {}, b"", "alice"))

        assert (await web.post("https://example.org/", {}, b"", "bob")).status == 204

        assert hosts == ["example.com"] * LOOKUPS_AT_ONCE + ["example.org"]
        further.cancel()


async def test_quick_handshakes_of_one_owner_take_only_a_part_of_the_time() -> None:
    began = []

    def handshake() -> None:
        began.append(time.monotonic())
        end = time.thread_time() + 0.008
        while time.thread_time() < end:
            pass

    with ThreadPoolExecutor() as threads:
        share = Share(threads)
        await asyncio.gather(*(share.decode_tls(handshake) for _ in range(4)))

    assert min(later - earlier for earlier, later in pairwise(began)) > 4 * 0.008


async def test_a_call_leaves_no_lookup_behind() -> None:
    """Otherwise one owner's next calls could take all threads, one after the other."""
    may_end = threading.Event()

    def hanging(host: str, port: int) -> list[str]:
        loop.call_soon_threadsafe(calling.cancel)  # as its time limit does
        loop.call_soon_threadsafe(loop.call_later, 0.05, may_end.set)
        may_end.wait(10)
        return [PUBLIC]

    loop = asyncio.get_running_loop()
    async with client(Network(), hanging) as web:
        calling = asyncio.create_task(web.post(URL, {}, b"", "alice"))
        await asyncio.wait([calling])

    assert may_end.is_set()


async def test_one_chunk_of_an_owners_responses_is_read_per_event_loop_iteration(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # given twenty calls whose responses begin at the same moment
    reads, all_read = 0, asyncio.Event()

    async def endless(*_: object) -> bytes:
        nonlocal reads
        reads += 1
        if reads == 20:
            all_read.set()
        await all_read.wait()
        return b"HTTP/1.1 100 \r\n\r\n"

    monkeypatch.setattr(httpcore.AsyncMockStream, "read", endless)
    async with client(Network(), lambda *_: [PUBLIC]) as web:
        calls = [asyncio.create_task(web.post(URL, {}, b"", "alice")) for _ in range(20)]
        await all_read.wait()

        # when
        for _ in range(10):
            await asyncio.sleep(0)
        for call in calls:
            call.cancel()
        meanwhile = reads - 20
        await asyncio.wait(calls)

    # then
    assert 0 < meanwhile <= 11

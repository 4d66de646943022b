"""Calls addresses that users gave: see WebClient in common/ports/web_client.py.

Whoever can name an address could otherwise reach what only this machine can, such as a cloud's metadata or a database.
Checking the name first doesn't help: DNS may return one address for the check, and another for the connection. So this
resolves the name once, checks the addresses, and connects to one of them. TLS still verifies the name.

httpx reads the URL, httpcore connects and httptools parses the response. httpx's own client would let one server stop a
worker's event loop. It decodes certificates there (see tls.py), and its parser, h11, takes time that grows with the
square of a crafted header's length: seconds for 16 KiB of spaces and a NUL, for which httptools takes 0.1 ms.
"""

import asyncio
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing, asynccontextmanager, suppress
from functools import cached_property
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from pathlib import Path
from weakref import WeakValueDictionary

import httpcore
import httpx

from common.adapters.web.owner_limits import Share
from common.adapters.web.responses import ResponseReader
from common.adapters.web.tls import start_tls
from common.errors import AddressRefused, NoResponse
from common.ports.web_client import ResponseHead
from common.runtime.connections import trusting_also

LONGEST_URL = 2000
# To encode a host takes time that grows with the square of its length.
MAX_NON_ASCII = 63
CONNECT_SECONDS = 5.0
# DNS can respond with thousands of addresses, and each takes time to check and to try.
MAX_ADDRESSES = 4
# Lookups and handshakes can't be stopped, so a call waits for its own even after its time limit. Otherwise they could
# pile up.
# Each has a thread, so that slow ones delay nobody else.
THREADS = 200

# Python takes these for public. They belong to cloud platforms: Oracle's and Azure's metadata.
_PLATFORMS = (IPv4Network("192.0.0.0/24"), IPv4Network("168.63.129.16/32"))
# All addresses of the IPv6 internet. Others lead to this machine or network, or stand for an IPv4 address.
_IPV6_INTERNET = IPv6Network("2000::/3")
# Networks that have only IPv6 reach IPv4 addresses by these, which end with them (RFC 6052).
_NAT64 = IPv6Network("64:ff9b::/96")

Lookup = Callable[[str, int], Collection[str]]


def is_public(text: str) -> bool:
    address = ip_address(text)
    if isinstance(address, IPv6Address):
        if address in _NAT64:
            return is_public(str(IPv4Address(address.packed[-4:])))
        # 6to4 and Teredo lead to an IPv4 address, whatever that is.
        return address in _IPV6_INTERNET and address.is_global and not (address.sixtofour or address.teredo)
    return address.is_global and not address.is_multicast and not any(address in platform for platform in _PLATFORMS)


def look_up(host: str, port: int, flags: int = 0) -> list[str]:
    """Returns the addresses of a host.

    Also understands them written as one number, in octal or in hexadecimal.
    """
    found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=flags)
    return [str(address[0]) for *_, address in found]


class HttpWebClient:
    """The client for HTTP calls to other servers.

    `private_hosts`: the hosts that may be private.
    `time_limit_seconds`: the limit of one call, DNS included. `ca_file`: CAs that are trusted beside the system's.
    """

    def __init__(
        self,
        private_hosts: Collection[str],
        time_limit_seconds: float,
        ca_file: Path | None = None,
        look_up: Lookup = look_up,
        network: httpcore.AsyncNetworkBackend | None = None,
    ) -> None:
        self._private_hosts = frozenset(private_hosts)
        self._time_limit_seconds = time_limit_seconds
        self._ca_file = ca_file
        self._look_up = look_up
        self._network = network or httpcore.AnyIOBackend()
        self._threads = ThreadPoolExecutor(THREADS, thread_name_prefix="web")
        self._shares: WeakValueDictionary[str, Share] = WeakValueDictionary()

    @cached_property
    def _context(self) -> ssl.SSLContext:
        """Returns the TLS context, which is made for the first call.

        Reading the system's CAs at the start would double the time in which many programs start.
        """
        context = trusting_also(self._ca_file)
        # With the DHE of TLS 1.2, a server could choose a key of any size. The owner's Share pays for the slower named
        # groups.
        context.set_ciphers("ECDHE+AESGCM:ECDHE+CHACHA20")
        context.options |= ssl.OP_NO_RENEGOTIATION
        return context

    async def close(self) -> None:
        """Calls that are under way end with their tasks."""
        self._threads.shutdown(wait=False, cancel_futures=True)

    def check(self, url: str) -> None:
        self._parsed(url)

    async def post(self, url: str, headers: Mapping[str, str], body: bytes, owner: str) -> ResponseHead:
        parsed = self._parsed(url)
        async with self._connected(parsed, owner) as (stream, share):
            with suppress(httpcore.WriteError):  # a server may respond before it has read everything
                await stream.write(_request(parsed, headers, body))
            return await ResponseReader(stream, share).head()

    @asynccontextmanager
    async def _connected(
        self, parsed: httpx.URL, owner: str
    ) -> AsyncIterator[tuple[httpcore.AsyncNetworkStream, Share]]:
        """Connects to an allowed address.

        The time limit and the translation of errors also cover the `with` block.
        """
        host = parsed.raw_host.decode()
        is_secure = parsed.scheme == "https"
        share = self._shares.setdefault(owner, Share(self._threads))
        try:
            async with (
                asyncio.timeout(self._time_limit_seconds),
                # Connections aren't kept. A server may close an idle one at any time, and then a call would fail.
                aclosing(await self._connect(share, host, parsed.port or (443 if is_secure else 80))) as connection,
            ):
                stream = await start_tls(connection, self._context, host, share) if is_secure else connection
                yield stream, share
        except TimeoutError:
            raise NoResponse(f"There was no response within {self._time_limit_seconds:g} seconds.") from None
        except (httpcore.NetworkError, httpcore.ProtocolError, httpcore.TimeoutException, OSError) as error:
            raise NoResponse(_reason(error)) from error

    async def _connect(self, share: Share, host: str, port: int) -> httpcore.AsyncNetworkStream:
        failure: Exception = httpcore.ConnectError("no such host")
        for address in await self._addresses(share, host, port):
            await share.give_way()
            try:
                return await self._network.connect_tcp(address, port, CONNECT_SECONDS)
            except (httpcore.ConnectError, httpcore.ConnectTimeout) as error:
                failure = error
        raise failure

    async def _addresses(self, share: Share, host: str, port: int) -> list[str]:
        try:
            addresses = await share.look_up(lambda: self._look_up(host, port))
        except OSError, UnicodeError:
            addresses = []
        addresses = list(addresses)[:MAX_ADDRESSES]
        if host not in self._private_hosts:
            _check_public(host, addresses)
        return addresses

    def _parsed(self, url: str) -> httpx.URL:
        if len(url) > LONGEST_URL:
            raise AddressRefused(f"may have {LONGEST_URL} characters")
        if len(url) - len(url.encode("ascii", "ignore")) > MAX_NON_ASCII:
            raise AddressRefused(f"may have {MAX_NON_ASCII} characters that aren't ASCII; percent-encode the others")
        try:
            parsed = httpx.URL(url)
            host = parsed.raw_host.decode()
        except (httpx.InvalidURL, UnicodeError) as error:
            raise AddressRefused(f"isn't an address: {error}") from None
        self._check_origin(parsed.scheme, host)
        if not host or host.endswith(".") or parsed.port == 0 or (parsed.port or 0) > 65_535:
            raise AddressRefused("must have a host, without a dot at its end, and a port from 1 to 65535 if any")
        if parsed.userinfo:
            raise AddressRefused("must not contain a user name or password")
        if host not in self._private_hosts:
            # An error means that it is a name. Then DNS has to say where it leads.
            with suppress(OSError, UnicodeError):
                _check_public(host, look_up(host, 0, socket.AI_NUMERICHOST))
        return parsed

    def _check_origin(self, scheme: str, host: str) -> None:
        if scheme != "https" and not (scheme == "http" and host in self._private_hosts):
            raise AddressRefused("must begin with https://, or with http:// if WEBHOOK_HOSTS lists its host")


def _request(url: httpx.URL, headers: Mapping[str, str], body: bytes) -> bytes:
    sent = {"Host": url.netloc.decode(), "User-Agent": "image-processor", **headers, "Content-Length": len(body)}
    lines = f"POST {url.raw_path.decode()} HTTP/1.1", *(f"{name}: {value}" for name, value in sent.items()), "", ""
    return "\r\n".join(lines).encode() + body


def _check_public(host: str, addresses: Collection[str]) -> None:
    """Gives unknown and private hosts the same error, so that nobody learns the names in this network."""
    if not addresses or not all(map(is_public, addresses)):
        raise AddressRefused(f"{host} has no public address")


def _reason(error: Exception) -> str:
    if isinstance(error, httpcore.ProtocolError):
        return "The response isn't HTTP, or is too long."
    if isinstance(error, ssl.SSLError) and not isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError):
        return f"The server's certificate can't be used: {error}"
    return f"The connection failed: {error or type(error).__name__}"

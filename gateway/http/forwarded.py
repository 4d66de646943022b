"""What proxies say about a request: its client's address, and that it was forwarded."""

import re
from collections.abc import Container
from functools import lru_cache
from ipaddress import IPv4Network, IPv6Address, IPv6Network, ip_address

from starlette.types import Scope

# Only the end of the header is read. A client can write the rest.
MAX_CHARACTERS = 500
_WITH_PORT = re.compile(r"\[(.*)\](?::[0-9]+)?|([0-9.]+):[0-9]+")
_OF_PROXIES = frozenset(
    (
        b"forwarded",
        b"via",
        b"x-forwarded-for",
        b"x-forwarded-host",
        b"x-forwarded-proto",
        b"x-real-ip",
        b"cf-connecting-ip",
    )
)


def client_address(peer: str, forwarded_for: str, proxies: tuple[IPv4Network | IPv6Network, ...]) -> str:
    """Returns the last address that isn't a proxy's, or its /64 network for IPv6.

    `peer`: the other end of the connection.

    Returns "" if no proxies are named, or if they name no client. Many clients would otherwise count as one.
    """
    if not proxies:
        return ""
    entries = forwarded_for[-MAX_CHARACTERS:].split(",")
    whole = entries[1:] if len(forwarded_for) > MAX_CHARACTERS else entries
    for entry in (peer, *reversed(whole)):
        if (client := _unless_proxy(entry.strip(), proxies)) is not None:
            return client
    return ""


@lru_cache(maxsize=4096)
def _unless_proxy(entry: str, proxies: tuple[IPv4Network | IPv6Network, ...]) -> str | None:
    with_port = _WITH_PORT.fullmatch(entry)
    try:
        address = ip_address(with_port[1] or with_port[2] or "" if with_port else entry)
    except ValueError:
        return ""
    if isinstance(address, IPv6Address):
        address = address.ipv4_mapped or address
    if any(address in network for network in proxies):
        return None
    return str(IPv6Network((int(address), 64), strict=False) if isinstance(address, IPv6Address) else address)


def is_forwarded_to(scope: Scope, paths: Container[str]) -> bool:
    """Tells whether a proxy asks for one of the paths.

    `serve` hides its probes by this, as the full stack's nginx does.
    """
    # A route also matches its path with a line break at the end.
    return scope["path"].removesuffix("\n") in paths and any(name in _OF_PROXIES for name, _ in scope["headers"])

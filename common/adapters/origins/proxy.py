"""Chooses the proxy for an origin from HTTP_PROXY, HTTPS_PROXY and NO_PROXY."""

import re
import socket
from contextlib import suppress
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit
from urllib.request import getproxies_environment

_INTERNAL_NAME = re.compile(r"[^.]+|.+\.(?:localhost|local|internal|svc)")
# An entry of NO_PROXY: a host, which for IPv6 has brackets, and maybe a port.
_ENTRY = re.compile(r"\[?(?P<host>(?<=\[)[^\]]+|[^:]+)\]?(?::(?P<port>[0-9]{1,5}))?")


def proxy_for(url: str) -> str | None:
    """Returns the proxy's URL, or None to connect directly.

    A proxy can't be expected to reach this machine or its network.
    """
    parts = urlsplit(url)
    variables = getproxies_environment()
    host = (parts.hostname or "").rstrip(".")
    port = parts.port or (443 if parts.scheme == "https" else 80)
    proxy = variables.get(parts.scheme)
    exceptions = variables.get("no", "").lower().replace(",", " ").split()
    if not proxy or _is_internal(host) or any(_covers(entry, host, port) for entry in exceptions):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


def _covers(entry: str, host: str, port: int) -> bool:
    """Whether an entry of NO_PROXY matches the host and the port.

    Names aren't resolved.

    An entry is `*`, an IP address, a network, or a domain with its subdomains.
    """
    if found := _ENTRY.fullmatch(entry):
        if int(found["port"] or port) != port:
            return False
        entry = found["host"]
    with suppress(ValueError):
        return ip_address(host) in ip_network(entry, strict=False)
    return entry == "*" or f".{host}".endswith(f".{entry.removeprefix('*').strip('.')}")


def _is_internal(host: str) -> bool:
    try:
        # This also reads short forms, such as 127.1.
        return not ip_address(host if ":" in host else socket.inet_aton(host)).is_global
    except ValueError, OSError:
        return _INTERNAL_NAME.fullmatch(host) is not None

"""Makes the standalone mode serve only programs and pages on this machine.

Everybody knows its users' passwords. It listens on loopback, but a web site could point its own host name at 127.0.0.1
(DNS rebinding), and its page in a browser on this machine could then read every picture. The browser still sends that
name in `Host`. A proxy on this machine could publish it too, so the issuer also reads the headers that proxies add.
"""

import re

from starlette.datastructures import Headers
from starlette.types import Scope

from common.errors import Misdirected

# Names that end in .localhost are this machine too (RFC 6761, section 6.3).
_NAME = r"(?:(?:[a-z0-9-]+\.)*localhost\.?|127(?:\.[0-9]{1,3}){1,3}|\[::1\])(?::[0-9]{1,5})?"
# Docker's and Podman's containers reach this machine by these. No web site can have them: .internal isn't in the public
# DNS.
_FROM_CONTAINERS = r"host\.(?:docker|containers)\.internal\.?(?::[0-9]{1,5})?"
_HOST = re.compile(f"{_NAME}|{_FROM_CONTAINERS}", re.IGNORECASE | re.ASCII)
LOOPBACK_ORIGIN = f"https?://{_NAME}"
_LOOPBACK_CLIENT = re.compile(
    rf"{_NAME}|::1|::ffff:127[0-9.]+|\[::ffff:127[0-9.]+\](?::[0-9]+)?", re.IGNORECASE | re.ASCII
)
_CLIENT_HEADERS = ("X-Forwarded-For", "X-Real-IP", "CF-Connecting-IP", "True-Client-IP")
_PROXY_HEADERS = ("Forwarded", "Via", "X-Forwarded-Host", "X-Forwarded-Proto")


def wrong_host(scope: Scope) -> Misdirected | None:
    """HTTP/1.0 allows requests without Host.

    Browsers don't send them.
    """
    hosts = Headers(scope=scope).getlist("Host")
    if len(hosts) <= 1 and all(map(_HOST.fullmatch, hosts)):
        return None
    return Misdirected(
        "`standalone` only serves this machine, as localhost. To serve others, run `serve` or the full stack."
    )


def is_forwarded_from_elsewhere(headers: Headers) -> bool:
    """Returns whether a proxy names another machine as client or host, or names no client.

    Every entry counts, because a client can send entries of its own.
    """
    clients = [item for name in _CLIENT_HEADERS for item in _items(headers, name)]
    hosts = _items(headers, "X-Forwarded-Host")
    # RFC 7239, section 4.
    for pair in (pair for item in _items(headers, "Forwarded") for pair in item.split(";")):
        name, _, value = pair.strip().lower().partition("=")
        if name in ("for", "host"):
            (clients if name == "for" else hosts).append(value.strip('"'))
    if not clients:
        return any(name in headers for name in _PROXY_HEADERS)
    return not (all(map(_LOOPBACK_CLIENT.fullmatch, clients)) and all(map(_HOST.fullmatch, hosts)))


def _items(headers: Headers, name: str) -> list[str]:
    return [item.strip() for line in headers.getlist(name) for item in line.split(",")]

"""Makes the embedded mode answer only programs and pages on this machine.

Everybody knows its users' passwords. It listens on loopback, but a web site could point its own host name at 127.0.0.1 (DNS
rebinding), and its page in a browser on this machine could then read every picture. The browser still sends that name in `Host`.
"""

import re

from starlette.datastructures import Headers
from starlette.types import Scope

from common.errors import Misdirected

# Names that end in .localhost are this machine too (RFC 6761, section 6.3).
_NAME = r"(?:(?:[a-z0-9-]+\.)*localhost\.?|127(?:\.[0-9]{1,3}){1,3}|\[::1\])(?::[0-9]{1,5})?"
# Docker's and Podman's containers reach this machine by these. No web site can have them: .internal isn't in the public DNS.
_FROM_CONTAINERS = r"host\.(?:docker|containers)\.internal\.?(?::[0-9]{1,5})?"
_HOST = re.compile(f"{_NAME}|{_FROM_CONTAINERS}", re.IGNORECASE | re.ASCII)
LOOPBACK_ORIGIN = f"https?://{_NAME}"


def wrong_host(scope: Scope) -> Misdirected | None:
    """HTTP/1.0 allows requests without Host. Browsers don't send them."""
    hosts = Headers(scope=scope).getlist("Host")
    if len(hosts) <= 1 and all(map(_HOST.fullmatch, hosts)):
        return None
    return Misdirected("The embedded mode only accepts the host name localhost. Use that name, or send `Host: localhost`.")

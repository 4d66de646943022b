"""Reads RABBITMQ_URL, and remembers which of its nodes work.

Each parameter of the URL either takes effect, or causes a warning in the log.
"""

import time
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from aio_pika.connection import make_url
from yarl import URL

from common.errors import WrongConfiguration
from common.observability.telemetry import log
from common.runtime.amqp_urls import node_urls
from common.runtime.logins import Credentials, Login, credentials_in

# Without a response the client closes the connection after 3 * (this + 1) seconds, and the broker after two heartbeats.
HEARTBEAT_SECONDS = 5
# The parameters of a URL that name the trusted certificates.
CERTIFICATE_PARAMETERS = {"cafile", "capath", "cadata"}
# aio-pika ignores all parameters but these.
TLS_PARAMETERS = CERTIFICATE_PARAMETERS | {"certfile", "keyfile", "no_verify_ssl"}
OTHER_PARAMETERS = {"auth", "heartbeat"}
# aio-pika would pass these to the event loop, and uvloop refuses them.
ADDRESS_PARAMETERS = {"happy_eyeballs_delay", "interleave"}


@dataclass(frozen=True, slots=True)
class BrokerAddress:
    """The nodes of a broker, and the order in which to try them.

    Attributes:
        urls: A URL for each node.
        logins: The login for each URL.
        declares: Whether this program declares the exchanges and queues. If not, an operator must have done so.
    """

    urls: list[URL]
    logins: dict[URL, Login]
    declares: bool = True
    _ranks: dict[URL | str, float] = field(default_factory=dict)

    def rank(self, url_or_ip: URL | str) -> float:
        """Returns a sort key: the node that worked last comes first, and the one that failed last comes last."""
        return self._ranks.get(url_or_ip, 0)

    def try_first(self, url: URL, ip: str) -> None:
        self._ranks[url] = self._ranks[ip] = -time.monotonic()

    def try_last(self, url: URL, ip: str) -> None:
        self._ranks[url] = self._ranks[ip] = time.monotonic()


def broker_at(text: str, ca_file: Path | None = None, *, declares: bool = True) -> BrokerAddress:
    """Reads an amqp:// or amqps:// URL, which may name several nodes.

    `ca_file` holds the certificates to trust if the URL names none. `declares` says whether this program declares the
    exchanges and queues. Raises WrongConfiguration.
    """
    urls = [_read_node_url(each, ca_file) for each in node_urls(text)]
    logins = {url: Login(text, parse=partial(_read_credentials, index)) for index, url in enumerate(urls)}
    return BrokerAddress(urls, logins, declares)


def _read_node_url(text: str, ca_file: Path | None) -> URL:
    try:
        url = make_url(text, heartbeat=HEARTBEAT_SECONDS)
    except ValueError as error:
        raise WrongConfiguration("RABBITMQ_URL", f"is not a URL: {error}") from None
    if not url.host:
        raise WrongConfiguration("RABBITMQ_URL", "names no host")

    for name, value in URL(text).query.items():
        reason = _why_ignored(name, value, url.scheme)
        if value and reason:
            log.warning("a parameter of RABBITMQ_URL has no effect", parameter=name, reason=reason)

    names_certificates = not CERTIFICATE_PARAMETERS.isdisjoint(url.query)
    if url.scheme == "amqps" and ca_file is not None and not names_certificates:
        url = url.update_query(cafile=str(ca_file))
    return url.without_query_params(*ADDRESS_PARAMETERS)


def _why_ignored(parameter: str, value: str, scheme: str) -> str | None:
    if parameter == "heartbeat" and value != str(HEARTBEAT_SECONDS):
        return f"it is always {HEARTBEAT_SECONDS} seconds, so that workers soon notice a silent broker"
    if parameter in ADDRESS_PARAMETERS:
        return "all addresses of a name are always tried"
    if parameter in TLS_PARAMETERS:
        return None if scheme == "amqps" else "it needs amqps://"
    return None if parameter in OTHER_PARAMETERS else "it isn't supported"


def _read_credentials(node_index: int, text: str) -> Credentials:
    """Returns the credentials of one node of the URL.

    A secret manager may have rewritten the URL with fewer nodes. The last node's credentials then stand for the others.
    """
    urls = node_urls(text)
    return credentials_in(urls[min(node_index, len(urls) - 1)])

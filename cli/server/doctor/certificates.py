"""Reads the TLS certificates of the services that the settings name."""

import asyncio
import ssl
import struct
from contextlib import suppress
from dataclasses import dataclass
from urllib.parse import urlsplit

from cryptography import x509

from common.adapters.sql.connections.postgres_url import read_url
from common.config.settings import Settings
from common.runtime.amqp_urls import node_urls

_TLS_PORTS = {"https": 443, "amqps": 5671, "rediss": 6379, "rediss+sentinel": 26379, "kafka+tls": 9092}
# The message SSLRequest of PostgreSQL's protocol.
_SSL_REQUEST = struct.pack("!II", 8, 80877103)


@dataclass(frozen=True, slots=True)
class Endpoint:
    """A server whose certificate is checked.

    `negotiates`: it is a PostgreSQL server, which must be asked for TLS first.
    """

    service: str
    host: str
    port: int
    negotiates: bool = False

    def __str__(self) -> str:
        return f"the {self.service} at {self.host}:{self.port}"


def tls_endpoints(settings: Settings) -> list[Endpoint]:
    """Returns each host in the settings that this installation may reach with TLS."""
    found: list[Endpoint] = []
    if settings.has_issuer and not settings.is_standalone:
        found += _endpoints("issuer", settings.oidc_issuer or settings.keycloak_url)
    if settings.uses_s3:
        found += _endpoints("object store", settings.minio_endpoint)
        found += _endpoints("object store", settings.minio_public_endpoint or "")
    if settings.mode == "distributed":
        url = read_url(settings.postgres_url.get_secret_value(), settings.tls_ca_file)
        if "sslmode=disable" not in url.dsn:
            negotiates = "sslnegotiation=direct" not in url.dsn
            found += [Endpoint("database", host, port, negotiates) for host, port in url.hosts]
        found += _endpoints("cache", settings.redis_url.get_secret_value())
        if settings.broker == "rabbitmq":
            for node in node_urls(settings.rabbitmq_url.get_secret_value()):
                found += _endpoints("queue", node)
        if settings.broker == "kafka" and settings.kafka_tls:
            found += _endpoints("queue", f"kafka+tls://{','.join(settings.kafka_brokers)}")
    return list(dict.fromkeys(found))


def _endpoints(service: str, url: str) -> list[Endpoint]:
    """Returns an endpoint for each host of a URL whose scheme has TLS, as in `rediss://a:6380,b/0`."""
    scheme, _, rest = url.partition("://")
    usual_port = _TLS_PORTS.get(scheme.lower())
    if not usual_port:
        return []
    login_and_hosts = rest.partition("/")[0].partition("?")[0]
    hosts = login_and_hosts.rpartition("@")[2]
    found = []
    for address in hosts.split(","):
        with suppress(ValueError):  # the service's own examination reports a wrong address
            parts = urlsplit(f"//{address.strip()}")
            found.append(Endpoint(service, parts.hostname or "localhost", parts.port or usual_port))
    return found


async def read_certificate(endpoint: Endpoint) -> x509.Certificate | None:
    """Returns the server's own certificate, or None if PostgreSQL has no TLS.

    Raises OSError or ValueError.
    """
    # No login is sent, and an expired certificate must be readable too. The service's own examination checks the trust.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if endpoint.service == "database":
        context.set_alpn_protocols(["postgresql"])
    reader, writer = await asyncio.open_connection(endpoint.host, endpoint.port)
    try:
        if endpoint.negotiates:
            writer.write(_SSL_REQUEST)
            if await reader.read(1) != b"S":
                return None
        await writer.start_tls(context, server_hostname=endpoint.host)
        return x509.load_der_x509_certificate(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))
    finally:
        writer.transport.abort()

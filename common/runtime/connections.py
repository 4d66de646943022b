"""How the services are reached: which certificate authorities (CAs) are trusted, and which hosts skip the proxy.

Certificates and host names are always verified. TLS parameters in a service's URL override this, because its SDK reads
them.
"""

import ssl
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

# For httpx's `mounts`. Services on this machine are reached directly, even if the environment names a proxy.
DIRECT = dict.fromkeys(("all://localhost", "all://127.0.0.1", "all://[::1]"))


def trusting(ca_file: Path | None) -> ssl.SSLContext:
    """Trusts only the CAs in the PEM file, or the system's if there is no file.

    Raises OSError, and ValueError if it has no certificate.
    """
    context = ssl.create_default_context(cafile=ca_file)
    if ca_file is not None and not context.cert_store_stats()["x509"]:
        raise ValueError("the file contains no certificate")
    return context


def trusting_also(ca_file: Path | None) -> ssl.SSLContext:
    """Trusts the system's CAs and those in the file, for addresses that may be public or internal."""
    context = ssl.create_default_context()
    if ca_file is not None:
        context.load_verify_locations(cafile=ca_file)
    return context


def is_loopback(url: str) -> bool:
    """Returns whether the URL names this machine, by a name or an address that no other machine can use for it."""
    host = (urlsplit(url).hostname or "").removesuffix(".")
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host.rpartition(".")[2] == "localhost"

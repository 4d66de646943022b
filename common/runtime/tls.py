"""Which certificate authorities (CAs) are trusted for TLS to the services. Certificates and host names are always verified.

TLS parameters in a service's URL override this, because its SDK reads them.
"""

import ssl
from pathlib import Path


def trusting(ca_file: Path | None) -> ssl.SSLContext:
    """Trusts only the CAs in the PEM file, or the system's if there is no file. Raises OSError, and ValueError if it has no
    certificate."""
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

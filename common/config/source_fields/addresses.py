"""Reads a source's origin and host.

No error shows a value, because an origin may contain a password.
"""

import os
import re
from pathlib import Path
from typing import Annotated
from urllib.parse import quote, unquote, urlsplit

from pydantic import AfterValidator

from common.config.value_parsing import understood

_HOST = re.compile(r"(?:https?://)?([\w-]+(?:\.[\w-]+)*)\.?(?::[0-9]{1,5})?/?")
_LOOPBACK = re.compile(r"(?:localhost|127\.0\.0\.1|\[::1\])(?::[0-9]+)?(?:/.*)?", re.IGNORECASE)
_WITHOUT_SCHEME = re.compile(
    r"[^/]*:.*@.*|[\w-]+(?:(?:\.[\w-]+)*\.[A-Za-z]{2,}(?::[0-9]+)?|(?:\.[\w-]+)*:[0-9]+)(?:/.*)?"
)
ENDPOINT = re.compile(r"(?:https?://)?(?:[a-z0-9._-]+|\[[0-9a-f:]+\])(?::[0-9]{1,5})?")
_AN_ORIGIN = "must be https://HOST/PREFIX/, s3://BUCKET/PREFIX/ or a folder, as in ./photos"


def _host_name(value: str) -> str:
    """Requests are matched by the name alone, so a scheme and a port are left out."""
    try:
        if found := _HOST.fullmatch(value.lower()):
            return found[1].encode("idna").decode()
    except UnicodeError:
        pass
    raise ValueError("must be the name of a host, without a path, as in img.example.com")


HostName = Annotated[str, AfterValidator(_host_name)]


def whole_origin(text: str) -> str:
    """Returns the origin as `Source` has it, but with its user and password."""
    scheme, has_scheme, rest = (f"http://{text}" if _LOOPBACK.fullmatch(text) else text).partition("://")
    if not text or not text.isprintable():
        raise ValueError(_AN_ORIGIN)
    match scheme.lower() if has_scheme else None:
        case "http" | "https":
            return _web_origin(f"{scheme.lower()}://{rest}")
        case "s3":
            bucket, *folders = rest.rstrip("/").split("/")
            folders = [folder for encoded in folders for folder in unquote(encoded).split("/")]
            if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{2,254}", bucket) or {"", ".", ".."} & set(folders):
                raise ValueError("must be s3://BUCKET/ or s3://BUCKET/PREFIX/; keys go in access_key and secret_key")
            return f"s3://{rest.rstrip('/')}/"
        case "file" if rest.startswith("/"):
            return _folder(unquote(rest))
        case None if not _WITHOUT_SCHEME.fullmatch(text) or Path(text).is_dir():
            return _folder(text)
    raise ValueError(_AN_ORIGIN)


def _folder(text: str) -> str:
    """Keeps symbolic links, because a deployment may point one elsewhere."""
    # `resolve` follows links
    return os.path.abspath(str(understood("origin", Path, text))).rstrip("/") + "/"  # noqa: PTH100


def _web_origin(text: str) -> str:
    escapes = "in a password write %2F for /, %3F for ? and %23 for #"
    try:
        parts = urlsplit(text)
        login, at, host = parts.netloc.rpartition("@")
        host = host.lower().encode("idna").decode() if not host.isascii() else host.lower()
        # The second would be a password with digits and a slash.
        is_malformed = not ENDPOINT.fullmatch(host) or parts.port == 0 or (parts.port and not at and "@" in parts.path)
    except ValueError:
        is_malformed = True
    if is_malformed:
        raise ValueError(f"has a malformed host or port; {escapes}")
    if "?" in text or "#" in text or {".", ".."} & set(unquote(parts.path).split("/")):
        raise ValueError(f"must be the address of a folder, without ?, # or /../; {escapes}")
    path = quote(parts.path.rstrip("/"), safe="/%:@!$&'()*+,;=")
    return f"{parts.scheme}://{login}{at}{host}{path}/"

"""`image-processor sign`: signs a link or a source's URL, without asking the service.

A link shows an uploaded image, and is made from the image's id and steps. A source's URL, such as
`/s/photos/sample.jpg?w=400`, gets its signature as the parameter `s`.
"""

import re
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import SplitResult, quote, urlsplit
from uuid import UUID

import typer

from cli.installation import signing_settings
from cli.messages import WrongUsage
from common.config.settings import Settings
from common.config.source_fields import NAME
from common.domain.delivery.link import canonical_link_steps, parse_link_steps, signature_of, slashes_to_bars
from common.domain.processings.focus import check_has_point
from common.domain.sources.source import PREFIX, decoded_path
from common.errors import ImageNotFound
from gateway.dialects import imgix
from gateway.dialects.imgix.query import with_plain_separators
from gateway.url_settings import build_url_parser

USAGE = (
    "give a source's URL in quotes, as in '/s/photos/sample.jpg?w=400&blur=20', "
    "or an image's id and steps, as in ID 'resize:400|format:auto'"
)
# A percent sign that begins no escape: the one in `100%.jpg`, but not the one in `a%20b.jpg`.
_LONE_PERCENT_SIGN = re.compile("%(?![0-9A-Fa-f]{2})")
# None is the host of a URL that begins with its path.
_LOCAL_HOSTS = (None, "localhost", "127.0.0.1", "::1")
# These characters stay unencoded in a path. The server behind a source may treat `%40` differently from `@`, and a path
# that contains a whole URL, as in /s/web/https://example.com/a.jpg, needs its colon and slashes.
_SAFE_IN_PATH = "/:@!$&()*+;="


def sign(target: str, steps: str | None, expires_in: int | None, data: Path | None, *, private: bool) -> str:
    """Signs `target`, which is an image's id if there are `steps`, and otherwise a source's URL.

    Raises WrongUsage, WrongConfiguration, InvalidProcessing and InvalidParameter.
    """
    expires = None if expires_in is None else int(time.time()) + expires_in
    if steps is not None:
        return _signed_link(_parse_target(UUID, target), steps, expires, data, private=private)

    url = _parse_target(urlsplit, target.strip())
    if private:
        raise WrongUsage("--private: only a link can be private; give an image's id and steps, not a URL")
    return _signed_url(signing_settings(data), url, expires)


def _signed_link(image_id: UUID, steps: str, expires: int | None, data: Path | None, *, private: bool) -> str:
    """Returns a link to an uploaded image. `expires` is a Unix time, or None for a link that never expires."""
    if private and expires is None:
        raise WrongUsage("--private: a private link must expire; add --expires-in, as in --expires-in 600")
    expires_at = None if expires is None else datetime.fromtimestamp(expires, UTC)
    # Steps that were copied from a link are separated by `/`, and those typed by hand by `|`. Accept both.
    canonical_steps = canonical_link_steps(slashes_to_bars(steps))
    check_has_point(parse_link_steps(canonical_steps).processing)
    return signing_settings(data).link(image_id, canonical_steps, expires_at, private=private)


def _parse_target[T](parse: Callable[[str], T], target: str) -> T:
    try:
        return parse(target)
    except ValueError:
        raise WrongUsage(USAGE) from None


def _signed_url(settings: Settings, url: SplitResult, expires: int | None) -> str:
    """Returns the URL with its signature. A URL that was given without a host stays without one.

    A new signature or expiry replaces the old one.
    """
    if url.fragment:
        raise WrongUsage("a browser doesn't send what follows a # in a URL; write it as %23, or leave it out")
    url = url._replace(path=_percent_encode(url.path, _SAFE_IN_PATH))
    path = _source_path(settings, url)
    pairs = _pairs_to_sign(url.query, expires)
    query = "&".join(pairs)
    _check_parameters(settings, query)
    signature = signature_of(settings.signing_keys[0], f"{path}?{query}" if query else path)
    if settings.has_development_link_key and url.hostname not in _LOCAL_HOSTS:
        typer.echo(
            "These settings have the signing key for development. Run this on the server, or set its LINK_KEYS.",
            err=True,
        )
    return url._replace(query="&".join([*pairs, f"s={signature}"])).geturl()


def _check_parameters(settings: Settings, query: str) -> None:
    """Raises the error with which the service would refuse the query. A source's URL has imgix's parameters."""
    imgix.parse(query, settings.named_processings)


def _pairs_to_sign(query: str, expires: int | None) -> list[str]:
    """Returns the query's encoded `name=value` pairs, without an old signature, and with the new expiry.

    `w=400&s=OLD` with the expiry 1700000000 gives `["w=400", "expires=1700000000"]`. Without a new expiry, an old one
    stays.
    """
    dropped_names = ("s",) if expires is None else ("s", "expires")
    pairs = []
    for pair in with_plain_separators(query).split("&"):
        name, _, _ = pair.partition("=")
        if pair and name not in dropped_names:
            pairs.append(_encode_pair(pair))
    if expires is not None:
        pairs.append(f"expires={expires}")
    return pairs


def _source_path(settings: Settings, url: SplitResult) -> str:
    """Returns the path from `/s/` on, which the signature covers.

    If the service is at `https://example.com/img`, then `https://example.com/img/s/photos/a.jpg` gives
    `/s/photos/a.jpg`.

    The source needn't be in the settings, because it may come from another process's `--source`.
    """
    path = url.path
    base_path = urlsplit(settings.base_url).path
    # A source may have a host of its own, whose URLs leave out `/s/NAME/`.
    source_root = build_url_parser(settings).hosts.get(url.hostname or "")
    if source_root:
        path = source_root + path.removeprefix("/")
    elif path.startswith(base_path + PREFIX):
        path = path.removeprefix(base_path)

    name, _, picture_path = path.removeprefix(PREFIX).partition("/")
    is_source_path = path.startswith(PREFIX) and NAME.fullmatch(name)
    if url.scheme not in ("", "http", "https") or not is_source_path:
        raise WrongUsage(USAGE)
    try:
        decoded_path(picture_path)  # This is the service's own check of the path.
    except ImageNotFound:
        raise WrongUsage(
            f"a picture's path must follow {PREFIX}{name}/, as in shoes/red.jpg; no part may be . or .."
        ) from None
    return path


def _encode_pair(pair: str) -> str:
    """Encodes a parameter as the client libraries do: `txt=a,b` gives `txt=a%2Cb`.

    A plus stays, because it stands for a space in most parameters.
    """
    return "=".join(_percent_encode(part, "+") for part in pair.split("=", 1))


def _percent_encode(text: str, safe: str) -> str:
    """Percent-encodes all but the `safe` characters and existing escapes: `a b%20c` gives `a%20b%20c`.

    The signature covers the URL as it is sent. If a browser had to encode a character, the signature wouldn't match.
    """
    text = _LONE_PERCENT_SIGN.sub("%25", text)
    return quote(text, safe=f"%{safe}", errors="surrogateescape")

"""Signs a link, or the URL of a source, without asking the service."""

import re
import time
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import SplitResult, quote, urlsplit
from uuid import UUID

import typer

from cli.installation import signing_settings
from cli.messages import WrongUsage
from common.config.settings import Settings
from common.config.source_fields import NAME
from common.dialects import imgix
from common.domain.delivery.link import canonical_linked, signature_of, with_bars
from common.domain.sources.source import PREFIX, decoded_path
from common.errors import ImageNotFound

USAGE = (
    "give a source's URL in quotes, as in '/s/photos/sample.jpg?w=400&blur=20', "
    "or an image's id and steps, as in ID 'resize:400|format:auto'"
)
_THIS_MACHINE = (None, "localhost", "127.0.0.1", "::1")
# An origin may tell these from their encoded forms, and a web proxy path needs some of them.
_PLAIN_IN_PATH = "/:@!$&()*+;="


def sign(target: str, steps: str | None, expires_in: int | None, data: Path | None, *, private: bool) -> str:
    """Returns a link if there are steps, and else the signed URL.

    Raises WrongUsage, InvalidProcessing and InvalidParameter.
    """
    expires = None if expires_in is None else int(time.time()) + expires_in
    try:
        parsed = urlsplit(target.strip()) if steps is None else UUID(target)
    except ValueError:
        raise WrongUsage(USAGE) from None
    if isinstance(parsed, SplitResult):
        if private:
            raise WrongUsage("--private: only a link can be private; give an image's id and steps, not a URL")
        return _signed_url(signing_settings(data), parsed, expires)
    if private and expires is None:
        raise WrongUsage("--private: a private link must expire; add --expires-in, as in --expires-in 600")
    expires_at = None if expires is None else datetime.fromtimestamp(expires, UTC)
    return signing_settings(data).link(parsed, canonical_linked(with_bars(steps or "")), expires_at, private=private)


def _signed_url(settings: Settings, url: SplitResult, expires: int | None) -> str:
    """Returns the URL, whole or as a path as it was given.

    A new signature or expiry replaces the old one.
    """
    if url.fragment:
        raise WrongUsage("a browser doesn't send what follows a # in a URL; write it as %23, or leave it out")
    url = url._replace(path=_encoded(url.path, _PLAIN_IN_PATH))
    path = _source_path(settings, url)
    replaced = ("s",) if expires is None else ("s", "expires")
    pairs = [_encoded_pair(pair) for pair in url.query.split("&") if pair and pair.partition("=")[0] not in replaced]
    pairs += [] if expires is None else [f"expires={expires}"]
    query = "&".join(pairs)
    imgix.parse(query, settings.named_processings)
    signature = signature_of(settings.signing_keys[0], f"{path}?{query}" if query else path)
    if settings.has_development_link_key and url.hostname not in _THIS_MACHINE:
        typer.echo(
            "These settings have the signing key for development. Run this on the server, or set its LINK_KEYS.",
            err=True,
        )
    return url._replace(query="&".join([*pairs, f"s={signature}"])).geturl()


def _source_path(settings: Settings, url: SplitResult) -> str:
    """Returns the path from `/s/` on, which the signature covers.

    The source needn't be in the settings, because it may come from another process's `--source`.
    """
    path = url.path
    if root := settings.url_parser.hosts.get(url.hostname or ""):
        path = root + path.removeprefix("/")
    elif path.startswith((base := urlsplit(settings.base_url).path) + PREFIX):
        path = path.removeprefix(base)
    name, _, within = path.removeprefix(PREFIX).partition("/")
    if url.scheme not in ("", "http", "https") or not (path.startswith(PREFIX) and NAME.fullmatch(name)):
        raise WrongUsage(USAGE)
    try:
        decoded_path(within)
    except ImageNotFound:
        raise WrongUsage(
            f"a picture's path must follow {PREFIX}{name}/, as in shoes/red.jpg; no part may be . or .."
        ) from None
    return path


def _encoded_pair(pair: str) -> str:
    """Encodes a parameter as the clients do.

    A plus stays, because it means a space in most parameters.
    """
    return "=".join(_encoded(part, "+") for part in pair.split("=", 1))


def _encoded(text: str, plain: str) -> str:
    """Encodes the characters that a browser or a crawler would, because the signature covers the URL as it is sent."""
    return quote(re.sub("%(?![0-9A-Fa-f]{2})", "%25", text), safe=f"%{plain}", errors="surrogateescape")

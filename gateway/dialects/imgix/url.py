"""Finds the signature in a URL of a source, and the address in one of imgix's web proxy paths."""

import hashlib
import hmac
import re
from typing import NamedTuple
from urllib.parse import quote, unquote_to_bytes

from common.domain.delivery.link import is_signed
from common.domain.sources.source import PREFIX, Source
from common.errors import InvalidLink
from gateway.dialects.imgix.names import is_known
from gateway.dialects.imgix.query import MAX_PARAMETERS, MAX_QUERY, decoded_pair, unescaped, with_plain_separators
from gateway.dialects.imgix.slips import HIDING_SLIPS
from gateway.dialects.imgix.times import time_in

WRONG_SIGNATURE = "The URL's signature is wrong. A signed URL can't be changed; sign another one instead."
_PLAIN_SIGNATURE = re.compile(r"(?:^|&)s=[^&]*(?:$|&(?!amp(?:;|%3[Bb])))")
_ADDRESS = re.compile(r"https?(?:(://)|(?::|%3A)%2F%2F)", re.IGNORECASE)


class Signing(NamedTuple):
    """Whether and how a URL is signed.

    `query` is what the signature covers, with `&` for `&amp;`.
    `token`: the source's `imgix_token`, if the signature is imgix's.
    """

    query: str
    is_signed: bool = False
    token: str | None = None
    has_old_key: bool = False

    def holds_for(self, source: Source) -> bool:
        """A link key signs for all sources, but imgix's token only for those that have it."""
        return self.is_signed and self.token in (None, source.imgix_token)


def read_signing(source: Source, within: str, query: str, link_keys: tuple[bytes, ...]) -> Signing:
    """Takes the path within the source and the query as they were sent.

    Raises InvalidLink if a signature is wrong.

    Ours comes last. imgix's may stand anywhere, and covers all other parameters in their order. Trackers may follow
    both, and are left out of the result.
    """
    # A query is escaped either before it is signed, or afterwards, together with its `&s=`.
    if not _PLAIN_SIGNATURE.search(query):
        query = unescaped(query)
    if not _has_signature(query):
        query = with_plain_separators(query)
    if not _has_signature(query):
        return Signing(query)
    signing = _verified(source, within, query, link_keys)
    # A signed `?` belongs to its value. Otherwise a visitor's caption `Hi?blur=0` would undo the application's blur.
    return signing._replace(query=unescaped(signing.query).replace("?", "%3F"))


def _has_signature(query: str) -> bool:
    return "&s=" in f"&{query}"


def _is_tracker(appended: str) -> bool:
    """Whether a part of a query names no parameter, so that nobody expects it to have an effect.

    Mail programs and social networks append ever new names to finished URLs, so there is no list of them.
    """
    pairs = with_plain_separators(f"&{appended}").split("&")
    names = (decoded_pair(pair)[0] for pair in pairs if not time_in(pair))
    return not any(is_known(name) or name in HIDING_SLIPS for name in names)


def _verified(source: Source, within: str, query: str, link_keys: tuple[bytes, ...]) -> Signing:
    if len(query) > 2 * MAX_QUERY or query.count("&") > 2 * MAX_PARAMETERS:
        raise InvalidLink(WRONG_SIGNATURE)
    pairs = query.split("&")
    at = max(index for index, pair in enumerate(pairs) if pair.startswith("s="))
    signature, *appended = pairs[at].removeprefix("s=").split("?", 1)
    before = pairs[:at]
    after = appended + pairs[at + 1 :]
    untracked = max((count for count, pair in enumerate(after, 1) if not _is_tracker(pair)), default=0)
    root = f"{PREFIX}{source.name}"
    token = source.imgix_token
    # imgix's signature may also cover some of the names that look like trackers, such as `ixlib`.
    for count in range(untracked, len(after) + 1):
        covered = "&".join(before + after[:count])
        signed = f"/{within}?{covered}" if covered else f"/{within}"
        if count == 0 and is_signed(link_keys, signature, root + signed):
            has_old_key = len(link_keys) > 1 and not is_signed(link_keys[:1], signature, root + signed)
            return Signing(covered, is_signed=True, has_old_key=has_old_key)
        # imgix's clients sign the path from their host's root, which may or may not be the source's.
        if token is not None and any(is_signed_by_token(token, signature, each) for each in (signed, root + signed)):
            return Signing(covered, is_signed=True, token=token)
    if untracked and token is None:
        raise InvalidLink("The signature `s` must be the last parameter. A signed URL can't be changed.")
    raise InvalidLink(WRONG_SIGNATURE)


def is_signed_by_token(token: str, signature: str, path_and_query: str) -> bool:
    """Returns whether the signature is imgix's: the MD5 of token, path and query, as they were sent and without `s`."""
    digest = hashlib.md5((token + path_and_query).encode(errors="surrogatepass")).hexdigest()  # noqa: S324
    return signature.isascii() and hmac.compare_digest(digest, signature.lower())


def proxied_address(within: str) -> str | None:
    """Returns the percent-encoded address if the path within a source is a whole URL.

    imgix's clients encode it once more.
    """
    if not (found := _ADDRESS.match(within)):
        return None
    path_bytes = within.encode(errors="replace")
    return quote(path_bytes if found[1] else unquote_to_bytes(path_bytes), safe="/:?#@[]!$&'()*+,;=%")

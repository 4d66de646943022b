"""Check a link's signature and expiry."""

import time
from datetime import datetime
from functools import lru_cache

from common.domain.link import PREFIX, Link, is_signed, parse_linked, without_end
from common.errors import InvalidLink, LinkExpired
from gateway.images.get_image import image_id_of


@lru_cache(maxsize=512)
def verify_link(keys: tuple[bytes, ...], path: str) -> Link:
    """Checks the signature first, and raises InvalidLink. Then raises LinkExpired, InvalidProcessing or ImageNotFound.

    Only valid links are cached. They may expire later, so the caller has to check that again."""
    signature, slash, signed = path.removeprefix(PREFIX).partition("/")
    if not is_signed(keys, signature, slash + signed):
        raise InvalidLink("The link's signature is wrong. A link can't be changed; make another one instead.")
    given_id, _, steps = signed.partition("/")
    text, expires_at = without_end(steps)
    seconds_left(expires_at)
    # A picture that is stored needs no plugin.
    return Link(image_id_of(given_id), *parse_linked(text, keeps_unknown=True), expires_at)


def seconds_left(expires_at: datetime | None) -> int | None:
    """Raises LinkExpired."""
    if expires_at is None:
        return None
    left = expires_at.timestamp() - time.time()
    if left <= 0:
        raise LinkExpired("The link has ended. Ask whoever made it for another one.")
    return int(left)

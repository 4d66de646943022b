"""The headers that say how long a response may be cached."""

import time
from datetime import datetime


def caching_headers(
    audience: str, max_age_seconds: int, valid_until: datetime | None, *, is_immutable: bool = False
) -> dict[str, str]:
    """Returns the headers of a response for `public` or `private` caches.

    No cache may send the response from `valid_until` on, also not as a stale one.
    """
    lasting = ", immutable" if is_immutable else ""
    if valid_until is None:
        return {"Cache-Control": f"{audience}, max-age={max_age_seconds}{lasting}"}

    seconds_left = max(0, int(valid_until.timestamp() - time.time()))
    max_age = min(max_age_seconds, seconds_left)
    return {
        # Without `stale-if-error=0`, CloudFront sends a stale response while its origin is unavailable.
        "Cache-Control": f"{audience}, max-age={max_age}{lasting}, stale-if-error=0, must-revalidate",
        # nginx must not cache it. It sends no `Age`, so each browser would count the whole `max-age` anew.
        "X-Accel-Expires": "0",
    }

"""Reads `expires`, the time from which a URL no longer works."""

import re
from datetime import UTC, datetime

from common.errors import InvalidParameter
from gateway.dialects.imgix.query import Query


def read_expiry(query: Query) -> datetime | None:
    """Takes `expires` out of the query.

    Raises InvalidParameter.
    """
    text = query.text("expires")
    if not text:
        return None
    if not re.fullmatch(r"[0-9]{1,11}(\.[0-9]{1,9})?", text):
        raise InvalidParameter("expires", "takes the seconds since 1970, as in expires=1893456000")
    return datetime.fromtimestamp(int(text.partition(".")[0]), UTC)

"""Reads the Retry-After header of another server."""

import re
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime


def asked_seconds(retry_after: str, now: datetime) -> float:
    """Reads seconds or a date (RFC 9110, 10.2.3).

    Anything else counts as 0.
    """
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", retry_after):
        return float(retry_after)
    try:
        date = parsedate_to_datetime(retry_after)
    except ValueError, OverflowError, IndexError:
        return 0
    return (date.replace(tzinfo=date.tzinfo or UTC) - now).total_seconds()

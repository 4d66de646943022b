"""Refuses a source's URL whose time of expiry has passed."""

from common.domain.delivery.link import seconds_left
from gateway.dialects.parsed_request import ParsedRequest


def check_not_expired(request: ParsedRequest) -> None:
    """Raises LinkExpired if the URL has expired. A source's URL expires by the same rule as a link."""
    seconds_left(request.options.expires_at)

"""Translates the responses of old services, which have a sentence in place of a field.

No other module reads one.
"""


def send_to(detail: str) -> str | None:
    """Returns the route for larger files, which services up to 0.12 name only in their text."""
    return next((route for route in ("/api/v1/uploads", "/api/v1/images") if f"(POST {route})" in detail), None)

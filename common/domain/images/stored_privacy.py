"""The form in which rows, tickets and the status cache say that an image is private.

Such an image is stored with a window that never opens, so that a release without private images doesn't show it either.
Its own `public_from` is kept in `start_if_public`. That window alone makes it private, because such a release passes
only the window on to a replacement.
"""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from common.domain.images.labels import Labels

# No caller can send this time: see `checked_time`.
NEVER = datetime(9999, 1, 1, tzinfo=UTC)


def privacy_fields(labels: Labels) -> dict[str, Any]:
    """Returns the stored form of the labels `private` and `public_from`."""
    if labels.private:
        return {"private": True, "public_from": NEVER, "start_if_public": labels.public_from}
    return {"private": labels.private, "public_from": labels.public_from, "start_if_public": None}


def privacy_labels(stored: Mapping[Any, Any]) -> dict[str, Any]:
    """Returns the labels `private` and `public_from` from their stored form."""
    if stored["public_from"] == NEVER:
        return {"private": True, "public_from": stored["start_if_public"]}
    return {"private": stored["private"], "public_from": stored["public_from"]}

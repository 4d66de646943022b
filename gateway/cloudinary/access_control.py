"""Cloudinary's field `access_control` in requests and responses, where it stands for an image's window."""

from datetime import UTC

from common.domain.images.access_control import ACCESS_CONTROL, window_of_rules
from common.domain.images.window import Window
from gateway.cloudinary.fields import Fields


def read_window(fields: Fields) -> Window | None:
    """Returns the window that a request asks for, or None if it has no `access_control`. Raises InvalidParameter."""
    return window_of_rules(fields.text(ACCESS_CONTROL)) if fields.is_set(ACCESS_CONTROL) else None


def describe_window(window: Window) -> dict[str, list[dict[str, str]]]:
    """Returns a response's field `access_control`, or no field for a picture that is always public."""
    if not window.has_edges:
        return {}
    edges = {"start": window.public_from, "end": window.public_until}
    times = {name: time.astimezone(UTC).isoformat().replace("+00:00", "Z") for name, time in edges.items() if time}
    return {ACCESS_CONTROL: [{"access_type": "anonymous", **times}]}

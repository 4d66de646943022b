"""Verifies and signs what a webhook gets: https://www.standardwebhooks.com, version 1.0."""

import base64
import hashlib
import hmac
import json
import time
from collections.abc import Mapping
from typing import cast

from image_processor_client.errors import InvalidWebhook
from image_processor_client.resources import Event

TOLERANCE_SECONDS = 300


def verify_webhook(body: bytes, headers: Mapping[str, str], secret: str) -> Event:
    """Returns the event, if the service sent it in the last five minutes.

    `body` and `headers` are those of the request, as they came. `secret` begins with `whsec_`. Raises InvalidWebhook.
    """
    lowercase_headers = {name.lower(): value for name, value in headers.items()}
    event_id = lowercase_headers.get("webhook-id", "")
    timestamp = lowercase_headers.get("webhook-timestamp", "")
    expected = _signature(event_id, timestamp, body, secret)
    # There are several while the secret is being replaced.
    signatures = lowercase_headers.get("webhook-signature", "").encode().split()
    if not any(hmac.compare_digest(expected, signature) for signature in signatures):
        raise InvalidWebhook("The signature is missing or wrong.")
    if abs(time.time() - int(timestamp)) > TOLERANCE_SECONDS:
        raise InvalidWebhook("The request is more than five minutes old, or one of the clocks is wrong.")
    return cast(Event, json.loads(body))


def sign_webhook(body: bytes, secret: str) -> dict[str, str]:
    """Returns the headers with which the service would send this body now, for a test of your receiver.

    `body` is an event as JSON. Raises ValueError if it has no `id`.
    """
    try:
        event_id = json.loads(body)["id"]
    except ValueError, KeyError, TypeError:
        event_id = None
    if not isinstance(event_id, str):
        raise ValueError("The body must be the JSON of an event, with a text as its id.")
    timestamp = str(int(time.time()))
    return {
        "content-type": "application/json",
        "webhook-id": event_id,
        "webhook-timestamp": timestamp,
        "webhook-signature": _signature(event_id, timestamp, body, secret).decode(),
    }


def _signature(event_id: str, timestamp: str, body: bytes, secret: str) -> bytes:
    key = base64.b64decode(secret.removeprefix("whsec_"))
    digest = hmac.digest(key, f"{event_id}.{timestamp}.".encode() + body, hashlib.sha256)
    return b"v1," + base64.b64encode(digest)

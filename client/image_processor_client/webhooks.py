"""Verifies what the service sends to a webhook: https://www.standardwebhooks.com, version 1.0."""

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
    given = {name.lower(): value for name, value in headers.items()}
    event_id = given.get("webhook-id", "")
    timestamp = given.get("webhook-timestamp", "")
    key = base64.b64decode(secret.removeprefix("whsec_"))
    digest = hmac.digest(key, f"{event_id}.{timestamp}.".encode() + body, hashlib.sha256)
    expected = b"v1," + base64.b64encode(digest)
    # There are several while the secret is being replaced.
    signatures = given.get("webhook-signature", "").encode().split()
    if not any(hmac.compare_digest(expected, signature) for signature in signatures):
        raise InvalidWebhook("The signature is missing or wrong.")
    if abs(time.time() - int(timestamp)) > TOLERANCE_SECONDS:
        raise InvalidWebhook("The request is more than five minutes old, or one of the clocks is wrong.")
    return cast(Event, json.loads(body))

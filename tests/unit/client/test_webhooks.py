"""The client takes what a Standard Webhooks sender signs, and nothing else."""

from datetime import UTC, datetime, timedelta

import pytest
from standardwebhooks import Webhook

from image_processor_client import InvalidWebhook, sign_webhook, verify_webhook
from tests.support.api.webhooks import SECRET

BODY = (
    b'{"id": "e1", "type": "image.completed", "timestamp": '
    b'"2026-01-01T00:00:00Z", "data": {"filename": "\xc3\x96l.jpg"}}'
)


def headers(seconds_ago: float = 0, secret: str = SECRET, body: bytes = BODY) -> dict[str, str]:
    sent = datetime.now(UTC) - timedelta(seconds=seconds_ago)
    signature = Webhook(secret).sign("e1", sent, body)
    return {"Webhook-Id": "e1", "Webhook-Timestamp": str(int(sent.timestamp())), "Webhook-Signature": signature}


def test_a_signed_event_is_returned() -> None:
    assert verify_webhook(BODY, headers(), SECRET)["data"] == {"filename": "Öl.jpg"}


def test_one_of_several_signatures_is_enough() -> None:
    ours = headers()
    theirs = headers(secret="whsec_b3RoZXI=")["Webhook-Signature"]

    assert (
        verify_webhook(BODY, ours | {"Webhook-Signature": f"{theirs} {ours['Webhook-Signature']}"}, SECRET)["id"]
        == "e1"
    )


@pytest.mark.parametrize(
    ("body", "sent", "reason"),
    [
        (BODY + b" ", headers(), "signature"),
        (BODY, headers(secret="whsec_b3RoZXI="), "signature"),
        (BODY, headers() | {"Webhook-Id": "e2"}, "signature"),
        (BODY, {}, "signature"),
        (BODY, headers(seconds_ago=3600), "five minutes"),
        (BODY, headers(seconds_ago=-3600), "five minutes"),
    ],
)
def test_anything_else_is_refused(body: bytes, sent: dict[str, str], reason: str) -> None:
    with pytest.raises(InvalidWebhook, match=reason):
        verify_webhook(body, sent, SECRET)


def test_what_the_client_signs_passes_a_standard_receiver() -> None:
    signed = sign_webhook(BODY, SECRET)

    assert signed["webhook-id"] == "e1"
    assert Webhook(SECRET).verify(BODY, signed) == verify_webhook(BODY, signed, SECRET)


@pytest.mark.parametrize("body", [b"", b"[]", b"{}", b'{"id": 1}'])
def test_only_an_event_is_signed(body: bytes) -> None:
    with pytest.raises(ValueError, match="JSON of an event"):
        sign_webhook(body, SECRET)

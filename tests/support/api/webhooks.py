"""Webhooks for tests."""

from datetime import UTC, datetime
from typing import Any

from common.adapters.web.client import HttpWebClient
from common.domain.events.event import EventType
from common.domain.events.webhook import Webhook
from common.domain.ids import uuid7
from tests.support.rows.stores import SqlStores

SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
FINAL = (EventType.IMAGE_COMPLETED, EventType.IMAGE_FAILED)


def webhook(**changes: Any) -> Webhook:
    """One of alice's, which wants to know what becomes final."""
    values: dict[str, Any] = {
        "id": uuid7(),
        "owner": "alice",
        "url": "https://localhost/hook",
        "types": FINAL,
        "secret": SECRET,
        "created_at": datetime.now(UTC),
    }
    return Webhook(**(values | changes))


# For tests that need neither. They connect to nothing before their first use.
NO_WEBHOOKS = SqlStores("sqlite:////dev/null/nowhere", 1, 1)
NO_WEB = HttpWebClient([], 1)

"""Builds entries of the audit trail."""

from datetime import UTC, datetime

from common.domain.accounts.audit import AuditEntry
from common.domain.ids import uuid7


def an_entry(**changes):
    who = {"actor": "user:alice", "actor_account": "alice", "account": "alice"}
    what = {
        "id": uuid7(),
        "at": datetime.now(UTC),
        "action": "image.delete",
        "target": str(uuid7()),
        "request_id": "request-1",
    }
    return AuditEntry(**who | what | changes)

"""Write a change to the audit trail."""

import asyncio
from datetime import UTC, datetime
from uuid import UUID

from common.domain.audit import Action, AuditEntry
from common.domain.ids import uuid7
from common.domain.principal import Actor, pseudonym
from common.observability.telemetry import current_request_id, log
from common.ports import Ports


async def record_action(ports: Ports, actor: Actor, action: Action, account: str, target: UUID | str | None = None) -> None:
    """Records a change that affected `account`. Call it right after the change, before anything else can fail.

    The write goes on if the caller is cancelled. If it fails, this logs the entry and raises nothing, because the change stands."""
    if not ports.is_audited:
        return
    entry = AuditEntry(
        id=uuid7(),
        at=datetime.now(UTC),
        actor=actor.name,
        actor_account=actor.account,
        action=action,
        account=pseudonym(account) if action is Action.ACCOUNT_ERASE else account,
        target=None if target is None else str(target),
        request_id=current_request_id(),
    )

    async def write() -> None:
        try:
            await ports.audit.add_entries([entry])
        except Exception as error:  # noqa: BLE001 - an error response would tell the client that nothing has changed
            log.error(
                "audit entry not stored",
                action=action.value,
                actor=actor.pseudonym,
                account=pseudonym(account),
                target=pseudonym(target) if isinstance(target, str) else entry.target,
                error=type(error).__name__,  # a database's message may quote the names
            )

    await asyncio.shield(write())

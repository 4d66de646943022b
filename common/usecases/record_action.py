"""Write a change to the audit trail."""

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from uuid import UUID

from common.domain.accounts.audit import Action, AuditEntry, PictureNames, hash_filename, hash_key
from common.domain.accounts.principal import Actor, pseudonym
from common.domain.ids import uuid7
from common.domain.images.image import Image
from common.errors import Unavailable
from common.observability.telemetry import current_request_id, log
from common.ports import Ports


async def record_image_action(
    ports: Ports, actor: Actor, action: Action, image: Image, before: Image | None = None
) -> None:
    """Does what `record_action` does, for an image.

    `before`: the image before the change.
    """
    old_key = before.key_state.key if before and action is Action.IMAGE_MOVE else None
    old_filename = before.filename if before and action is Action.IMAGE_RENAME else None
    picture = PictureNames(image.filename, image.key_state.key, old_key, old_filename)
    await record_action(ports, actor, action, image.owner, image.id, picture)


async def record_replacement(ports: Ports, actor: Actor, upload: Image, replaced_id: UUID) -> None:
    """Records that an upload replaces an image, under that image's file name if it can still be read."""

    async def read_and_record() -> None:
        replaced = None
        if ports.audit.keeps_picture_names:
            with suppress(Unavailable):
                replaced = await ports.images.get(replaced_id)
        picture = PictureNames((replaced or upload).filename, upload.key_state.key)
        await record_action(ports, actor, Action.IMAGE_REPLACE, upload.owner, replaced_id, picture)

    await asyncio.shield(read_and_record())


async def record_action(
    ports: Ports,
    actor: Actor,
    action: Action,
    account: str,
    target: UUID | str | None = None,
    picture: PictureNames | None = None,
) -> None:
    """Records a change that affected `account`.

    Call it right after the change, before anything else can fail.

    The write goes on if the caller is cancelled. If it fails, this logs the entry and raises nothing, because the
    change stands.
    """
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
    if picture and ports.audit.keeps_picture_names:
        entry = replace(
            entry,
            filename_hash=hash_filename(picture.filename),
            key_hash=hash_key(picture.key) if picture.key else None,
            old_key_hash=picture.old_name_hash,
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

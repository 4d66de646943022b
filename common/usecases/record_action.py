"""Write a change to the audit trail."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from uuid import UUID

from common.domain.accounts.audit import Action, Auditor, PictureNames
from common.domain.accounts.audit_filter import AuditFilter
from common.domain.accounts.principal import Actor, pseudonym
from common.domain.images.image import Image, Upload
from common.errors import Unavailable
from common.observability.telemetry import current_request_id, log
from common.ports import Ports

# An image in the trash gets few further entries, so the one that put it there is among its latest.
_ENTRIES_READ = 20


async def record_image_action(
    ports: Ports, actor: Actor, action: Action, image: Image, before: Image | None = None
) -> None:
    """Does what `record_action` does, for an image.

    Each earlier version that went into the trash or out of it with the image gets an entry too.

    `before`: the image before the change.
    """
    old_key = before.key_state.key if before and action is Action.IMAGE_MOVE else None
    old_filename = before.filename if before and action is Action.IMAGE_RENAME else None
    picture = PictureNames(image.filename, image.key_state.key, old_key, old_filename)

    async def record_all() -> None:
        await record_action(ports, actor, action, image.owner, image.id, picture)
        try:
            await _record_versions(ports, actor, action, image)
        except Unavailable:
            log.error("audit entry not stored", action=action.value, actor=actor.pseudonym, versions_of=str(image.id))

    await asyncio.shield(record_all())


async def _record_versions(ports: Ports, actor: Actor, action: Action, image: Image) -> None:
    """Leaves out the versions that the trail has in the right place already, as after a restore of their own."""
    is_restore = action is Action.IMAGE_RESTORE
    own_action = Action.IMAGE_RESTORE if is_restore else Action.IMAGE_TRASH
    for version in await _versions_beside(ports, action, image):
        if await _was_last_trashed(ports, version.id) == is_restore:
            picture = PictureNames(version.filename, version.key_state.key)
            await record_action(ports, actor, own_action, version.owner, version.id, picture)


async def _versions_beside(ports: Ports, action: Action, image: Image) -> Sequence[Upload]:
    """Returns the earlier versions that the action may have taken along."""
    if image.is_copy or (image.own_key is None and image.replaces is None):
        return []
    match action:
        case Action.IMAGE_TRASH:
            return await ports.keys.trashed_with(image.id)
        case Action.IMAGE_DELETE if not image.is_trashed:
            return await ports.keys.trashed_with(image.id)
        case Action.IMAGE_RESTORE:
            return [each for each in await ports.keys.earlier_versions(image) if not each.is_trashed]
        case _:
            return []


async def _was_last_trashed(ports: Ports, image_id: UUID) -> bool:
    """Whether the trail's last word on an image is that it went into the trash."""
    entries = await ports.audit.list_entries(AuditFilter(targets=frozenset({str(image_id)})), None, _ENTRIES_READ)
    trashings = Action.IMAGE_TRASH, Action.IMAGE_TAKEDOWN
    moves = [each.action for each in entries if each.action in (*trashings, Action.IMAGE_RESTORE)]
    return bool(moves) and moves[0] in trashings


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


def auditor_for(ports: Ports, actor: Actor) -> Auditor:
    return Auditor(actor, current_request_id(), ports.audit.keeps_picture_names)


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
    entry = auditor_for(ports, actor).entry(action, account, target, picture)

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

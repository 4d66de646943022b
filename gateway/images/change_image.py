"""Change an image's file name or labels, move it, trash it or restore it, whatever its status."""

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING

from common.domain.accounts.audit import Action
from common.domain.accounts.principal import Principal
from common.domain.images.change import Change
from common.domain.images.focus_followers import Room, marks_of_followers
from common.domain.images.image import Image
from common.domain.jobs.job import Lane
from common.errors import Forbidden, ImageNotFound, PreconditionFailed
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from common.usecases.announce import announce_images, cache_image
from common.usecases.publish_job import publish
from common.usecases.record_action import record_image_action, record_replacement
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.call_worker import WorkerCall, read_on_worker
from gateway.images.check_watermarks import closed_marks
from gateway.images.copy_files import keep_original, needs_decode_check

if TYPE_CHECKING:
    from common.adapters.sql.images.changing.changes import ChangedImage

WAIT_SECONDS = 10.0


async def change_image(
    ports: Ports,
    limits: WorkLimits,
    principal: Principal,
    found: Image,
    change: Change,
    crops: RenditionPolicy | None = None,
) -> Image:
    """Returns the changed image.

    `found`: the image as the caller has read it. `crops`: the rules for the renditions that follow the focus. Only a
    change that sets the focus needs them.

    Raises ImageNotFound if the caller can't see it, Forbidden, and what `keep_original`, `read_on_worker` and
    `ImageStore.change` do.
    """
    if change.hold is not None and not principal.is_admin:
        raise Forbidden("Only the role admin may set or end a hold.")
    if crops and "focus" in change.labels:
        with limits.paid_by(principal.payer):
            change = await _with_rules_for_crops(ports, found, change, crops)
    changed = await _change(ports, limits, principal, found, change)
    if crops:
        await asyncio.gather(*(publish(ports, job, crops.stale_after) for job in changed.queued))
    return changed.image


async def _with_rules_for_crops(ports: Ports, found: Image, change: Change, crops: RenditionPolicy) -> Change:
    quota = await ports.quotas.quota_of(found.owner, crops.max_stored_bytes)
    # A cached image may lack its followers.
    upload = await ports.images.upload(found.id) or found
    closed = await closed_marks(ports, upload.owner, marks_of_followers(upload))
    return replace(change, room=Room(crops.max_renditions, quota), closed_marks=closed)


async def _change(ports: Ports, limits: WorkLimits, principal: Principal, found: Image, change: Change) -> ChangedImage:
    async with limits.changes.slot(principal.payer):
        if not await needs_decode_check(ports, found, change):
            return await _apply(ports, principal, found, change)
    # Only a readable file may take the key of a source's copy. Other changes go on while a worker reads it.
    failure = await read_on_worker(ports, limits, WorkerCall(principal.payer, Lane(found.owner), WAIT_SECONDS), found)
    async with limits.changes.slot(principal.payer):
        return await _apply(ports, principal, found, replace(change, is_readable=failure is None))


async def _apply(ports: Ports, principal: Principal, found: Image, change: Change) -> ChangedImage:
    if change.may_pin:
        await keep_original(ports, found)
    try:
        changed = await ports.images.change(
            found.id, None if principal.may_see(found.owner) else principal.subject, change
        )
    except PreconditionFailed:
        # The caller reads the image again, and the cache may not have its newest version.
        if current := await ports.images.get(found.id):
            await cache_image(ports, current)
        raise
    if changed is None:
        raise ImageNotFound
    image = changed.image
    writes = [
        record_image_action(ports, principal.actor, each, image, changed.before)
        for each in _actions(changed.before, image)
    ]
    if changed.has_changed_hold:
        action = Action.IMAGE_HOLD if change.hold else Action.IMAGE_RELEASE
        writes.append(record_image_action(ports, principal.actor, action, image))
    if changed.replaced_id:
        writes.append(record_replacement(ports, principal.actor, image, changed.replaced_id))
    # Started together, so that a cancelled request doesn't lose the later entries.
    await asyncio.shield(asyncio.gather(*writes))
    if "focus" in change.labels or change.may_concern_versions:
        # Gateways remember the pictures of links, and the image of a path with its focus and its window.
        # Shielded, because a client may give up while thousands of earlier versions are announced.
        await asyncio.shield(announce_images(ports, [image, *changed.affected]))
    else:
        await cache_image(ports, image)
    return changed


def _actions(before: Image, after: Image) -> list[Action]:
    """Returns the audit trail's actions for a change."""
    # A waiting replacement that is moved to no key has no `own_key` before or after.
    is_withdrawn = before.is_waiting and after.key_state.key is None
    actions = [Action.IMAGE_MOVE] if before.own_key != after.own_key or is_withdrawn else []
    if before.filename != after.filename:
        actions.append(Action.IMAGE_RENAME)
    if before.window != after.window:
        actions.append(Action.IMAGE_WINDOW)
    if bool(before.private) != bool(after.private):
        actions.append(Action.IMAGE_PRIVATE if after.private else Action.IMAGE_PUBLISH)
    if before.is_trashed != after.is_trashed:
        actions.append(Action.IMAGE_TRASH if after.is_trashed else Action.IMAGE_RESTORE)
    return actions

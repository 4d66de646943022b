"""Delete an image, whatever its status, or one of its renditions.

An image is marked as deleted first. From then on, readers and workers don't find it. Its deletions stay due until all
else is gone, so `finish_due_deletions`, which every worker calls in a loop, removes what couldn't be removed at once. A
worker that is rendering the image stores a result, finds no job for it, and removes it.

Two things may remain for a moment:
- The cache may show the image for a few seconds if it is unavailable, or if this process ends before it tells the
  cache.
- A worker that is killed right after it stored the result of a deleted image leaves that object behind. The sweep
  removes it.
"""

from contextlib import suppress
from datetime import UTC, datetime
from uuid import UUID

from common.domain.accounts.audit import Action
from common.domain.accounts.principal import Principal
from common.domain.images.freeing import is_within_limits
from common.domain.images.image_edit import delete_name
from common.domain.processings.processing import parse
from common.errors import ImageNotFound, ImageTrashed, InvalidProcessing, NoSuchRendition, PreconditionFailed
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.announce import announce_images
from common.usecases.fetch_file import matches_checksum
from common.usecases.finish_deletion import GRACE, finish_deletion
from common.usecases.record_action import record_image_action
from common.usecases.resume_remakes import has_waiting_remake, resume_remakes
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.check_watermarks import check_marks
from gateway.images.copy_files import discard_copy
from gateway.images.get_image import get_image

_END_OF_TIME = datetime(9999, 1, 1, tzinfo=UTC)


async def delete_image(ports: Ports, principal: Principal, image_id: UUID) -> None:
    """Deletes an image, and puts its earlier versions into the trash.

    If only the object store is unavailable, the image is still out of sight, and a worker removes its objects later.

    Raises ImageNotFound if the caller can't see the image, and Unavailable if the database or the object store is
    unavailable.
    """
    owner = None if principal.is_admin else principal.subject
    if principal.also_sees:
        owner = (await get_image(ports, principal, image_id)).owner
    deleted = await ports.images.mark_deleted(image_id, owner, GRACE)
    if deleted is None:
        raise ImageNotFound
    image = deleted.image
    await record_image_action(ports, principal.actor, Action.IMAGE_DELETE, image)
    log.info("image deleted", image_id=str(image_id), status=image.status)
    if image.is_copy and image.key:
        # A fetch that is on its way must not bring the picture back, and one may have done so just now.
        await ports.paths.note_purge(image.owner, image.key)
        if (holder := await ports.keys.by_key(image.owner, image.key)) and holder.is_copy:
            await discard_copy(ports, holder.id)
    await finish_deletion(ports, deleted.deletions)


async def delete_trashed_image(ports: Ports, principal: Principal, image_id: UUID) -> None:
    """Does what `delete_image` does, but raises PreconditionFailed unless the image is in the trash.

    A concurrent restore wins.
    """
    await get_image(ports, principal, image_id)
    deleted = await ports.upkeep.purge(image_id, _END_OF_TIME)
    if deleted is None:
        if await ports.images.upload(image_id) is None:
            raise ImageNotFound
        raise PreconditionFailed("The image is not in the trash, so it wasn't deleted. Somebody may have restored it.")
    await record_image_action(ports, principal.actor, Action.IMAGE_DELETE, deleted.image)
    log.info("image deleted", image_id=str(image_id), status=deleted.image.status)
    await finish_deletion(ports, deleted.deletions)


async def delete_rendition(
    ports: Ports, image_id: UUID, name: str, policy: RenditionPolicy, *, force: bool = False
) -> None:
    """Deletes a rendition's name, and its picture if nothing else needs that.

    A worker removes the object a few seconds later.
    The caller has checked who may see the image.

    The owner wants this very picture gone. So it stays only if a lost original, a lost watermark or today's limits
    would break its links.
    Raises ImageNotFound, also if no rendition has the name, RenditionOfUpload, ResultNotReady and Unavailable.
    Without `force`, it raises InvalidParameter if the image's path would then hide less.
    """
    if (image := await ports.images.get(image_id)) is None:
        raise ImageNotFound
    if image.is_trashed:
        raise ImageTrashed
    freeable = None
    with suppress(InvalidProcessing):
        if (old := image.named().get(name)) and is_within_limits(image, old, policy):
            await check_marks(ports, image.owner, [parse(old.processing)])
            if await matches_checksum(ports, image):
                freeable = old.processing
    if (
        edit := await ports.remakes.edit(image_id, lambda edit: delete_name(edit, name, freeable, force=force))
    ) is None:
        raise NoSuchRendition
    await announce_images(ports, [edit.image])
    if has_waiting_remake(edit.image):
        await resume_remakes(ports, image_id)

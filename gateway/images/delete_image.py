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
from common.domain.images.image import Image
from common.domain.images.image_edit import ImageEdit, delete_name
from common.domain.images.page_edits import edit_each_page
from common.domain.images.page_names import pages_of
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

    Raises ImageNotFound if the caller can't see the image, OnHold, and Unavailable if the database or the object store
    is unavailable.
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

    A name that stands for pages deletes all of them, or none.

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
    freeable = await _freeable_steps(ports, image, pages_of(name, image.names) or [name], policy)

    def delete_one(edit: ImageEdit, one: str) -> None:
        delete_name(edit, one, freeable.get(one), force=force)

    def delete(edit: ImageEdit) -> None:
        if pages := pages_of(name, edit.names):
            edit_each_page(edit, pages, delete_one)
        else:
            delete_one(edit, name)

    if (edit := await ports.remakes.edit(image_id, delete)) is None:
        raise NoSuchRendition
    await announce_images(ports, [edit.image])
    if has_waiting_remake(edit.image):
        await resume_remakes(ports, image_id)


async def _freeable_steps(ports: Ports, image: Image, names: list[str], policy: RenditionPolicy) -> dict[str, str]:
    """Returns the steps of those names whose links could have their pictures made again."""
    named = image.named()
    freeable = {}
    for name in names:
        with suppress(InvalidProcessing):
            if (old := named.get(name)) and is_within_limits(image, old, policy):
                await check_marks(ports, image.owner, [parse(old.processing)])
                freeable[name] = old.processing
    return freeable if freeable and await matches_checksum(ports, image) else {}

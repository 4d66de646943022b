"""Keep an image's file from coming back into its account, or allow it again."""

from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Literal
from uuid import UUID

from common.domain.accounts.audit import Action
from common.domain.accounts.principal import Principal, Role
from common.domain.images.hidden_files import HiddenFile
from common.domain.sources.source import Source
from common.errors import Forbidden, ImageNotFound
from common.observability.telemetry import log
from common.ports import Ports
from common.usecases.record_action import record_action
from gateway.images.get_image import get_image

Refuser = Literal["account", "sources"]


async def refuse_file(ports: Ports, principal: Principal, image_id: UUID) -> HiddenFile:
    """Makes the image's account refuse its file from now on. The image itself stays as it is.

    Raises ImageNotFound if the caller can't see the image.
    """
    image = await get_image(ports, principal, image_id)
    hidden_file = HiddenFile.of(image, datetime.now(UTC))
    if earlier := await ports.hidden_files.hidden_file(image.id):
        return earlier
    await ports.hidden_files.add_hidden_file(hidden_file)
    await record_action(ports, principal.actor, Action.FILE_REFUSE, image.owner, image.id)
    return hidden_file


async def allow_file(ports: Ports, principal: Principal, image_id: UUID) -> HiddenFile:
    """Lifts the refusal that names this image, which may be deleted by now.

    Raises ImageNotFound if there is none that the caller can see, and Forbidden for an admin's takedown.
    """
    hidden_file = await ports.hidden_files.hidden_file(image_id)
    if hidden_file is None or not principal.may_see(hidden_file.owner):
        raise ImageNotFound("No file is refused under this id. Use the id that the 409 names.")
    if not may_lift(principal, hidden_file):
        raise Forbidden("An admin has taken this file down, so only an admin can allow it again.")
    await ports.hidden_files.remove_hidden_file(hidden_file, with_admins=principal.is_admin)
    await record_action(ports, principal.actor, Action.FILE_ALLOW, hidden_file.owner, image_id)
    log.info("hidden file allowed", image_id=str(image_id))
    return hidden_file


def may_lift(principal: Principal, hidden_file: HiddenFile) -> bool:
    """Whether the caller may lift a refusal that they can see."""
    return principal.is_admin or (principal.role is Role.USER and not hidden_file.binds_all)


async def still_refused_by(ports: Ports, lifted: HiddenFile, sources: Iterable[Source]) -> Refuser | None:
    """Returns what goes on refusing a file after one refusal was lifted.

    Another account's takedown binds only sources, so an account without one learns nothing of it.
    """
    if lifted.sha256 is None:
        return None
    if await ports.hidden_files.of_file(lifted.owner, lifted.sha256):
        return "account"
    has_source = any(source.owner == lifted.owner for source in sources)
    return "sources" if has_source and await ports.hidden_files.binds_all_sources(lifted.sha256) else None

"""List images a page at a time, the newest first."""

from collections.abc import Sequence
from dataclasses import dataclass
from uuid import UUID

from common.domain.image import Image
from common.domain.principal import Principal
from common.domain.rendition import ImageStatus
from common.errors import Forbidden
from common.ports import Ports
from common.ports.image_store import PAGE_ROWS


@dataclass(frozen=True, slots=True, kw_only=True)
class Page:
    """`last`: the id after which the next page begins, or None when this is the last page."""

    items: Sequence[Image]
    last: UUID | None


async def list_images(
    ports: Ports,
    principal: Principal,
    *,
    owner: str | None,
    status: ImageStatus | None,
    after: UUID | None,
    limit: int,
    name: str | None = None,
) -> Page:
    """Lists the caller's own images. An admin can list everybody's, or one owner's. Raises Forbidden when anybody else names
    another owner."""
    if not principal.is_admin:
        if owner not in (None, principal.subject):
            raise Forbidden("Only the role admin may list somebody else's images; leave out owner to list your own.")
        owner = principal.subject
    found = await ports.images.page(owner=owner, status=status, before=after, limit=limit + 1, name=name)
    items = found[:limit]
    # The store ends a page early if its images have very many renditions.
    goes_on = len(found) > limit or sum(image.rendition_count for image in found) >= PAGE_ROWS
    return Page(items=[image for image in items if not image.deleted], last=items[-1].id if goes_on else None)

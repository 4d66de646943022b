"""List images, their tags, their folders or hidden files, a page at a time, and say how much an owner has stored."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from uuid import UUID

from common.domain.accounts.principal import Principal
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import Image, Usage
from common.domain.images.list_filter import PAGE_ROWS, ListFilter
from common.errors import Forbidden
from common.ports import Ports


@dataclass(frozen=True, slots=True, kw_only=True)
class Page:
    """One page of a list of images.

    `last`: the id after which the next page begins, or None when this is the last page.
    `last_taken`: that image's `taken_at`, if the list is sorted by it.
    """

    items: Sequence[Image]
    last: UUID | None
    last_taken: str = ""


async def list_images(
    ports: Ports,
    principal: Principal,
    wanted: ListFilter,
    *,
    after: UUID | None,
    limit: int,
    after_taken: str = "",
    max_renditions: int | None = None,
) -> Page:
    """Lists the caller's own images.

    An admin can list everybody's, or one owner's. Raises Forbidden when anybody else names another owner.
    With `max_renditions`, a document that has more names comes `without_further_pages`.
    """
    wanted = replace(wanted, owner=_listed_owner(principal, wanted.owner))
    found = await ports.catalog.page(
        wanted, before=after, limit=limit + 1, before_taken=after_taken, max_renditions=max_renditions
    )
    items = found[:limit]
    # The store ends a page early if its images have very many renditions.
    goes_on = len(found) > limit or sum(image.rendition_count for image in found) >= PAGE_ROWS
    existing = [image for image in items if not image.deleted]
    if not goes_on:
        return Page(items=existing, last=None)
    last = items[-1]
    last_taken = last.embedded.taken_at if wanted.by_taken and last.embedded else ""
    return Page(items=existing, last=last.id, last_taken=last_taken)


async def list_tags(
    ports: Ports, principal: Principal, *, owner: str | None, after: str | None, limit: int, earlier: bool = True
) -> Sequence[tuple[str, int]]:
    """Lists the tags of the images that `list_images` finds, each with its number of images.

    Raises Forbidden as that does.
    """
    return await ports.catalog.tag_counts(
        owner=_listed_owner(principal, owner), after=after, limit=limit, earlier=earlier
    )


async def list_folders(
    ports: Ports,
    principal: Principal,
    *,
    owner: str | None,
    key_prefix: str,
    after: str | None,
    limit: int,
    with_keys: bool = False,
) -> Sequence[str]:
    """Lists the next level of the keys that `list_images` finds with `key_prefix`.

    Raises Forbidden as that does.
    """
    return await ports.catalog.folders(
        owner=_listed_owner(principal, owner), key_prefix=key_prefix, after=after, limit=limit, with_keys=with_keys
    )


async def list_hidden_files(
    ports: Ports, principal: Principal, *, owner: str | None, after: UUID | None, limit: int
) -> Sequence[HiddenFile]:
    """Lists the files that one account refuses, by default the caller's.

    The owner `*` stands for all accounts that the caller may see. Raises Forbidden as `list_images` does.
    """
    owners: set[str] | None
    if owner != "*":
        owners = {_listed_owner(principal, owner) or principal.subject}
    else:
        owners = None if principal.is_admin else {principal.subject, *principal.also_sees}
    return await ports.hidden_files.list_hidden_files(owners, after=after, limit=limit)


def _listed_owner(principal: Principal, owner: str | None) -> str | None:
    if principal.is_admin:
        return None if owner == "*" else owner
    if owner is not None and not principal.may_see(owner):
        raise Forbidden("Only the role admin may list somebody else's images; leave out owner to list your own.")
    return owner or principal.subject


async def get_usage(ports: Ports, principal: Principal, owner: str | None) -> Usage:
    """Returns what `owner` has stored; None means the caller.

    Raises Forbidden for somebody else's usage, unless the caller is an admin.
    """
    if owner not in (None, principal.subject) and not principal.is_admin:
        raise Forbidden("Only the role admin may see somebody else's usage; leave out owner to see your own.")
    return await ports.catalog.usage(owner or principal.subject)

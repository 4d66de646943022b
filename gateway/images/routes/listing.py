"""Routes that list the caller's images, tags and folders, and say how much they have stored."""

import asyncio
from dataclasses import replace
from datetime import date
from typing import Annotated, Literal

from fastapi import APIRouter, Query, Request, Response
from pydantic import BaseModel, BeforeValidator

from common.domain.accounts.principal import Role
from common.domain.images.fact_filter import checked_facts
from common.domain.images.label_checks import (
    LONGEST_KEY,
    LONGEST_SEARCH,
    MAX_WORDS,
    checked_key,
    checked_tags,
    checked_words,
)
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from common.errors import InvalidParameter
from common.resources import IMAGES, ImageResource
from gateway.auth import CallerOrReader
from gateway.http.negotiation import require_json
from gateway.images.list_images import get_usage, list_folders, list_images, list_tags
from gateway.problems import DOCUMENTED
from gateway.requests.cursors import (
    cursor_of_folder,
    cursor_of_image,
    cursor_of_text,
    folder_in,
    image_in,
    tag_in,
)
from gateway.requests.parameters import PRINTABLE, Cursor, Limit, bracketed_items
from gateway.responses.reading import NOT_CACHED, add_read, image_resource, json_response
from gateway.state import InGateway

Status = Annotated[ImageStatus | None, Query(description="only images with this status")]
Owner = Annotated[
    str | None, PRINTABLE, Query(description="only this subject's images; somebody else's need the role admin")
]
Name = Annotated[
    str | None, PRINTABLE, Query(description="only images whose file name contains this, in capitals or not")
]
Tags = Annotated[
    list[str], Query(default_factory=list, description="only images with this tag; if repeated, with all of them")
]
Key = Annotated[
    str | None, Query(min_length=1, max_length=LONGEST_KEY, description="only the image with exactly this key")
]
FormerKey = Annotated[
    str | None, Query(min_length=1, max_length=LONGEST_KEY, description="only images replaced under this key")
]
KeyPrefix = Annotated[str | None, Query(max_length=LONGEST_KEY, description="only keys that begin with exactly this")]
Sha256 = Annotated[
    str | None, Query(pattern=r"^[0-9a-fA-F]{64}$", description="only images whose original has this hash, in hex")
]
WORDS = (
    f"up to {MAX_WORDS} words, each of which is a part of the file name, the key, a tag, `metadata.alt` "
    "or a text in `embedded`. Words in quotes must follow each other"
)
Search = Annotated[str, Query(max_length=LONGEST_SEARCH, description=WORDS)]
Keyword = Annotated[str | None, Query(description="only images with this whole keyword in `embedded`, in any case")]
Credit = Annotated[str | None, Query(description="only images with this whole `embedded.credit`, in any case")]
Creator = Annotated[
    str | None, Query(description="only images with this whole name in `embedded.creator`, in any case")
]
Trashed = Annotated[bool, Query(description="`true` lists only the images in the trash")]
Earlier = Annotated[bool, Query(description="`false` leaves out the earlier versions of replaced images")]
OnlyEarlier = Annotated[
    bool, Query(description="`true` lists only earlier versions, and compares `key_prefix` with their `former_key`")
]
WithKeys = Annotated[bool, Query(description="`true` adds the keys that end at this level")]
Public = Annotated[
    bool | None, Query(description="`true` lists only the images that are public now, and `false` only the others")
]
Private = Annotated[bool | None, Query(description="`true` lists only private images, and `false` only the others")]
Hold = Annotated[bool | None, Query(description="`true` lists only images on hold, and `false` only the others")]
# Pydantic alone would read a number as seconds since 1970.
Day = Annotated[date, BeforeValidator(lambda text: date.strptime(text, "%Y-%m-%d"))]
TakenFrom = Annotated[Day | None, Query(description="only images that were taken on this day or later")]
TakenUntil = Annotated[Day | None, Query(description="only images that were taken on this day or earlier")]
Order = Annotated[
    Literal["newest", "oldest", "taken"],
    Query(description="which images come first; `taken` begins with the latest photo, and ends with the undated ones"),
]
# It has a part of a key in hex, and a character may have four bytes.
FolderCursor = Annotated[
    str | None, Query(max_length=8 * LONGEST_KEY + 100, description="`next_cursor` of the previous page")
]
USAGE = "/api/v1/usage"
TAGS = "/api/v1/tags"
FOLDERS = "/api/v1/folders"


# The names and types of these are part of the contract.
class ImagePage(BaseModel):
    """`next_cursor` is null at the end."""

    items: list[ImageResource]
    next_cursor: str | None


class TagCount(BaseModel):
    tag: str
    count: int


class TagPage(BaseModel):
    """`next_cursor` is null at the end."""

    items: list[TagCount]
    next_cursor: str | None


class Folder(BaseModel):
    """`key_prefix` is the folder's whole path, and ends with a slash. A key from `with_keys` doesn't."""

    key_prefix: str


class FolderPage(BaseModel):
    """`next_cursor` is null at the end."""

    items: list[Folder]
    next_cursor: str | None


class UsageResource(BaseModel):
    """`stored_bytes`: originals and results together. `max_stored_bytes` is null if there is no limit.

    `owner`: whose figures these are. `account` and `role` are always your own."""

    owner: str
    account: str
    role: Role
    images: int
    stored_bytes: int
    max_stored_bytes: int | None


def listing_router() -> APIRouter:
    router = APIRouter(tags=["Images"], responses=DOCUMENTED)
    add_read(router, IMAGES, list_page, name="list_images", response_model=ImagePage)
    add_read(router, TAGS, tag_page, name="list_tags", response_model=TagPage)
    add_read(router, FOLDERS, folder_page, name="list_folders", response_model=FolderPage)
    add_read(router, USAGE, usage, response_model=UsageResource)
    return router


async def list_page(
    caller: CallerOrReader,
    gateway: InGateway,
    request: Request,
    tag: Tags,
    status: Status = None,
    limit: Limit = 20,
    cursor: Cursor = None,
    owner: Owner = None,
    name: Name = None,
    key: Key = None,
    key_prefix: KeyPrefix = None,
    sha256: Sha256 = None,
    order: Order = "newest",
    q: Search = "",
    trashed: Trashed = False,
    earlier: Earlier = True,
    only_earlier: OnlyEarlier = False,
    former_key: FormerKey = None,
    public: Public = None,
    private: Private = None,
    hold: Hold = None,
    taken_from: TakenFrom = None,
    taken_until: TakenUntil = None,
    keyword: Keyword = None,
    credit: Credit = None,
    creator: Creator = None,
) -> Response:
    """Your images, newest first unless `order` says otherwise; with the role `admin`, everybody's."""
    require_json(request.headers)
    tags = checked_tags(tag + bracketed_items(request, "tag"), "tag")
    key = checked_key(key)
    words = checked_words(q)
    key_prefix = checked_key(key_prefix, "key_prefix")
    sha256 = sha256 and sha256.lower()
    former_key = checked_key(former_key, "former_key")
    if taken_from and taken_until and taken_until < taken_from:
        raise InvalidParameter("taken_until", "must not be before taken_from")
    wanted = ListFilter(
        owner=owner,
        status=status,
        name=name,
        tags=tags,
        key=key,
        former_key=former_key,
        key_prefix=key_prefix,
        sha256=sha256,
        words=words,
        facts=checked_facts(keyword=keyword, credit=credit, creator=creator),
        trashed=trashed,
        earlier=earlier,
        only_earlier=only_earlier,
        public=public,
        private=private,
        hold=hold,
        taken_from=taken_from,
        taken_until=taken_until,
        by_taken=order == "taken",
        oldest_first=order == "oldest",
    )
    query = [caller.subject, repr(replace(wanted, tags=tuple(sorted(tags))))]
    if public is not None:
        query.append(f"public={public}")
    if private is not None:
        query.append(f"private={private}")
    if hold is not None:
        query.append(f"hold={hold}")
    if wanted.by_taken or taken_from or taken_until:
        query.append(f"taken {order} {taken_from} {taken_until}")
    query += [f"{each.fact}={each.text!r}" for each in wanted.facts]
    after, after_taken = (None, "") if cursor is None else image_in(cursor, *query)
    async with gateway.limits.searches.slot(caller.payer):
        page = await list_images(
            gateway.ports,
            caller,
            wanted,
            after=after,
            limit=limit,
            after_taken=after_taken,
            max_renditions=gateway.settings.max_renditions,
        )
        # Within the slot, because a page can take megabytes of memory.
        items = []
        for image in page.items:
            items.append(await image_resource(gateway, image))
            # Signing a link can take most of a millisecond. This lets other requests run in between.
            await asyncio.sleep(0)
    next_cursor = cursor_of_image(page.last, page.last_taken, *query) if page.last else None
    return json_response(ImagePage(items=items, next_cursor=next_cursor), NOT_CACHED)


async def tag_page(
    caller: CallerOrReader,
    gateway: InGateway,
    request: Request,
    limit: Limit = 100,
    cursor: Cursor = None,
    owner: Owner = None,
    earlier: Earlier = True,
) -> Response:
    """Your tags, sorted, each with its number of images; with the role `admin`, everybody's."""
    require_json(request.headers)
    query = (caller.subject, owner) if earlier else (caller.subject, owner, "current")
    after = None if cursor is None else tag_in(cursor, *query)
    with gateway.limits.paid_by(caller.payer):
        found = await list_tags(gateway.ports, caller, owner=owner, after=after, limit=limit + 1, earlier=earlier)
    items = [TagCount(tag=tag, count=count) for tag, count in found[:limit]]
    next_cursor = cursor_of_text(items[-1].tag, *query) if len(found) > limit else None
    return json_response(TagPage(items=items, next_cursor=next_cursor), NOT_CACHED)


async def folder_page(
    caller: CallerOrReader,
    gateway: InGateway,
    request: Request,
    key_prefix: KeyPrefix = None,
    limit: Limit = 100,
    cursor: FolderCursor = None,
    owner: Owner = None,
    with_keys: WithKeys = False,
) -> Response:
    """The next level of your image keys, up to the first slash after `key_prefix`, sorted; \
with the role `admin`, everybody's."""
    require_json(request.headers)
    prefix = checked_key(key_prefix, "key_prefix") or ""
    after = None if cursor is None else folder_in(cursor, prefix, caller.subject, owner)
    with gateway.limits.paid_by(caller.payer):
        found = await list_folders(
            gateway.ports, caller, owner=owner, key_prefix=prefix, after=after, limit=limit + 1, with_keys=with_keys
        )
    next_cursor = cursor_of_folder(found[limit - 1], prefix, caller.subject, owner) if len(found) > limit else None
    items = [Folder(key_prefix=folder) for folder in found[:limit]]
    return json_response(FolderPage(items=items, next_cursor=next_cursor), NOT_CACHED)


async def usage(caller: CallerOrReader, gateway: InGateway, request: Request, owner: Owner = None) -> Response:
    """How much your account has stored, and may store. An upload that would exceed the limit is refused with `409`."""
    require_json(request.headers)
    async with gateway.limits.searches.slot(caller.payer):
        found = await get_usage(gateway.ports, caller, owner)
        quota = await gateway.ports.quotas.quota_of(owner or caller.subject, gateway.settings.max_stored_bytes)
    content = UsageResource(
        owner=owner or caller.subject,
        account=caller.subject,
        role=caller.role,
        images=found.images,
        stored_bytes=found.stored_bytes,
        max_stored_bytes=quota,
    )
    return json_response(content, NOT_CACHED)

"""Archives: an account names images, and whoever has the address downloads their originals as one ZIP."""

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import AsyncExitStack, aclosing
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Annotated, Any
from uuid import UUID

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel, ConfigDict, Field, WithJsonSchema

from common.domain.accounts.principal import Principal
from common.domain.confirmed_reads import confirmed_reads
from common.domain.images.fact_filter import checked_facts
from common.domain.images.label_checks import (
    LONGEST_KEY,
    LONGEST_SEARCH,
    MAX_TAGS,
    checked_key,
    checked_tags,
    checked_words,
)
from common.domain.images.list_filter import ListFilter
from common.domain.images.rendition import ImageStatus
from common.errors import InvalidParameter
from gateway.archives.collect_files import MAX_IMAGES, Archive, ArchiveReader, find_archive, listed_ids
from gateway.archives.create_archive import ArchiveSelection
from gateway.archives.name_files import folder_of
from gateway.auth import CallerOrReader
from gateway.http.filenames import content_disposition
from gateway.http.json_bodies import describes_json, json_body
from gateway.http.streaming import Streamed
from gateway.http.zip_stream import ZipEntry, zip_chunks, zip_size
from gateway.problems import DOCUMENTED
from gateway.requests.parameters import PRINTABLE
from gateway.responses.reading import add_read, json_response
from gateway.state import Gateway, InGateway
from gateway.watch_erasures import admit_writer

ARCHIVES = "/api/v1/archives"
ZIP = "application/zip"
# An id takes 39 bytes in JSON, and the rest is for indentation.
MAX_BODY_BYTES = 52 * MAX_IMAGES

_Text = Annotated[str, PRINTABLE]


def _optional(**checks: Any) -> Any:
    """A field that may be left out, but isn't null: that is a caller's slip, and would select every image."""
    return Field(default_factory=lambda: None, **checks)


class ArchiveRequest(BaseModel):
    """Either `ids`, or the filters of `GET /api/v1/images`."""

    model_config = ConfigDict(extra="forbid", strict=True)

    ids: list[UUID] = _optional(min_length=1, max_length=MAX_IMAGES)
    owner: _Text = _optional()
    status: Annotated[ImageStatus, WithJsonSchema({"type": "string", "enum": [*ImageStatus]})] = _optional()
    name: _Text = _optional()
    tag: list[str] = Field([], max_length=MAX_TAGS)
    key: str = _optional(min_length=1, max_length=LONGEST_KEY)
    key_prefix: str = _optional(max_length=LONGEST_KEY)
    sha256: str = _optional(pattern=r"^[0-9a-fA-F]{64}$")
    q: str = Field("", max_length=LONGEST_SEARCH)
    keyword: str = _optional()
    credit: str = _optional()
    creator: str = _optional()
    trashed: bool = False
    public: bool = _optional(description="only the images that are public now, or only the others")
    earlier: bool = _optional(
        description="whether to add replaced versions; by default only with `trashed` or `sha256`"
    )


class IssuedArchive(BaseModel):
    url: str = Field(description="needs no token")
    expires_at: datetime = Field(description="the download must begin before this")
    count: int
    size_bytes: int = Field(description="of the ZIP")


def archives_router() -> APIRouter:
    router = APIRouter(tags=["Images"], responses=DOCUMENTED)
    router.post(ARCHIVES, status_code=201, response_model=IssuedArchive, openapi_extra=describes_json(ArchiveRequest))(
        issue_archive
    )
    as_zip = {200: {"content": {ZIP: {"schema": {"type": "string", "format": "binary"}}}}}
    add_read(router, f"{ARCHIVES}/{{secret}}", read_archive, response_class=Response, responses=as_zip)
    return router


async def issue_archive(caller: CallerOrReader, gateway: InGateway, request: Request) -> Response:
    """Get an address at which the originals of these images download as one ZIP, for five minutes."""
    await admit_writer(gateway.ports, gateway.limits, caller.subject)
    async with gateway.limits.new_archives.slot(caller.payer):
        with confirmed_reads(enabled=False):  # this changes no row
            selection = await _selection(gateway, caller, await json_body(request, ArchiveRequest, MAX_BODY_BYTES))
            archive, _, size_bytes = await _planned(gateway, selection)
        selection = replace(selection, key_hash=caller.key_hash, trashed_until=archive.trashed_until)
        secret, expires_at = await gateway.selections.issue(selection)
    url = f"{gateway.settings.base_url}{ARCHIVES}/{secret}"
    issued = IssuedArchive(url=url, expires_at=expires_at, count=len(archive.files), size_bytes=size_bytes)
    return json_response(issued, status=201)


async def read_archive(secret: str, gateway: InGateway, request: Request) -> Response:
    """Download the ZIP. If a file can't be read, or the API key is revoked, \
the response ends before its `Content-Length`."""
    selection = await gateway.selections.find(secret)
    selection = replace(selection, principal=gateway.trial_access.granted_to(selection.principal))
    caller = selection.principal
    limits = gateway.limits
    async with AsyncExitStack() as opening:
        await opening.enter_async_context(limits.archives.slot(caller.payer))
        await opening.enter_async_context(limits.downloads.slot(caller.payer))
        archive, entries, size_bytes = await _planned(gateway, selection)
        headers = {
            "Content-Type": ZIP,
            "Content-Length": str(size_bytes),
            "Content-Disposition": content_disposition(f"{archive.name}.zip", ZIP, is_attachment=True),
            "Cache-Control": "no-store",
            # Tells nginx to write none of it to its disk.
            "X-Accel-Buffering": "no",
        }
        if request.method == "HEAD":
            return Response(headers=headers)
        reader = ArchiveReader(gateway.ports, limits, caller, archive, selection.trashed_until)
        opening.push_async_callback(reader.aclose)
        zipped = await opening.enter_async_context(aclosing(zip_chunks(entries, reader.read)))
        chunks = await opening.enter_async_context(aclosing(gateway.selections.while_key_works(selection, zipped)))
        # If the object store is unavailable from the start, the client gets a problem that says so.
        whole = await opening.enter_async_context(aclosing(_joined(await anext(chunks), chunks)))
        return Streamed(whole, opening.pop_all(), 200, headers)


async def _selection(gateway: Gateway, caller: Principal, body: ArchiveRequest) -> ArchiveSelection:
    if body.ids:
        if body.model_fields_set != {"ids"}:
            raise InvalidParameter("ids", "can't be combined with filters; send one or the other")
        return ArchiveSelection(caller, body.ids, None)
    wanted = ListFilter(
        owner=body.owner,
        status=body.status,
        name=body.name,
        tags=checked_tags(body.tag, "tag"),
        key=checked_key(body.key),
        key_prefix=checked_key(body.key_prefix, "key_prefix"),
        sha256=body.sha256 and body.sha256.lower(),
        words=checked_words(body.q),
        facts=checked_facts(keyword=body.keyword, credit=body.credit, creator=body.creator),
        trashed=body.trashed,
        public=body.public,
        earlier=body.trashed or bool(body.sha256) if body.earlier is None else body.earlier,
    )
    return ArchiveSelection(
        caller, await listed_ids(gateway.ports, gateway.limits, caller, wanted), folder_of(body.key_prefix)
    )


async def _planned(gateway: Gateway, selection: ArchiveSelection) -> tuple[Archive, list[ZipEntry], int]:
    """Returns the archive as it is now, its entries, and its size."""
    archive = await find_archive(
        gateway.ports, gateway.limits, selection.principal, selection.ids, selection.folder, selection.trashed_until
    )
    entries = [ZipEntry(file.path, file.size_bytes, file.created_at) for file in archive.files]
    return archive, entries, await gateway.limits.in_thread(selection.principal.payer, partial(zip_size, entries))


async def _joined(first: bytes, others: AsyncIterator[bytes]) -> AsyncGenerator[bytes]:
    yield first
    async for chunk in others:
        yield chunk

"""The Catalog: pages of images, their tags and folders, and what an owner has stored."""

from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, Select, exists, func, or_, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.conversions import to_job
from common.adapters.sql.images.folders import Matches, bytes_under, folders_in, ids_in_folder, matches
from common.adapters.sql.images.meanings import IS_FIRST, is_further_of, is_row_of, is_row_of_any
from common.adapters.sql.images.owner_limits import usage_of
from common.adapters.sql.images.paging import Paging, written_out
from common.adapters.sql.images.rare_images import among_rare
from common.adapters.sql.images.rows import whole_images
from common.adapters.sql.images.search import has_words, name_contains
from common.adapters.sql.images.search_index import SearchIndex
from common.adapters.sql.images.tables import IMAGES, NOT_COMPLETED, TAGS
from common.adapters.sql.images.tags import is_any_rarer, stored_variants, tagged
from common.adapters.sql.images.trash_and_versions import IS_EARLIER, counted_tags, is_of, trash_page
from common.adapters.sql.jobs.mark_queued import PublishedBatch
from common.adapters.sql.jobs.selection import select_ids
from common.domain.image import Image, Usage
from common.domain.job import Job, image_of
from common.domain.job_selection import JobSelection
from common.domain.rendition import AskedBy, ImageStatus
from common.ports.catalog import PAGE_ROWS, ListFilter

_C = IMAGES.c
_ITS_TAGS = TAGS.alias()


class SqlCatalog:
    def __init__(self, database: Database, published: PublishedBatch) -> None:
        self._db = database
        self._published = published
        self._index = SearchIndex(is_postgres=database.is_postgres)

    async def page(self, wanted: ListFilter, *, before: UUID | None, limit: int) -> Sequence[Image]:
        await self._published.flush()
        status = wanted.status
        key_prefix = wanted.key_prefix
        trashed = wanted.trashed
        paging = Paging(owner=wanted.owner, before=before, limit=limit, oldest_first=wanted.oldest_first)
        is_postgres = self._db.is_postgres
        its_key = _C.trashed_key if trashed else _C.key
        conditions = [
            column == value
            for column, value in ((its_key, wanted.key), (_C.sha256, wanted.sha256))
            if value is not None
        ]
        is_exact = bool(conditions)
        conditions += [] if wanted.former_key is None else [_C.former_key == wanted.former_key]
        conditions += [] if wanted.earlier else [~IS_EARLIER]
        conditions += [IS_EARLIER] if wanted.only_earlier else []
        conditions += [] if wanted.name is None else [name_contains(wanted.name, is_postgres=is_postgres)]
        conditions += [has_words(wanted.words, is_postgres=is_postgres)] if wanted.words else []
        async with self._db.scanning() as connection:
            tag_variants = [await stored_variants(connection, tag, wanted.owner) for tag in wanted.tags]
            # The search reads through one index, and checks the other filters. The trash, a key, a hash and a rare
            # status have the fewest.
            if not (trashed or is_exact) and (rare := await among_rare(connection, wanted)) is not None:
                conditions = [rare, is_of(wanted.owner, is_postgres=is_postgres), *conditions]
                is_exact = True
                paging = replace(paging, owner=None)  # or SQLite would read later pages through the owner's index
            if (wanted.name or wanted.words) and not (trashed or is_exact) and status in (None, ImageStatus.COMPLETED):
                candidates = await self._index.narrow(connection, wanted, self._in_order(paging, is_broad=True), paging)
                if candidates is not None:
                    conditions = [candidates, *conditions]
                    is_exact = True
            keys = None
            if key_prefix is not None and not (trashed or is_exact) and status in (None, ImageStatus.COMPLETED):
                keys = await _unless_a_tag_is_rarer(
                    connection, await matches(connection, key_prefix, paging), tag_variants
                )
            if key_prefix is not None and keys is None:
                conditions.append(func.substr(its_key, 1, len(key_prefix)) == key_prefix)
            if trashed or keys is not None:
                conditions += [*map(_has_one_of, tag_variants), *([] if status is None else [joint_status_is(status)])]
            if keys is not None:
                # An image in the trash has no key.
                found = await self._by_prefix(connection, keys, conditions)
            elif trashed:
                rows = await connection.execute(
                    trash_page(paging, is_postgres=is_postgres).where(*conditions), paging.parameters
                )
                found = [to_job(row) for row in rows.mappings()]
            else:
                conditions.append(_C.trashed_at.is_(None))
                found = await self._by_others(connection, paging, status, tag_variants, conditions, is_exact=is_exact)
            return await _whole(connection, found)

    async def _by_prefix(
        self, connection: AsyncConnection, keys: Matches, conditions: list[ColumnElement[bool]]
    ) -> list[Job]:
        limit = keys.paging.limit
        for uploads in keys.statements(is_postgres=self._db.is_postgres, is_filtered=bool(conditions)):
            rows = (
                (await connection.execute(uploads.where(*conditions).limit(written_out(limit)), keys.parameters))
                .mappings()
                .all()
            )
            if len(rows) == limit:
                break
        return [to_job(row) for row in rows]

    async def _by_others(
        self,
        connection: AsyncConnection,
        paging: Paging,
        status: ImageStatus | None,
        tag_variants: list[list[str]],
        conditions: list[ColumnElement[bool]],
        *,
        is_exact: bool,
    ) -> list[Job]:
        """Finds a page of uploads by their status, tags and other conditions.

        `is_exact`: a condition names a key, a hash or ids.
        """
        if tag_variants and not is_exact:
            uploads, searches = _by_tags(tag_variants, paging)
        else:
            uploads = self._in_order(paging, is_broad=not is_exact and status in (None, ImageStatus.COMPLETED))
            uploads = uploads.limit(paging.limit).where(*map(_has_one_of, tag_variants))
            searches = [paging.parameters]
        statements = _with_status(uploads.where(*conditions), status)
        results = [await connection.execute(each, search) for each in statements for search in searches]
        # An image may have two variants of a tag.
        jobs = {job.id: job for result in results for job in map(to_job, result.mappings())}
        return sorted(jobs.values(), key=lambda job: job.id, reverse=not paging.oldest_first)[: paging.limit]

    def _in_order(self, paging: Paging, *, is_broad: bool) -> Select[Any]:
        """Returns the query for uploads in the order of the list.

        `is_broad`: no other index than the owner's serves the filters.
        """
        uploads = select(IMAGES).where(~_C.deleted, IS_FIRST)
        owner = paging.owner
        before = paging.before
        if owner is not None and is_broad and self._db.is_postgres:
            # A range, so that only the owner's index has this order. With `=`, PostgreSQL may read all newer images of
            # others.
            if paging.oldest_first:
                since = _C.owner >= owner if before is None else tuple_(_C.owner, _C.id) > (owner, before)
                return uploads.where(since, _C.owner <= owner).order_by(_C.owner, _C.id)
            until = _C.owner <= owner if before is None else tuple_(_C.owner, _C.id) < (owner, before)
            return uploads.where(_C.owner >= owner, until).order_by(_C.owner.desc(), _C.id.desc())
        return paging.order.applied(uploads if owner is None else uploads.where(_C.owner == owner), _C.id)

    async def folders(self, *, owner: str | None, key_prefix: str, after: str | None, limit: int) -> Sequence[str]:
        async with self._db.scanning() as connection:
            return await folders_in(connection, owner, key_prefix, after, limit)

    async def tag_counts(
        self, *, owner: str | None, after: str | None, limit: int, earlier: bool = True
    ) -> Sequence[tuple[str, int]]:
        statement = counted_tags(owner, after, limit, earlier=earlier, is_postgres=self._db.is_postgres)
        return [(row.tag, row.images) for row in await self._db.scan(statement)]

    async def first_jobs(self, image_ids: Sequence[UUID]) -> Sequence[Job]:
        rows = select(IMAGES).where(_C.id.in_(image_ids), ~_C.deleted, IS_FIRST)
        return [to_job(row) for row in (await self._db.scan(rows)).mappings()]

    async def all_jobs(self, image_ids: Sequence[UUID]) -> Sequence[Job]:
        rows = select(IMAGES).where(is_row_of_any(image_ids))
        return [to_job(row) for row in (await self._db.scan(rows)).mappings() if not row["deleted"]]

    async def images_by_id(self, image_ids: Sequence[UUID]) -> Sequence[Image]:
        firsts = await self.first_jobs(image_ids)
        async with self._db.scanning() as connection:
            return await whole_images(connection, firsts)

    async def job_ids(
        self, selection: JobSelection, *, before: UUID | None, limit: int
    ) -> tuple[list[UUID], UUID | None]:
        return await select_ids(self._db, selection, before, limit)

    async def failures(
        self, *, owner: str | None, before: UUID | None, limit: int, of_id: UUID | None = None
    ) -> Sequence[Job]:
        rows = _failures(before, limit, of_id)
        if owner is not None:
            rows = rows.where(_C.owner == owner)
        return [to_job(row) for row in (await self._db.scan(rows)).mappings()]

    async def bytes_under(self, owner: str, key_prefix: str, at_least: int) -> int:
        async with self._db.scanning() as connection:
            return await bytes_under(connection, owner, key_prefix, at_least)

    async def usage(self, owner: str) -> Usage:
        async with self._db.scanning() as connection:
            return await usage_of(connection, owner)


def _failures(before: UUID | None, limit: int, of_id: UUID | None = None) -> Select[Any]:
    # With NOT_COMPLETED, SQLite would read all failed rows to find one image's.
    indexed = NOT_COMPLETED if of_id is None else is_row_of(of_id)
    rows = (
        select(IMAGES).where(~_C.deleted, _C.status == ImageStatus.FAILED, indexed).order_by(_C.id.desc()).limit(limit)
    )
    return rows if before is None else rows.where(_C.id < before)


async def _whole(connection: AsyncConnection, found: list[Job]) -> list[Image]:
    """Reads the further renditions of a few images at a time, so that other requests are served in between."""
    images: list[Image] = []
    while found and sum(image.rendition_count for image in images) < PAGE_ROWS:
        some = found[:5]
        found = found[5:]
        whole = {image.id: image for image in await whole_images(connection, some)}
        # One that was deleted just now stays, so that the page isn't taken for the last one.
        images += [whole.get(job.id) or replace(image_of([job]), deleted=True) for job in some]
    return images


async def _unless_a_tag_is_rarer(
    connection: AsyncConnection, keys: Matches, tag_variants: list[list[str]]
) -> Matches | None:
    if not tag_variants or keys.folder is None:
        return keys
    tags = [each[0] for each in tag_variants]
    ids = ids_in_folder(keys.paging.order)
    return None if await is_any_rarer(connection, tags, ids, keys.paging, keys.parameters) else keys


def _by_tags(tag_variants: list[list[str]], paging: Paging) -> tuple[Select[Any], list[dict[str, Any]]]:
    """Returns a statement, and its parameters for each run.

    `tag_variants`: the variants of each tag.

    An index has the images of one variant in order, so the statement runs once for each variant of the first tag.
    """
    first, *others = sorted(tag_variants, key=len, reverse=True)
    plain = [each[0] for each in others if len(each) == 1]
    uploads = tagged(1 + len(plain), paging.order, has_owner=paging.owner is not None)
    uploads = uploads.where(*(_has_one_of(each) for each in others if len(each) > 1))
    parameters = paging.parameters | {f"tag_{number}": tag for number, tag in enumerate(plain, 1)}
    return uploads.limit(written_out(paging.limit)), [parameters | {"tag_0": tag} for tag in first]


def _has_one_of(tags: list[str]) -> ColumnElement[bool]:
    return exists().where(_ITS_TAGS.c.tag.in_(tags), _ITS_TAGS.c.image_id == _C.id)


def _with_status(uploads: Select[Any], status: ImageStatus | None) -> list[Select[Any]]:
    if status is None:
        return [uploads]
    single = uploads.where(~_C.has_more, _C.status == status)
    with_more = uploads.where(_C.has_more, joint_status_is(status))
    return [single if status is ImageStatus.COMPLETED else single.where(NOT_COMPLETED), with_more]


@cache  # building it takes longer than executing it
def joint_status_is(status: ImageStatus) -> ColumnElement[bool]:
    """The condition that all renditions that the upload asked for have this status, taken together.

    See `ImageStatus.of_all`.
    """
    further = IMAGES.alias()
    of_upload = exists().where(is_further_of(_C.id, further), further.c.asked_by == AskedBy.UPLOAD)

    def any_is(*statuses: ImageStatus) -> ColumnElement[bool]:
        return or_(_C.status.in_(statuses), of_upload.where(further.c.status.in_(statuses)))

    uploaded, queued, processing, completed, failed = ImageStatus
    match status:
        case ImageStatus.UPLOADED:
            return ~any_is(queued, processing, completed, failed)
        case ImageStatus.QUEUED:
            return any_is(queued) & ~any_is(processing, completed, failed)
        case ImageStatus.PROCESSING:
            return any_is(uploaded, queued, processing) & any_is(processing, completed, failed)
        case ImageStatus.COMPLETED:
            return ~any_is(uploaded, queued, processing, failed)
        case ImageStatus.FAILED:
            return any_is(failed) & ~any_is(uploaded, queued, processing)

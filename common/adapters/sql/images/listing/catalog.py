"""Pages of images, their tags and folders, and what an owner has stored.

A page is sorted by id, or by the time taken (taken.py). Each of its images passes every filter. To be quick in a
large table, `page` reads through the one index that promises the fewest rows, and checks the other filters on those.
The choice never changes the page.
"""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, Select, exists, false, func, select, tuple_, union_all
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.adding.owner_limits import usage_of
from common.adapters.sql.images.conversions import rows_by_image, to_image, to_jobs, to_joined_job, to_upload
from common.adapters.sql.images.joins import select_images, select_jobs
from common.adapters.sql.images.joint_status import joint_status_is
from common.adapters.sql.images.listing.backlog_images import BACKLOG_STATUSES, next_candidates
from common.adapters.sql.images.listing.facts import has_fact
from common.adapters.sql.images.listing.folders import (
    Matches,
    bytes_under,
    ids_in_folder,
    matches,
)
from common.adapters.sql.images.listing.held_images import held_ids
from common.adapters.sql.images.listing.long_documents import read_long_document
from common.adapters.sql.images.listing.outside_window import candidate_queries, is_outside_window
from common.adapters.sql.images.listing.paging import Paging, written_out
from common.adapters.sql.images.listing.rare_images import NEXT_IMAGES, are_few, is_among, rare_ids
from common.adapters.sql.images.listing.search import has_words, name_contains
from common.adapters.sql.images.listing.search_index import SearchIndex
from common.adapters.sql.images.listing.selection import candidate_ids
from common.adapters.sql.images.listing.subfolders import entries_in, folders_in
from common.adapters.sql.images.listing.tag_variants import stored_variants
from common.adapters.sql.images.listing.tags import is_any_rarer, tagged
from common.adapters.sql.images.listing.taken import Condition, DatedPages, ids_taken, taken_conditions
from common.adapters.sql.images.listing.trash_and_versions import IS_EARLIER, counted_tags, is_of, trash_page
from common.adapters.sql.images.rows import read_images, whole_images
from common.adapters.sql.images.tables import IMAGES, IN_TRASH, IS_PRIVATE, RENDITIONS, TAGS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.mark_queued import PublishedBatch
from common.adapters.sql.jobs.selection import select_ids
from common.adapters.sql.jobs.states import HAS_FAILED
from common.domain.images.image import Image, Upload, Usage
from common.domain.images.image_selection import ImageSelection
from common.domain.images.list_filter import PAGE_ROWS, AnyOf, ListFilter
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import Job
from common.domain.jobs.job_selection import JobSelection
from common.ports.store_slots import SlottedStore, searches

_C = IMAGES.c
_R = RENDITIONS.c
_ITS_TAGS = TAGS.alias()
_RENDITIONS_PER_READ = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class _Search:
    """What is known about a page while its index is being chosen."""

    wanted: ListFilter
    paging: Paging
    conditions: list[ColumnElement[bool]]  # without the tags and the key prefix, which depend on the index
    tag_variants: list[list[str]]  # for each wanted tag, the spellings in which it is stored
    is_narrow: bool  # a condition names a key, a hash or some ids, so that few rows are left to read

    @property
    def is_broad(self) -> bool:
        """Whether most images may still match. Nearly all are completed, so that status narrows nothing."""
        return not self.is_narrow and self.wanted.status in (None, ImageStatus.COMPLETED)


class Catalog(SlottedStore):
    """Lists and sums up images. It only reads."""

    def __init__(self, database: Database, published: PublishedBatch) -> None:
        self._db = database
        self._published = published
        self._index = SearchIndex(is_postgres=database.is_postgres)

    @searches
    async def page(
        self,
        wanted: ListFilter,
        *,
        before: UUID | None,
        limit: int,
        before_taken: str = "",
        max_renditions: int | None = None,
    ) -> Sequence[Image]:
        """Returns up to `limit` uploads that follow `before` in the list, or its first ones.

        A list `by_taken` also needs that image's `taken_at`, as `before_taken`.

        If they have PAGE_ROWS renditions together or more, it may return fewer. One that is deleted meanwhile may be
        there with `deleted` set, and without its further renditions.

        With `max_renditions`, a document that has more names is returned `without_further_pages`.
        """
        # Jobs whose messages are published must be listed as `queued`, so those pending writes go first.
        await self._published.flush()

        conditions = _plain_conditions(wanted, is_postgres=self._db.is_postgres)
        conditions += _public_conditions(wanted, self._db.current_time())
        async with self._db.scanning() as connection:
            search = _Search(
                wanted=wanted,
                paging=Paging(owner=wanted.owner, before=before, limit=limit, oldest_first=wanted.oldest_first),
                conditions=conditions,
                tag_variants=[await stored_variants(connection, tag, wanted.owner) for tag in wanted.tags],
                is_narrow=wanted.key is not None or wanted.sha256 is not None,
            )
            if wanted.by_taken:
                rows = await self._find_by_taken(connection, search, before_taken)
            else:
                rows = await self._find(connection, search)
            return await _with_renditions(connection, rows, max_renditions)

    @searches
    async def folders(
        self, *, owner: str | None, key_prefix: str, after: str | None, limit: int, with_keys: bool = False
    ) -> Sequence[str]:
        """Returns up to `limit` folders after that one, sorted by code point, each once.

        `with_keys` adds the longer keys that have no further slash. `after` may then be one of them.

        A folder is the beginning of a key, up to and with the first slash after `key_prefix`. `after` is such a folder,
        too.
        """
        async with self._db.scanning() as connection:
            find = entries_in if with_keys else folders_in
            return await find(connection, owner, key_prefix, after, limit)

    @searches
    async def tag_counts(
        self, *, owner: str | None, after: str | None, limit: int, earlier: bool = True
    ) -> Sequence[tuple[str, int]]:
        """Returns up to `limit` tags after that one, sorted by code point, each with the number of images that have it.

        The trash doesn't count. `earlier`: as in `ListFilter`.
        """
        statement = counted_tags(owner, after, limit, earlier=earlier)
        return [(row.tag, row.images) for row in await self._db.scan(statement)]

    @searches
    async def uploads_by_id(self, image_ids: Sequence[UUID]) -> Sequence[tuple[Upload, datetime]]:
        """Returns the upload of each of these images that exists, and when it was created, in any order.

        Give it a few hundred ids at most.
        """
        rows = await self._db.scan(select(IMAGES).where(_C.id.in_(image_ids), ~_C.deleted))
        return [(to_upload(row), row["created_at"]) for row in rows.mappings()]

    @searches
    async def candidate_ids(self, selection: ImageSelection, *, before: UUID | None, limit: int) -> list[UUID]:
        """Returns up to `limit` ids before that one, newest first. Fewer mean that none follow.

        No image that matches is left out. Others of the owner may be there, if they have the tag or are in the folder.
        """
        async with self._db.scanning() as connection:
            return await candidate_ids(connection, selection, before, limit)

    @searches
    async def all_jobs(self, image_ids: Sequence[UUID]) -> Sequence[Job[Upload]]:
        """Returns these images' jobs at one moment, also those of links, in any order.

        Give it a few hundred ids at most.
        """
        images = select_images(is_postgres=self._db.is_postgres, with_links=True)
        rows = await self._db.scan(images.where(_C.id.in_(image_ids), ~_C.deleted))
        jobs = []
        for image_row, rendition_rows in rows_by_image(rows.mappings()):
            jobs += to_jobs(to_upload(image_row), rendition_rows)
        return jobs

    @searches
    async def images_by_id(self, image_ids: Sequence[UUID]) -> Sequence[Image]:
        """Returns each of these images that exists, in any order.

        Give it a hundred ids at most.
        """
        async with self._db.scanning() as connection:
            return await read_images(connection, list(dict.fromkeys(image_ids)))

    @searches
    async def job_ids(
        self, selection: JobSelection, *, before: UUID | None, limit: int
    ) -> tuple[list[UUID], UUID | None]:
        """Returns up to `limit` ids before that one, newest first, and the next `before`.

        More may follow even an empty page.
        """
        return await select_ids(self._db, selection, before, limit)

    @searches
    async def failures(
        self, *, owner: str | None, before: UUID | None, limit: int, of_id: UUID | None = None
    ) -> Sequence[Job]:
        """Returns up to `limit` failed jobs before that one, newest first.

        `of_id`: only this job, or this image's.
        """
        failed = select_jobs(is_postgres=self._db.is_postgres)
        if of_id is None:
            failed = failed.where(HAS_FAILED)
        else:
            failed = failed.where((_R.id == of_id) | (_R.image_id == of_id), unindexed(HAS_FAILED))
        if owner is not None:
            failed = failed.where(_R.owner == owner)
        if before is not None:
            failed = failed.where(_R.id < before)
        rows = await self._db.scan(failed.order_by(_R.id.desc()).limit(limit))
        return [to_joined_job(row) for row in rows.mappings()]

    @searches
    async def bytes_under(self, owner: str, key_prefix: str, at_least: int) -> int:
        """Returns the size of all originals whose keys begin with the prefix.

        A smaller one counts as `at_least` bytes.
        """
        async with self._db.scanning() as connection:
            return await bytes_under(connection, owner, key_prefix, at_least)

    @searches
    async def usage(self, owner: str) -> Usage:
        async with self._db.scanning() as connection:
            return await usage_of(connection, owner)

    async def _find(self, connection: AsyncConnection, search: _Search) -> Sequence[Row]:
        """Returns the rows of the images on a page that is sorted by id."""
        if search.wanted.trashed:
            return await self._find_in_trash(connection, search)
        if search.wanted.any_of:
            return await self._find_among(connection, search, _ids_with(search.wanted.any_of, search.wanted.owner))
        if not search.is_narrow:
            queries = [held_ids(search.paging, NEXT_IMAGES)] if search.wanted.hold else []
            queries += candidate_queries(search.wanted, self._db.current_time(), search.paging, NEXT_IMAGES)
            for next_ids in queries:
                rows = await self._find_in_next(connection, search, next_ids)
                if rows is not None:
                    return rows
        if not search.is_narrow and (candidates := rare_ids(search.wanted)) is not None:
            return await self._find_rare(connection, search, candidates)
        if not search.is_narrow and search.wanted.status in BACKLOG_STATUSES:
            return await self._find_in_backlog(connection, search, search.wanted.status)
        search = await self._narrow_by_text(connection, search)
        if not search.is_narrow and (in_period := ids_taken(search.wanted)) is not None:
            return await self._find_rare(connection, search, in_period)

        keys = await _keys_to_read(connection, search)
        if keys is None:
            return await self._find_by_id_or_tag(connection, search)
        return await self._find_by_key_prefix(connection, search, keys)

    async def _find_by_taken(self, connection: AsyncConnection, search: _Search, before_taken: str) -> Sequence[Row]:
        """Returns the rows of the dated images, and fills the page with undated ones."""
        paging = search.paging
        rows: list[Row] = []
        if paging.before is None or before_taken:
            rows += await self._find_dated(connection, search, before_taken)
            paging = replace(paging, before=None, limit=paging.limit - len(rows))
        if paging.limit and not (search.wanted.taken_from or search.wanted.taken_until):
            undated = replace(search, paging=paging, conditions=[*search.conditions, _C.taken_at.is_(None)])
            rows += await self._find(connection, undated)
        return rows

    async def _find_dated(self, connection: AsyncConnection, search: _Search, before_taken: str) -> Sequence[Row]:
        wanted = search.wanted
        pages = DatedPages(wanted, search.paging, before_taken, self._db.is_postgres)
        conditions: list[Condition] = [
            *search.conditions,
            *_prefix_conditions(wanted),
            *map(_has_one_of, search.tag_variants),
        ]
        conditions.append(IN_TRASH if wanted.trashed else _C.trashed_at.is_(None))
        if search.is_narrow or wanted.trashed:
            return await pages.sorted_rows(connection, conditions, [])

        is_candidate = await self._index.narrow(connection, wanted, pages.in_order(), search.paging)
        if is_candidate is not None:
            return await pages.sorted_rows(connection, [is_candidate], conditions)
        return await pages.find(connection, conditions, search.tag_variants)

    async def _find_in_next(
        self, connection: AsyncConnection, search: _Search, next_ids: Select[Any]
    ) -> Sequence[Row] | None:
        """Reads a page from the images that one of the `candidate_queries` finds.

        Returns None if they don't fill it, and more follow. Another filter is rarer then, and has the better index.
        """
        ids = list(await connection.scalars(next_ids, search.paging.parameters))
        if not ids:
            return []
        rows = await self._find_among(connection, search, select(_C.id).where(_C.id.in_(ids)))
        is_whole_page = len(rows) == search.paging.limit or len(ids) < NEXT_IMAGES
        return rows if is_whole_page else None

    async def _find_rare(self, connection: AsyncConnection, search: _Search, candidates: Select[Any]) -> Sequence[Row]:
        """Reads a page of failed or just uploaded images, of earlier versions, or of those taken in a period.

        If there are many candidates, it first tries to fill the page from the next images.
        """
        if not await are_few(connection, candidates):
            next_ids = self._in_order(search).with_only_columns(_C.id).limit(written_out(NEXT_IMAGES))
            rows = await self._find_among(connection, search, next_ids)
            if len(rows) == search.paging.limit:
                return rows
        return await self._find_among(connection, search, candidates)

    async def _find_in_backlog(self, connection: AsyncConnection, search: _Search, status: ImageStatus) -> list[Row]:
        """Reads a page of queued or processing images, from ever larger batches of the next candidates."""
        limit = search.paging.limit
        batch = search.paging
        rows: list[Row] = []
        while True:
            ids, last = await next_candidates(connection, status, batch)
            if ids:
                rows += await self._find_among(connection, search, select(_C.id).where(_C.id.in_(ids)))
            if last is None or len(rows) >= limit:
                return rows[:limit]
            batch = replace(batch, before=last, limit=min(4 * batch.limit, NEXT_IMAGES))

    async def _find_among(self, connection: AsyncConnection, search: _Search, ids: Select[Any]) -> Sequence[Row]:
        is_candidate = is_among(ids, is_postgres=self._db.is_postgres)
        # The owner becomes a plain condition. Otherwise SQLite would read later pages through the owner's index.
        is_owners = is_of(search.wanted.owner, is_postgres=self._db.is_postgres)
        conditions = [is_candidate, is_owners, *search.conditions]
        narrowed = replace(search, paging=replace(search.paging, owner=None), conditions=conditions, is_narrow=True)
        return await self._find_by_id_or_tag(connection, narrowed)

    async def _narrow_by_text(self, connection: AsyncConnection, search: _Search) -> _Search:
        """Names the candidates for a search by name, words or facts, if the text index can."""
        has_text = search.wanted.name or search.wanted.words or search.wanted.facts
        if not (has_text and search.is_broad):
            return search
        is_candidate = await self._index.narrow(connection, search.wanted, self._in_order(search), search.paging)
        if is_candidate is None:
            return search
        return replace(search, conditions=[is_candidate, *search.conditions], is_narrow=True)

    async def _find_by_id_or_tag(self, connection: AsyncConnection, search: _Search) -> Sequence[Row]:
        """Reads a page in the order of the ids, or through a tag's index if nothing else narrows the search."""
        paging = search.paging
        if search.tag_variants and not search.is_narrow:
            query, parameter_sets = _through_tag_index(search.tag_variants, paging)
        else:
            query = self._in_order(search).limit(paging.limit).where(*map(_has_one_of, search.tag_variants))
            parameter_sets = [paging.parameters]
        query = query.where(*search.conditions, *_prefix_conditions(search.wanted), _C.trashed_at.is_(None))

        rows: dict[UUID, Row] = {}  # by id, because an image with two spellings of a tag is found twice
        for parameters in parameter_sets:
            result = await connection.execute(query, parameters)
            rows |= {row["id"]: row for row in result.mappings()}

        in_order = sorted(rows.values(), key=lambda row: row["id"], reverse=not paging.oldest_first)
        return in_order[: paging.limit]

    async def _find_by_key_prefix(self, connection: AsyncConnection, search: _Search, keys: Matches) -> Sequence[Row]:
        """Tries the statements for a key prefix until one fills the page, or else takes what the last one found."""
        # An image in the trash has no key, so no condition has to exclude it.
        conditions = [*search.conditions, *map(_has_one_of, search.tag_variants)]
        limit = keys.paging.limit
        for query in keys.statements(is_postgres=self._db.is_postgres, is_filtered=bool(conditions)):
            result = await connection.execute(query.where(*conditions).limit(written_out(limit)), keys.parameters)
            rows = list(result.mappings())
            if len(rows) == limit:
                break
        return rows

    async def _find_in_trash(self, connection: AsyncConnection, search: _Search) -> Sequence[Row]:
        """Reads a page through an index of the trash, and checks every filter on its rows."""
        conditions = [*search.conditions, *_prefix_conditions(search.wanted), *map(_has_one_of, search.tag_variants)]
        query = trash_page(search.paging).where(*conditions)
        result = await connection.execute(query, search.paging.parameters)
        return list(result.mappings())

    def _in_order(self, search: _Search) -> Select[Any]:
        """Returns the query for the owner's images, in the page's order and from its start."""
        paging = search.paging
        query = select(IMAGES).where(~_C.deleted)
        if paging.owner is None:
            return paging.order.applied(query, _C.id)
        if search.is_broad and self._db.is_postgres:
            return _through_owner_index(query, paging.owner, paging)
        return paging.order.applied(query.where(_C.owner == paging.owner), _C.id)


def _plain_conditions(wanted: ListFilter, *, is_postgres: bool) -> list[ColumnElement[bool]]:
    """Returns the conditions that are the same whichever index is read."""
    conditions = taken_conditions(wanted)
    if wanted.key is not None:
        conditions.append(_key_column(wanted) == wanted.key)
    if wanted.sha256 is not None:
        conditions.append(_C.sha256 == wanted.sha256)
    if wanted.former_key is not None:
        conditions.append(_C.former_key == wanted.former_key)
    if not wanted.earlier:
        conditions.append(~IS_EARLIER)
    if wanted.only_earlier:
        conditions.append(IS_EARLIER)
    if wanted.name is not None:
        conditions.append(name_contains(wanted.name, is_postgres=is_postgres))
    if wanted.words:
        conditions.append(has_words(wanted.words, is_postgres=is_postgres))
    conditions += [has_fact(each, is_postgres=is_postgres) for each in wanted.facts]
    if wanted.hold is not None:
        conditions.append(unindexed(_C.hold if wanted.hold else ~_C.hold))
    if wanted.private is not None:
        conditions.append(unindexed(IS_PRIVATE if wanted.private else ~IS_PRIVATE))
    if wanted.status is not None:
        conditions.append(joint_status_is(wanted.status))
    return conditions


def _public_conditions(wanted: ListFilter, now: ColumnElement[datetime]) -> list[ColumnElement[bool]]:
    if wanted.public is None:
        return []
    if wanted.trashed:
        # No image in the trash is public, whatever its window.
        return [false()] if wanted.public else []
    is_outside = is_outside_window(now)
    return [unindexed(~is_outside) if wanted.public else is_outside]


def _ids_with(any_of: AnyOf, owner: str | None) -> Select[Any]:
    """Asks for keys and hashes apart, so that each is read through its own index."""
    owned = select(_C.id).where(_C.owner == owner, ~_C.deleted)
    found = union_all(owned.where(_C.key.in_(any_of.keys)), owned.where(_C.sha256.in_(any_of.sha256s)))
    return select(found.subquery().c.id)


def _prefix_conditions(wanted: ListFilter) -> list[ColumnElement[bool]]:
    if wanted.key_prefix is None:
        return []
    key = _C.former_key if wanted.only_earlier else _key_column(wanted)
    return [func.substr(key, 1, len(wanted.key_prefix)) == wanted.key_prefix]


def _key_column(wanted: ListFilter) -> ColumnElement[str]:
    return _C.trashed_key if wanted.trashed else _C.key


async def _keys_to_read(connection: AsyncConnection, search: _Search) -> Matches | None:
    """Returns the keys with the wanted prefix, or None if there is no prefix, or another index has fewer rows."""
    if search.wanted.key_prefix is None or not search.is_broad:
        return None
    keys = await matches(connection, search.wanted.key_prefix, search.paging)
    if not search.tag_variants or keys.folder is None:
        return keys

    tags = [variants[0] for variants in search.tag_variants]
    ids = ids_in_folder(keys.paging.order)
    is_a_tag_rarer = await is_any_rarer(connection, tags, ids, keys.paging, keys.parameters)
    return None if is_a_tag_rarer else keys


def _through_owner_index(query: Select[Any], owner: str, paging: Paging) -> Select[Any]:
    """Makes PostgreSQL read through the index on (owner, id).

    With `owner = …`, it may go by id alone, and read all newer images of other owners. So the owner is written as a
    range, and is part of the order, which only that index has.
    """
    position = tuple_(_C.owner, _C.id)
    if paging.oldest_first:
        since = _C.owner >= owner if paging.before is None else position > (owner, paging.before)
        return query.where(since, _C.owner <= owner).order_by(_C.owner, _C.id)
    until = _C.owner <= owner if paging.before is None else position < (owner, paging.before)
    return query.where(_C.owner >= owner, until).order_by(_C.owner.desc(), _C.id.desc())


def _through_tag_index(tag_variants: list[list[str]], paging: Paging) -> tuple[Select[Any], list[dict[str, Any]]]:
    """Returns a query for the images that have all tags, and the parameters for each run of it.

    The index has the images of one spelling in order. So the query runs once for each spelling of the tag with most.
    """
    leading, *others = sorted(tag_variants, key=len, reverse=True)
    with_one_spelling = [variants[0] for variants in others if len(variants) == 1]
    with_several = [variants for variants in others if len(variants) > 1]

    query = tagged(1 + len(with_one_spelling), paging.order, has_owner=paging.owner is not None)
    query = query.where(*map(_has_one_of, with_several)).limit(written_out(paging.limit))

    shared = paging.parameters | {f"tag_{number}": tag for number, tag in enumerate(with_one_spelling, 1)}
    return query, [shared | {"tag_0": spelling} for spelling in leading]


def _has_one_of(tags: list[str]) -> ColumnElement[bool]:
    return exists().where(_ITS_TAGS.c.tag.in_(tags), _ITS_TAGS.c.image_id == _C.id)


async def _with_renditions(connection: AsyncConnection, rows: Sequence[Row], max_renditions: int | None) -> list[Image]:
    """Returns the images of these rows, and stops early once they have PAGE_ROWS renditions."""
    images: list[Image] = []
    rendition_count = 0
    for batch in _batches(rows):
        by_id: dict[UUID, Image] = {}
        for row in batch:
            if max_renditions and (document := await read_long_document(connection, row, max_renditions)):
                by_id[document.id] = document
        others = [row for row in batch if row["id"] not in by_id]
        by_id |= {image.id: image for image in await whole_images(connection, others)}
        for row in batch:
            # An image that was deleted just now keeps its place, because a short page would be taken for the last one.
            image = by_id.get(row["id"]) or replace(to_image(row, []), deleted=True)
            images.append(image)
            rendition_count += image.rendition_count
            if rendition_count >= PAGE_ROWS:
                return images
    return images


def _batches(rows: Sequence[Row]) -> Iterator[list[Row]]:
    """Splits images that have many renditions into several reads, so that other requests are served in between."""
    batch: list[Row] = []
    rendition_count = 0
    for row in rows:
        batch.append(row)
        rendition_count += len(json.loads(row["names"])) if row["names"] else 1
        if rendition_count >= _RENDITIONS_PER_READ:
            yield batch
            batch = []
            rendition_count = 0
    if batch:
        yield batch

"""The port to lists and sums of images.

It only reads.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Protocol
from uuid import UUID

from common.domain.images.image import Image, Upload, Usage
from common.domain.images.image_selection import ImageSelection
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import Job
from common.domain.jobs.job_selection import JobSelection

# See `Catalog.page`.
PAGE_ROWS = 500


@dataclass(frozen=True, slots=True, kw_only=True)
class AnyOf:
    """The images that have one of these keys, or an original with one of these hashes. It needs an owner."""

    keys: Sequence[str]
    sha256s: Sequence[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class ListFilter:
    """Which images a list has, and in which order.

    A field that is None or empty doesn't filter. `public=False` does.
    """

    owner: str | None = None
    status: ImageStatus | None = None
    name: str | None = None  # a part of the file name, both as `compared_name`
    tags: Sequence[str] = ()  # each image has all of them; see `compared_tag`
    key: str | None = None
    former_key: str | None = None
    key_prefix: str | None = None  # what each key begins with, not empty; with `only_earlier`, each `former_key`
    sha256: str | None = None  # of the original, in lower case
    any_of: AnyOf | None = None  # only outside the trash
    # From `checked_words`. Each is a part of the file name, the key, a tag, the metadata's text `alt` or an embedded
    # text, both as `searched_form`.
    words: Sequence[str] = ()
    trashed: bool = False  # only images in the trash, whose `trashed_key` counts as their key; otherwise none of these
    earlier: bool = True  # without it, images that have a `former_key` and no key are left out
    only_earlier: bool = False  # only those images
    # Whether an image is outside the trash, and within its window now. A cursor is tied to a filter's `repr`, so this
    # field and the next three stay out of that, and gateways of different releases take each other's cursors.
    public: bool | None = field(default=None, repr=False)
    taken_from: date | None = field(default=None, repr=False)  # both days count, and undated images are left out
    taken_until: date | None = field(default=None, repr=False)
    by_taken: bool = field(default=False, repr=False)  # the latest first, and then the undated ones, the newest first
    oldest_first: bool = False


class Catalog(Protocol):
    async def page(
        self, wanted: ListFilter, *, before: UUID | None, limit: int, before_taken: str = ""
    ) -> Sequence[Image]:
        """Returns up to `limit` uploads that follow `before` in the list, or its first ones.

        A list `by_taken` also needs that image's `taken_at`, as `before_taken`.

        If they have PAGE_ROWS renditions together or more, it may return fewer. One that is deleted meanwhile may be
        there with `deleted` set, and without its further renditions.
        """

    async def folders(
        self, *, owner: str | None, key_prefix: str, after: str | None, limit: int, with_keys: bool = False
    ) -> Sequence[str]:
        """Returns up to `limit` folders after that one, sorted by code point, each once.

        `with_keys` adds the longer keys that have no further slash. `after` may then be one of them.

        A folder is the beginning of a key, up to and with the first slash after `key_prefix`. `after` is such a folder,
        too.
        """

    async def tag_counts(
        self, *, owner: str | None, after: str | None, limit: int, earlier: bool = True
    ) -> Sequence[tuple[str, int]]:
        """Returns up to `limit` tags after that one, sorted by code point, each with the number of images that have it.

        The trash doesn't count. `earlier`: as in `ListFilter`.
        """

    async def uploads_by_id(self, image_ids: Sequence[UUID]) -> Sequence[tuple[Upload, datetime]]:
        """Returns the upload of each of these images that exists, and when it was created, in any order.

        Give it a few hundred ids at most.
        """

    async def candidate_ids(self, selection: ImageSelection, *, before: UUID | None, limit: int) -> list[UUID]:
        """Returns up to `limit` ids before that one, newest first. Fewer mean that none follow.

        No image that matches is left out. Others of the owner may be there, if they have the tag or are in the folder.
        """

    async def all_jobs(self, image_ids: Sequence[UUID]) -> Sequence[Job]:
        """Returns these images' jobs at one moment, also those of links, in any order.

        Each has its `upload`. Give it a few hundred ids at most.
        """

    async def images_by_id(self, image_ids: Sequence[UUID]) -> Sequence[Image]:
        """Returns each of these images that exists, in any order.

        Give it a hundred ids at most.
        """

    async def job_ids(
        self, selection: JobSelection, *, before: UUID | None, limit: int
    ) -> tuple[list[UUID], UUID | None]:
        """Returns up to `limit` ids before that one, newest first, and the next `before`.

        More may follow even an empty page.
        """

    async def failures(
        self, *, owner: str | None, before: UUID | None, limit: int, of_id: UUID | None = None
    ) -> Sequence[Job]:
        """Returns up to `limit` failed jobs before that one, newest first.

        `of_id`: only this job, or this image's.
        """

    async def usage(self, owner: str) -> Usage: ...

    async def bytes_under(self, owner: str, key_prefix: str, at_least: int) -> int:
        """Returns the size of all originals whose keys begin with the prefix.

        A smaller one counts as `at_least` bytes.
        """

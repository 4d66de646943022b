"""Caches what one gateway knows about sources' paths and images, in a *record* for each.

A *copy* is an image that was fetched from a source's origin. A *version* is the part of a URL that changes with the
file, such as `v=7`. A copy is *pinned* if a link, a label or the like depends on it, so that it must not be deleted.

A path's state is stored in the database. It follows from the image that has the path's key:

| state    | that image is           | a request gets                                   | next state                   |
|----------|-------------------------|--------------------------------------------------|------------------------------|
| unknown  | missing                 | the origin's file, or why there is none          | copied                       |
| copied   | a copy                  | the copy. After `max_age`, or for a new version, | copied. If the file is gone: |
|          |                         | the origin is asked first                        | unknown; retired if pinned   |
| purged   | a copy with `purged_at` | the origin's file, or why there is none          | the same                     |
| retired  | a copy that `is_hidden` | the origin's file, or why there is none          | copied                       |
| uploaded | an upload               | the upload. The origin isn't asked               | stays                        |

A purge changes the state `copied` to `purged`. An upload changes any state to `uploaded`, and deleting the image
changes any state to `unknown`. If the origin refuses the file, the state becomes `retired`, unless the origin refuses
other files too (see firewalls.py).

A record only saves work, and may be dropped at any time. While it has a *failure*, requests for an unknown, purged or
retired path get that error without asking the origin. While it has a *pause*, requests for a copied path get the copy
without asking. A purge drops the record. tests/unit/sources/test_path_model.py checks these rules.
"""

import asyncio
import math
import time
from collections.abc import Collection, Hashable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from common.domain.images.rendition import Failure, Measured
from common.domain.sources.source import SourcePath
from common.domain.visibility.viewers import Viewed
from common.domain.wrong_clock import is_far_ahead
from common.errors import ImageProcessorError
from common.ports import Ports
from common.ports.status_cache import CACHED_SECONDS
from common.runtime.cache import Cache
from gateway.images.new_files import NewFile
from gateway.sources.recent_failures import PathFailure, RecentFailure, unraised

# At most MAX_IMAGES path records hold an image. Each takes up to IMAGE_BYTES of memory.
MAX_IMAGES = 4096
IMAGE_BYTES = 4096
# The memory for all other paths' records: those of missing paths, and those that only have versions left.
IMAGELESS_RECORDS_BYTES = 16 * 1024 * 1024
# A path record without an image takes about RECORD_BYTES, plus its strings, plus VERSION_BYTES for each version.
RECORD_BYTES = 500
VERSION_BYTES = 40
# The versions that a path's record keeps. A forgotten version costs a revalidation.
MAX_VERSIONS = 64
# The limit on all ImageRecords. A record weighs 1, plus 1 for each page and FAILURE_WEIGHT for each failure.
MAX_IMAGE_RECORDS_WEIGHT = 40_000
FAILURE_WEIGHT = 5


class PathImage(NamedTuple):
    """An image, and the path whose key it has.

    `file`: its file, if this request has just fetched it.
    """

    path: SourcePath
    upload: Viewed
    file: NewFile | None = None


class _CachedImage(NamedTuple):
    """An image that was read from the database, and a subscription to its changes."""

    upload: Viewed
    expires_at: float
    has_changed: asyncio.Event
    subscription: ExitStack


class FileVersion(NamedTuple):
    """How an origin describes a file that its source sends unchanged."""

    etag: str
    last_modified: str
    size_bytes: int | None


class FileHash(NamedTuple):
    """The hash of a file that is sent unchanged. It is valid for this version, and `until` by the monotonic clock."""

    version: FileVersion
    sha256: str
    until: float


@dataclass(slots=True)
class PathRecord:
    """What a gateway knows of a path.

    A field that ends in `until` is a time by the monotonic clock. Versions are kept as hashes.

    Attributes:
        image: The image that has the path's key.
        failure: Why the last fetch gave no picture.
        paused_until: The copy isn't revalidated before this time.
        last_outcome_at: The time of the last purge or of the start of the latest finished fetch, by the database's
            clock. The outcome of a fetch that began earlier is outdated.
        no_refetch_until: A lost or damaged file isn't fetched again before this time.
        versions: The versions for which the origin has responded.
        failed_versions: The versions for which the origin has failed.
        target: The path to which a folder's symbolic links lead. It is valid until `target_until`.
        target_versions: The versions for which those links were followed.
        watermark: The path's image when it was last used as a watermark. It is valid until `watermark_until`.
        was_file_requested: The origin was asked for the unchanged file.
        file_missing_until: The budget has paid for a missing unchanged file, and needn't pay again before this time.
        file_hash: The unchanged file's hash, if a rule has needed it.
    """

    image: _CachedImage | None = None
    failure: PathFailure | None = None
    paused_until: float = 0
    last_outcome_at: datetime | None = None
    no_refetch_until: float = 0
    versions: tuple[int, ...] = ()
    failed_versions: tuple[int, ...] = ()
    target: str = ""
    target_until: float = 0
    target_versions: tuple[int, ...] = ()
    watermark: PathImage | None = None
    watermark_until: float = 0
    was_file_requested: bool = False
    file_missing_until: float = 0
    file_hash: FileHash | None = None

    @property
    def fresh_image(self) -> Viewed | None:
        """The image that has the path's key, or None if the cached image has expired or changed.

        The caller must still check that the source may serve this image.
        """
        cached = self.image
        if cached is None or time.monotonic() >= cached.expires_at or cached.has_changed.is_set():
            return None
        return cached.upload

    @property
    def current_error(self) -> ImageProcessorError | None:
        """The error to raise without asking the origin, or None if there is no unexpired failure."""
        return unraised(self.failure.reason) if self.failure and self.failure.is_current else None

    def is_new_version(self, version: str) -> bool:
        """Whether a URL has a version for which the origin hasn't responded yet."""
        return bool(version) and hash(version) not in self.versions

    def is_untried_version(self, version: str) -> bool:
        """Whether the origin was never asked for this version. Such a request overrides a failure or a pause."""
        return self.is_new_version(version) and hash(version) not in self.failed_versions

    def drop_image(self) -> None:
        """Forgets the image, and ends the subscription to its changes."""
        if self.image:
            self.image.subscription.close()
        self.image = None


@dataclass(slots=True)
class ImageRecord:
    """What a gateway has learnt of an image's file, which never changes.

    Attributes:
        facts: What file_facts.py has read, by name.
        pages: The sizes of a PDF's pages, by page number.
        failures: Why workers have lately failed, by page number or by variant.
    """

    facts: dict[str, int] = field(default_factory=dict)
    content_type: str | None = None
    pages: dict[int, Measured] = field(default_factory=dict)
    failures: dict[Hashable, RecentFailure[Failure]] = field(default_factory=dict)


class _SizedRecord(NamedTuple):
    record: PathRecord
    size_bytes: int


def with_version(versions: tuple[int, ...], version: str) -> tuple[int, ...]:
    """Appends the hash of `version` to these hashes, and drops the oldest hash beyond MAX_VERSIONS."""
    if not version or hash(version) in versions:
        return versions
    return (*versions, hash(version))[-MAX_VERSIONS:]


def _weight_of(record: ImageRecord) -> int:
    return 1 + len(record.pages) + FAILURE_WEIGHT * len(record.failures)


def _size_of(path: SourcePath, record: PathRecord) -> int:
    """Estimates the bytes that a record without an image takes in memory."""
    text_bytes = len(path.path) + len(path.special_spelling) + len(path.query) + len(record.target)
    versions = len(record.versions) + len(record.failed_versions) + len(record.target_versions)
    watermark_bytes = IMAGE_BYTES if record.watermark else 0
    hash_bytes = RECORD_BYTES if record.file_hash else 0
    return RECORD_BYTES + text_bytes + VERSION_BYTES * versions + watermark_bytes + hash_bytes


class Records:
    """Holds the records of paths and images, within limits on memory.

    Paths with an image have a cache of their own, so that a flood of requests for missing paths can't evict them.
    """

    def __init__(self, ports: Ports) -> None:
        self._notifier = ports.notifier
        # The dict's order is the order of eviction: the least recently changed record comes first.
        self._with_image: dict[SourcePath, PathRecord] = {}
        self._without_image: Cache[SourcePath, _SizedRecord] = Cache(
            IMAGELESS_RECORDS_BYTES, math.inf, lambda each: each.size_bytes
        )
        self._images: Cache[UUID, ImageRecord] = Cache(MAX_IMAGE_RECORDS_WEIGHT, math.inf, _weight_of)

    def path(self, path: SourcePath) -> PathRecord:
        """Returns the path's record for reading, or an empty one."""
        record = self._with_image.get(path)
        if record:
            return record
        sized = self._without_image.get(path)
        return sized.record if sized else PathRecord()

    def image(self, image_id: UUID) -> ImageRecord:
        """Returns the image's record for reading, or an empty one."""
        return self._images.get(image_id) or ImageRecord()

    @contextmanager
    def changing_path(self, path: SourcePath) -> Iterator[PathRecord]:
        """Yields the path's record for changes, and then files it in the cache that fits its new content.

        The block must not await anything, or another task could replace the record meanwhile.
        """
        record = self.path(path)
        yield record
        self._with_image.pop(path, None)
        self._without_image.discard(path)
        if record.image or record.watermark:
            self._with_image[path] = record
        elif record != PathRecord():
            self._store_without_image(path, record)
        if len(self._with_image) > MAX_IMAGES:
            oldest = next(iter(self._with_image))
            self._store_without_image(oldest, self._with_image.pop(oldest))

    def _store_without_image(self, path: SourcePath, record: PathRecord) -> None:
        record.drop_image()
        self._without_image.put(path, _SizedRecord(record, _size_of(path, record)))

    @contextmanager
    def changing_image(self, image_id: UUID) -> Iterator[ImageRecord]:
        """Yields the image's record for changes, and then stores it with its new weight.

        The block must not await anything, or another task could replace the record meanwhile.
        """
        record = self.image(image_id)
        yield record
        self._images.put(image_id, record)

    def set_image(self, path: SourcePath, upload: Viewed | None) -> None:
        """Notes which image has the path's key."""
        with self.changing_path(path) as record:
            record.drop_image()
            if upload:
                subscription = ExitStack()
                has_changed = subscription.enter_context(self._notifier.subscribe(upload.id))
                record.image = _CachedImage(upload, time.monotonic() + CACHED_SECONDS, has_changed, subscription)

    def note_purge(self, path: SourcePath, purged_at: datetime, holder: Viewed | None, now: datetime) -> None:
        """Forgets the path's failures and its pause if they predate a purge, which another gateway may have made."""
        with self.changing_path(path) as record:
            previous = record.last_outcome_at
            if previous is None or previous < purged_at or is_far_ahead(previous, now):
                record.last_outcome_at = purged_at
                record.failure = None
                record.paused_until = 0
                if holder:
                    self._images.discard(holder.id)

    def forget(self, paths: Collection[SourcePath], image_ids: Collection[UUID]) -> None:
        """Forgets these plain paths, in any spelling and with any query, and these images.

        A record keeps only the target of its symbolic link, as a fallback in case the folder is unavailable next time.
        """
        names = {each.path for each in paths}
        cached_paths = [*self._with_image, *self._without_image]
        # Comparing the names first is faster than building every plain path.
        matching = [each for each in cached_paths if each.path in names and each.plain in paths]
        for path in matching:
            record = self.path(path)
            record.drop_image()
            self._with_image.pop(path, None)
            self._store_without_image(path, PathRecord(target=record.target))
        for image_id in image_ids:
            self._images.discard(image_id)

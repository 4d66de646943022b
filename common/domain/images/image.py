"""An *upload* is a file and what its client says about it. An *image* is an upload together with its renditions.

An image may have a *key*, such as `products/42.jpg`. A *replacement* is a new image that takes another's key once it is
completed, and a *copy* is an image that a source has fetched from its origin. image_keys.py has the rules for both.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from datetime import datetime, timedelta
from typing import NamedTuple, Self
from uuid import UUID

from common.domain.ids import uuid7
from common.domain.images.embedded import Embedded, Thoroughness
from common.domain.images.key_state import UNKEYED, Awaits, Holds, InTrash, KeyState, Trashed
from common.domain.images.labels import Labels
from common.domain.images.page_names import page_in, page_processings
from common.domain.images.rendition import AskedBy, Delay, Failure, ImageStatus, Rendition, Result
from common.domain.images.rendition import Priority as Priority
from common.errors import OriginalDeleted

# The name of a rendition that was asked for without one.
DEFAULT_NAME = "default"
# The processing of an upload that asks for no rendition.
NO_PROCESSING = "none"
# A rendition takes about this much in the database, however small its picture is. See `Usage.of`.
RENDITION_BYTES = 8192
# The rows of this many renditions don't count towards an owner's quota.
FREE_RENDITIONS = 1000
TRASH_DAYS = 30
_TIFF = "image/tiff"
DEFAULT_MAX_RENDITIONS = 100


class RawObject(NamedTuple):
    """A file in the raw bucket, with the size and the hexadecimal SHA-256 that it must have."""

    key: str
    size_bytes: int
    sha256: str


@dataclass(frozen=True, slots=True, kw_only=True)
class OriginCopy:
    """What is known about the origin of an image that a source has fetched. Times are UTC.

    Attributes:
        validator: A fingerprint that identifies the origin, a space, and the origin's name for these bytes, such as an
            ETag.
        checked_at: When the origin was last asked.
        purged_at: When the copy was purged, if the origin hasn't responded since.
        is_hidden: The copy is retired: the origin's file is gone or withheld, so the path doesn't show it. The status
            cache shares this name with other releases.
    """

    validator: str
    checked_at: datetime
    purged_at: datetime | None = None
    is_hidden: bool = False

    def retired(self) -> OriginCopy:
        """Returns the copy after its path has stopped showing it. Without a validator, it belongs to no origin."""
        return replace(self, validator="", is_hidden=True)

    def purged(self, now: datetime) -> OriginCopy:
        """Returns the copy after a purge.

        The validator loses its ETag, so that the next fetch downloads the file in any case. A conditional request
        wouldn't do, because an origin may give new bytes an old ETag.
        """
        fingerprint, space, _ = self.validator.partition(" ")
        return replace(self, validator=fingerprint + space, checked_at=now, purged_at=now)


# No slots, because only one of Upload's base classes may have them.
@dataclass(frozen=True, kw_only=True)
class Original:
    """An image's file, from which its renditions are made.

    Attributes:
        width, height: The upright picture's size in pixels. A PDF has the size of its first page.
        frames: The number of frames, or 0 if it is unknown. A PDF and a video have 1, because only one is shown.
        pages: The number of pages of a PDF or a TIFF. A TIFF has None until they are counted.
        duration: A video's length in seconds.
        traceparent: The trace of the upload's request (W3C Trace Context).
        copy: Set if a source has fetched the file.
        original_deleted_at: When the file was deleted, if only the image's results are left.
    """

    id: UUID
    owner: str
    filename: str
    content_type: str
    size_bytes: int
    sha256: str
    width: int
    height: int
    request_id: str
    frames: int = 1
    pages: int | None = None
    duration: float | None = None
    traceparent: str | None = None
    copy: OriginCopy | None = None
    original_deleted_at: datetime | None = None

    @property
    def known_frames(self) -> int | None:
        """The number of frames, or None if they weren't counted, as for every video."""
        return self.frames if self.frames and not self.content_type.startswith("video/") else None

    @property
    def has_uncounted_pages(self) -> bool:
        """Whether it is a TIFF that was stored without its number of pages."""
        return self.pages is None and self.content_type == _TIFF

    @property
    def size_to_keep(self) -> tuple[int, int] | None:
        """The size that a worker must be told, because it could measure a TIFF in two ways. None for other files."""
        return (self.width, self.height) if self.content_type == _TIFF else None

    @property
    def is_copy(self) -> bool:
        return self.copy is not None

    @property
    def has_original(self) -> bool:
        return self.original_deleted_at is None

    def check_has_original(self) -> None:
        """Raises OriginalDeleted if the file is deleted. Whoever queues a job calls this while the image is locked."""
        if not self.has_original:
            raise OriginalDeleted

    @property
    def raw_key(self) -> str:
        """The file's key in the raw bucket, for writing, deleting and looking after it. Readers use `raw_object`."""
        return str(self.id)

    @property
    def raw_object(self) -> RawObject:
        """The file to read. Every reader gets it here. Raises OriginalDeleted."""
        self.check_has_original()
        return RawObject(self.raw_key, self.size_bytes, self.sha256)


@dataclass(frozen=True, kw_only=True)
class KeyedOriginal(Original):
    """An image's file, and where the image stands with its key. A copy's key leads to the file at its origin."""

    key_state: KeyState = UNKEYED

    @property
    def key(self) -> str | None:
        """The key by which the owner and URLs find the image now."""
        return self.key_state.key if isinstance(self.key_state, Holds) else None

    @property
    def own_key(self) -> str | None:
        """The key that the image has, or gets back when it is restored."""
        return self.key_state.key if isinstance(self.key_state, Holds | Trashed) else None


@dataclass(frozen=True, slots=True, kw_only=True)
class Upload(KeyedOriginal, Labels):
    """What a client has sent: a file, and what the client says about it. Processing changes none of this.

    Attributes:
        names: The processing of each name, in the order in which the names were given. If there are none, `default`
            means the first rendition.
        followers: The steps with `fill:focus`, for each name that was asked for so. See focus_followers.py.
        replaces: The image that had the key when this one was accepted. It is this image's own id if a source's new
            bytes found the key free.
        own_version, changed_at: The count and the time of changes that concern no rendition, such as new labels.
        kept_placeholder: The mean colour and the ThumbHash, if the upload asked for no rendition.
        embedded: What the file says about itself, or None until a worker has read that.
        hold: Nothing may delete the image or its file. It has a hold of its own, or is an earlier version that another
            image's hold covers. Unlike the labels, it passes to no replacement.
    """

    names: dict[str, str] = field(default_factory=dict, hash=False)
    followers: dict[str, str] = field(default_factory=dict, hash=False)
    replaces: UUID | None = None
    own_version: int = field(default=0, compare=False)
    changed_at: datetime | None = field(default=None, compare=False)
    kept_placeholder: tuple[str, str] | None = None
    embedded: Embedded | None = None
    hold: bool = False

    @property
    def is_waiting(self) -> bool:
        return isinstance(self.key_state, Awaits)

    @property
    def is_trashed(self) -> bool:
        return isinstance(self.key_state, InTrash)

    def is_read_at_least(self, wanted: Thoroughness) -> bool:
        return self.embedded is not None and self.embedded.thoroughness >= wanted

    def name_of(self, rendition: Rendition) -> str | None:
        """Returns a rendition's oldest name. A check has none, and neither has a picture that only a link asked for."""
        if not self.names and rendition.is_first and rendition.processing != NO_PROCESSING:
            return DEFAULT_NAME
        return next((name for name, processing in self.names.items() if processing == rendition.processing), None)


UPLOAD_FIELDS = tuple(each.name for each in fields(Upload))


def readability_checks(upload: Upload, now: datetime) -> list[Rendition]:
    """Returns the work for a new upload that asks for no rendition: one *check* for a replacement, and else nothing.

    A check is a stand-in rendition that only decodes the file, so that a corrupt file can't replace a good one. It has
    the image's id and decides its status, but keeps no picture, and readers never see it.
    """
    return [_new_rendition(upload, upload.id, NO_PROCESSING, 0, now)] if upload.is_waiting else []


def _new_rendition(upload: Upload, rendition_id: UUID, processing: str, size_bytes: int, now: datetime) -> Rendition:
    return Rendition(
        id=rendition_id,
        image_id=upload.id,
        owner=upload.owner,
        filename=upload.filename,
        processing=processing,
        expected_bytes=size_bytes,
        updated_at=now,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Image(Upload):
    """An upload, and what has become of it. Times are UTC.

    It has the upload's fields as its own, as the API and the status cache do. `of` must name each of them.

    Attributes:
        renditions: The upload's first rendition comes first. Renditions that only links have asked for are left out.
        status, failure, completed_at: The state of all renditions that the upload asked for, taken together.
        version: Grows with each change that readers can see. It is `own_version` plus the renditions' versions.
        deleted: Readers don't find a deleted image.
        is_abridged: The names and further renditions are left out. See `abridged`.
        omitted_pages: How many names of pages are left out, as in a list. See omitted_pages.py.
        delay: The pause that ends first, among the unfinished renditions.
    """

    priority: Priority
    created_at: datetime
    updated_at: datetime
    renditions: tuple[Rendition, ...]
    status: ImageStatus
    failure: Failure | None
    completed_at: datetime | None
    version: int
    deleted: bool = False
    is_abridged: bool = False
    omitted_pages: int = 0
    delay: Delay | None = field(default=None, compare=False)

    @classmethod
    def new(cls, upload: Upload, expected_bytes: Mapping[str, int], priority: Priority, now: datetime) -> Self:
        """Returns an image that isn't stored yet.

        `expected_bytes` has the canonical processing of each rendition to make, with the estimated size of its file.
        """
        renditions = [
            _new_rendition(upload, upload.id if index == 0 else uuid7(), processing, size, now)
            for index, (processing, size) in enumerate(expected_bytes.items())
        ]
        if not renditions:
            renditions = readability_checks(upload, now)
        # An image's version is `own_version` plus its renditions' versions, which begin at 1. Without renditions,
        # `own_version` has to supply that 1.
        return cls.of(replace(upload, own_version=0 if renditions else 1), renditions, priority, now)

    @classmethod
    def of(cls, upload: Upload, renditions: Sequence[Rendition], priority: Priority, created_at: datetime) -> Self:
        """Returns the image in the state that follows from these renditions.

        `renditions` must begin with the upload's first rendition, or with its check. An image that has neither counts
        as completed from its creation.
        """
        upload_renditions = [each for each in renditions if each.asked_by is AskedBy.UPLOAD]
        status = (
            ImageStatus.of_all(each.status for each in upload_renditions)
            if upload_renditions
            else ImageStatus.COMPLETED
        )
        change_times = [each.updated_at for each in renditions]
        if upload.changed_at:
            change_times.append(upload.changed_at)
        return cls(
            id=upload.id,
            owner=upload.owner,
            filename=upload.filename,
            content_type=upload.content_type,
            size_bytes=upload.size_bytes,
            sha256=upload.sha256,
            width=upload.width,
            height=upload.height,
            request_id=upload.request_id,
            frames=upload.frames,
            pages=upload.pages,
            duration=upload.duration,
            traceparent=upload.traceparent,
            copy=upload.copy,
            original_deleted_at=upload.original_deleted_at,
            key_state=upload.key_state,
            tags=upload.tags,
            metadata=upload.metadata,
            focus=upload.focus,
            public_from=upload.public_from,
            public_until=upload.public_until,
            private=upload.private,
            names=upload.names,
            followers=upload.followers,
            replaces=upload.replaces,
            own_version=upload.own_version,
            changed_at=upload.changed_at,
            kept_placeholder=upload.kept_placeholder,
            embedded=upload.embedded,
            hold=upload.hold,
            priority=priority,
            created_at=created_at,
            updated_at=max(change_times, default=created_at),
            renditions=tuple(each for each in renditions if each.processing != NO_PROCESSING),
            status=status,
            failure=first_failure(upload_renditions, upload.names) if status is ImageStatus.FAILED else None,
            completed_at=_completion_time(upload_renditions, created_at) if status is ImageStatus.COMPLETED else None,
            version=upload.own_version + sum(each.version for each in renditions),
            delay=_earliest_delay(renditions),
        )

    @property
    def first(self) -> Rendition | None:
        """The upload's first rendition, which gives the image its `processing`, `attempts` and `result`."""
        return self.renditions[0] if self.renditions and self.renditions[0].is_first else None

    @property
    def processing(self) -> str:
        return self.first.processing if self.first else NO_PROCESSING

    @property
    def attempts(self) -> int:
        return self.first.attempts if self.first else 0

    @property
    def result(self) -> Result | None:
        return self.first.result if self.first else None

    @property
    def needs_reading(self) -> bool:
        """Whether a worker must fetch a new image's file only for its embedded facts.

        Otherwise the first job reads them, or a copy's first variant.
        """
        return self.embedded is None and self.first is None and not self.is_copy

    def abridged(self) -> Self:
        """Returns the image with only its first rendition and no names. The rest can take half a megabyte."""
        return replace(self, names={}, followers={}, renditions=self.renditions[:1], is_abridged=True)

    def named(self) -> dict[str, Rendition]:
        """Returns the renditions by their names."""
        by_processing = {each.processing: each for each in self.renditions}
        names = self.names or {DEFAULT_NAME: self.processing}
        return {name: by_processing[processing] for name, processing in names.items() if processing in by_processing}

    @property
    def rendition_count(self) -> int:
        """The number of renditions. Two names for the same processing share one, but count as two."""
        return max(len(self.renditions), len(self.names))


def first_failure(renditions: Sequence[Rendition], names: Mapping[str, str]) -> Failure | None:
    """Returns why the first failed rendition has failed. If that is a page, the failure names it."""
    failures = [(each.processing, each.failure) for each in renditions if each.failure]
    if not failures:
        return None
    processing, failure = failures[0]
    pages = page_processings(names)
    if processing not in pages:
        return failure
    page = page_in(processing)
    other_pages = {page_in(each) for each, _ in failures if each in pages} - {page}
    failed = f"Page {page} and {len(other_pages)} more have failed." if other_pages else f"Page {page} has failed."
    return replace(failure, detail=f"{failed} {failure.detail}")


def _completion_time(renditions: Sequence[Rendition], created_at: datetime) -> datetime | None:
    if not renditions:
        return created_at
    return max((each.completed_at for each in renditions if each.completed_at), default=None)


def _earliest_delay(renditions: Sequence[Rendition]) -> Delay | None:
    delays = []
    for rendition in renditions:
        current_work = rendition.remake or rendition
        if rendition.delay and not current_work.status.is_final:
            delays.append(rendition.delay)
    return min(delays, key=lambda delay: delay.until, default=None)


@dataclass(frozen=True, slots=True, kw_only=True)
class IdempotencyKey:
    """A key by which a repeated upload is recognised.

    `text` is the key that the caller chose. `fingerprint` identifies the upload that it was used for.
    """

    text: str
    fingerprint: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Usage:
    """What an owner has stored: how many images, and the bytes of their originals and results together.

    The bytes leave out sources' copies, and renditions that only a source asked for.
    """

    images: int
    stored_bytes: int

    @classmethod
    def of(cls, *, images: int, renditions: int, picture_bytes: int) -> Usage:
        """Returns the usage that counts towards a quota, which is usually the pictures' bytes.

        Very many tiny or failed renditions count for their rows instead, so that a quota also protects the database.
        """
        return cls(images=images, stored_bytes=max(picture_bytes, RENDITION_BYTES * (renditions - FREE_RENDITIONS)))

    @staticmethod
    def max_renditions(stored_bytes: int) -> int:
        """Returns the largest number of renditions whose rows count for no more than these bytes."""
        return FREE_RENDITIONS + stored_bytes // RENDITION_BYTES


@dataclass(frozen=True, slots=True, kw_only=True)
class Retention:
    """How long images are kept.

    `trash_for` counts from when an image was trashed. `keep_for` counts from its upload, also in the trash; None is for
    ever.
    """

    trash_for: timedelta = timedelta(days=TRASH_DAYS)
    keep_for: timedelta | None = None

    def purge_at(self, image: Image) -> datetime | None:
        """Returns when a trashed image may be deleted, or None if the image isn't in the trash, or is held."""
        if image.hold or not isinstance(image.key_state, InTrash):
            return None
        end = image.key_state.at + self.trash_for
        return end if self.keep_for is None else min(end, image.created_at + self.keep_for)

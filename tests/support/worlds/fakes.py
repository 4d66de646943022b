"""Small stand-ins that keep the ports' promises in memory, for tests without services.

The contract suites hold them to it.
"""

import hashlib
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import urlencode
from uuid import UUID

from common.adapters.sql.events.log import BEGINNING
from common.domain.accounts.principal import Principal
from common.domain.delivery.cache_tags import key_digest
from common.domain.events.event import DEFAULT_TYPES, NO_IMAGE, Event, EventType
from common.domain.ids import uuid7
from common.domain.images.embedded import Embedded
from common.domain.images.rendition import Rendered
from common.domain.processings.processing import Processing
from common.domain.processings.render_options import DEFAULT_OPTIONS
from common.errors import BlobNotFound, EventsExpired, Unauthorized
from common.formats import Size
from common.ports.blob_store import CHUNK_BYTES, Blob, Bucket, Head
from common.ports.store_slots import transfers, transfers_while_open


class FakeEventLog:
    """Has the events that a test puts into `events`, in that order."""

    def __init__(self) -> None:
        self.events: list[Event] = []

    async def add_invalidation(self, owner, image_id, keys):
        about = {
            "image_id": image_id or NO_IMAGE,
            "row_id": image_id or NO_IMAGE,
            "owner": owner,
            "created_at": datetime.now(UTC),
        }
        digests = tuple(dict.fromkeys(key_digest(owner, key) for key in keys))
        self.events.append(Event(id=uuid7(), type=EventType.IMAGE_INVALIDATED, key_digests=digests, **about))

    async def latest_event(self, owner: str | None, types=DEFAULT_TYPES) -> UUID:
        seen = [event for event in self._of(owner) if event.type in types]
        return seen[-1].id if seen else BEGINNING

    async def events_after(
        self, position: UUID, owner: str | None, limit: int, keep_for: timedelta, types=DEFAULT_TYPES
    ) -> Sequence[Event]:
        seen = self._of(owner)
        ids = [BEGINNING, *(event.id for event in seen)]
        if position not in ids:
            raise EventsExpired("This position is gone.")
        following = [event for event in seen[ids.index(position) :] if event.type in types][:limit]
        if following and _is_old(following[0], keep_for):
            raise EventsExpired("The next event is old.")
        return following

    async def restore_order(self):
        pass

    async def forget_events(self, keep_for: timedelta, limit: int) -> int:
        old = [event for event in self.events if _is_old(event, keep_for)]
        last = {(event.owner, event.type): event for event in old}
        forgotten = [event for event in old if event is not last[event.owner, event.type]][:limit]
        self.events = [event for event in self.events if event not in forgotten]
        return len(forgotten)

    def _of(self, owner: str | None) -> list[Event]:
        return [event for event in self.events if owner in (None, event.owner)]


def _is_old(event: Event, keep_for: timedelta) -> bool:
    return event.created_at <= datetime.now(UTC) - keep_for


class FakeBlobStore:
    """`objects` is what is stored, and `unsynced` what a power loss may take.

    `links`: where presigned links lead, if any.
    """

    def __init__(self, links: str | None = None) -> None:
        self.links = links
        self.objects: dict[tuple[Bucket, str], bytes] = {}
        self.unsynced: set[tuple[Bucket, str]] = set()
        self._owner_hashes = {}

    @transfers
    async def put(
        self,
        bucket: Bucket,
        key: str,
        source: Path | bytes,
        content_type: str,
        *,
        durable: bool = True,
        owner_hash: str = "",
    ) -> None:
        (self.unsynced.discard if durable or (bucket, key) in self.objects else self.unsynced.add)((bucket, key))
        self.objects[bucket, key] = source if isinstance(source, bytes) else source.read_bytes()
        self._owner_hashes[bucket, key] = owner_hash

    @transfers
    async def owner_hash(self, bucket, key):
        self._content(bucket, key)
        return self._owner_hashes.get((bucket, key), "")

    @transfers
    async def sync(self, bucket, key):
        self._content(bucket, key)
        self.unsynced.discard((bucket, key))

    @transfers
    async def read(self, bucket, key, max_bytes):
        return self._content(bucket, key)[:max_bytes]

    @transfers
    async def copy(self, bucket, source_key, key, content_type, *, owner_hash=""):
        self.objects[bucket, key] = self._content(bucket, source_key)
        self._owner_hashes[bucket, key] = owner_hash

    def upload_link(self, bucket, key, size_bytes, sha256, seconds, content_type=""):
        return None

    def upload_origin(self, bucket):
        return None

    @transfers
    async def head(self, bucket, key, count, *, with_sha256=False):
        content = self._content(bucket, key)
        return Head(content[:count], len(content))

    @transfers
    async def allow_uploads_from(self, bucket, origins):
        pass

    @transfers
    async def fetch(self, bucket: Bucket, key: str, target: Path) -> str:
        target.write_bytes(content := self._content(bucket, key))
        return hashlib.sha256(content).hexdigest()

    @transfers_while_open
    @asynccontextmanager
    async def open(
        self, bucket: Bucket, key: str, part: range | None = None, read_bytes: int = CHUNK_BYTES
    ) -> AsyncIterator[Blob]:
        content = self._content(bucket, key)
        if part:
            content = content[part.start : part.stop]

        async def chunks() -> AsyncIterator[bytes]:
            for start in range(0, len(content), CHUNK_BYTES):
                yield content[start : start + CHUNK_BYTES]

        yield Blob(size_bytes=len(content), chunks=chunks(), whole_bytes=len(self._content(bucket, key)))

    async def keys(self, bucket: Bucket, folder: str = "") -> AsyncGenerator[str]:
        for key in sorted(
            key for place, key in self.objects if place is bucket and key.startswith(folder and f"{folder}/")
        ):
            yield key

    @transfers
    async def delete(self, bucket: Bucket, key: str) -> None:
        self.objects.pop((bucket, key), None)
        self.unsynced.discard((bucket, key))

    def link(self, bucket: Bucket, key: str, content_type: str, disposition: str) -> str | None:
        return (
            self.links
            and f"{self.links}/{bucket}/{key}?{urlencode({'type': content_type, 'disposition': disposition})}"
        )

    async def check(self) -> None:
        pass

    def check_free_space(self):
        """Does nothing: ReservingBlobStore watches the disk."""

    def write_fault(self):
        return None

    @transfers
    async def is_shared(self, *, refresh=False):
        return False

    @transfers
    async def deletion_hold(self):
        return None

    @transfers
    async def renew_sign(self):
        return None

    def _content(self, bucket: Bucket, key: str) -> bytes:
        try:
            return self.objects[bucket, key]
        except KeyError:
            raise BlobNotFound(f"{bucket} has no {key}") from None


class FakeRenderer:
    """Writes `content` and calls it a JPEG of 800 × 600; the first renders raise `errors` instead, one each."""

    is_sandboxed = False

    def __init__(self, *errors: Exception, content: bytes = b"rendered") -> None:
        self._errors = list(errors)
        self.content = content
        self.shared: list[list[str]] = []

    def abilities(self):
        return "fonts (few)"

    async def render(
        self, source, target, processing, owner, marks=(), shared=None, *, options=DEFAULT_OPTIONS
    ) -> Rendered:
        if self._errors:
            raise self._errors.pop(0)
        if isinstance(target, Path):
            target.write_bytes(self.content)
        else:
            target.content = self.content
        sha256 = hashlib.sha256(self.content).hexdigest()
        return Rendered(content_type="image/jpeg", size_bytes=len(self.content), sha256=sha256, width=800, height=600)

    async def read_embedded(self, source, owner):
        return Embedded().as_read(with_position=False)

    async def share(self, source: Path | bytes, size: Size, requested: Sequence[Processing], owner: str) -> None:
        self.shared.append([each.canonical for each in requested])


class FakeTokenVerifier:
    """Knows the tokens it is given."""

    def __init__(self, principals: dict[str, Principal]) -> None:
        self.principals = principals

    async def verify(self, token: str) -> Principal:
        try:
            return self.principals[token]
        except KeyError:
            raise Unauthorized("The token is not known.") from None

    async def check(self) -> None:
        pass

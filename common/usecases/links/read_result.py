"""Gets a rendition's picture from the handover or the object store. A source's size is checked, as it was stored without fsync."""

import hashlib
from dataclasses import dataclass

from common.domain.image import Upload
from common.domain.rendition import Rendition, Result
from common.errors import BlobNotFound, ImageNotFound, Unavailable
from common.observability.telemetry import SOURCE_HANDOVERS
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import WorkLimits
from common.usecases.jobs.hand_over_result import SMALL_BYTES, take_result
from common.usecases.rates.requester import Requester, account_of

# The maximum that a cache entry takes beside the picture's bytes.
OVERHEAD_BYTES = 8192
# No format begins with this many zeros.
START_BYTES = 16


@dataclass(frozen=True, slots=True)
class Picture:
    """A rendition, with its bytes if it is small. Only the key of an upload has `upload`."""

    rendition: Rendition
    body: bytes | None = None
    upload: Upload | None = None

    @property
    def is_final(self) -> bool:
        return self.rendition.status.is_final

    def size_bytes(self) -> int:
        return OVERHEAD_BYTES + len(self.body or b"")


class PictureReader:
    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._ports, self._limits = ports, limits

    async def take(self, rendition: Rendition) -> Picture | None:
        """Only for requests to a source. A link keeps its bytes for good, so it waits until they are stored."""
        if not rendition.by_source or (taken := await take_result(self._ports, rendition)) is None:
            return None
        SOURCE_HANDOVERS.labels("taken").inc()
        return Picture(*taken)

    async def read(self, rendition: Rendition, known: Picture | None, requester: Requester | None) -> Picture | None:
        """Evicts a source's size whose object is missing or damaged, and returns None. `known`: an earlier state."""
        result = rendition.result
        if result is None or (result.size_bytes > SMALL_BYTES and not rendition.by_source):
            return Picture(rendition)
        if known and known.body and known.rendition.result == result:
            return Picture(rendition, known.body)
        was_awaited = known is not None and known.rendition.id == rendition.id and not known.is_final
        try:
            async with self._limits.transfers.slot(account_of(rendition.owner, requester)):
                if result.size_bytes > SMALL_BYTES:
                    await _check_large(self._ports, result)
                    return Picture(rendition)
                if was_awaited and requester and rendition.by_source:
                    SOURCE_HANDOVERS.labels("missed").inc()
                return Picture(rendition, await _read_small(self._ports, result, is_checked=rendition.by_source))
        except BlobNotFound:
            if not rendition.by_source:
                raise ImageNotFound from None
        async with self._limits.changes.slot(account_of(rendition.owner, requester)):
            await self._ports.renditions.evict_size(rendition.id)
        if was_awaited and await self._ports.images.job(rendition.image_id):
            raise lost_at_once()
        return None


def lost_at_once() -> Unavailable:
    """To make such a picture again and again wouldn't help."""
    return Unavailable("object store", "a picture that was stored just now is missing or damaged")


async def _read_small(ports: Ports, result: Result, *, is_checked: bool) -> bytes:
    """Raises BlobNotFound if the object is missing, or if it `is_checked` and has other bytes than were stored."""
    body = await ports.blobs.read(Bucket.PROCESSED, result.key, result.size_bytes)
    if is_checked and hashlib.sha256(body).hexdigest() != result.sha256:
        raise BlobNotFound(f"{result.key} is damaged")
    return body


async def _check_large(ports: Ports, result: Result) -> None:
    """Raises BlobNotFound if the object is missing, has another size, or begins with zeros."""
    head = await ports.blobs.head(Bucket.PROCESSED, result.key, START_BYTES)
    if head.size_bytes != result.size_bytes or not any(head.content):
        raise BlobNotFound(f"{result.key} is damaged")

"""Ask the origin whether the file of a copy has changed."""

from contextlib import suppress
from datetime import UTC, datetime

from common.domain.image import Image, OriginCopy, Upload
from common.domain.source import SourcePath
from common.errors import ImageNotFound, OriginFailed, TooLarge, Unavailable, UnsupportedMedia
from common.observability.telemetry import SOURCE_REVALIDATIONS
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.work_limits import WorkLimits
from common.usecases.images.wait_until_final import wait_until_final
from common.usecases.sources.fetch_copy import account_of, download, error_label, store_newer_copy
from common.usecases.sources.withdraw_copy import withdraw_copy
from common.usecases.uploads.accept_upload import UploadPolicy

# While a worker checks new bytes, the gateway doesn't fetch them again for this long.
CHECK_SECONDS = 60.0


def is_shown(source_path: SourcePath, upload: Upload) -> bool:
    """Whether the path shows its key's holder. It shows no copy that is hidden, or that another origin has supplied."""
    return upload.copy is None or (
        source_path.source.origin is not None and upload.copy.validator.startswith(source_path.fingerprint)
    )


async def revalidate_copy(ports: Ports, limits: WorkLimits, policy: UploadPolicy, source_path: SourcePath, upload: Upload) -> None:
    """Keeps, replaces or withdraws the copy. One that isn't shown is fetched without a condition, and the same bytes bring it back.

    Raises ImageNotFound if it withdraws the copy, OriginFailed and Unavailable. For a copy that isn't shown, it also raises
    UnsupportedMedia and TooLarge."""
    if upload.copy is None:
        return
    source, was_shown, validator, new = source_path.source, is_shown(source_path, upload), upload.copy.validator, None
    try:
        async with download(ports, limits, policy, source_path, validator if was_shown else "") as fetched:
            if fetched and fetched.file.sha256 != upload.sha256:
                # The old copy keeps its validator, so new bytes that can't be decoded are fetched again after `max_age`.
                new = await store_newer_copy(ports, limits, policy, source_path, fetched)
            elif fetched:
                validator = fetched.validator
                if not was_shown:  # it may be hidden because its object was lost
                    async with limits.transfers.slot(account_of(source_path)):
                        await ports.blobs.put(Bucket.RAW, upload.raw_key, fetched.file.content, upload.content_type)
        result = "changed" if new else "unchanged"
    except (ImageNotFound, OriginFailed, UnsupportedMedia, TooLarge) as error:
        result = error_label(source_path, error)
        if not was_shown or isinstance(error, ImageNotFound | OriginFailed):
            SOURCE_REVALIDATIONS.labels(source.name, result).inc()
            if isinstance(error, ImageNotFound):
                await withdraw_copy(ports, upload.id)
            raise
    SOURCE_REVALIDATIONS.labels(source.name, result).inc()
    if was_shown or not new:
        await ports.keys.mark_checked(upload.id, OriginCopy(validator=validator, checked_at=datetime.now(UTC)))
    if new:
        await _wait_for_check(ports, new)


async def _wait_for_check(ports: Ports, new: Image) -> None:
    """Returns when the new copy has the key, or is deleted because it can't be decoded. Raises Unavailable after too long."""

    async def read() -> Image:
        if (image := await ports.images.get(new.id)) is None:
            raise ImageNotFound
        return image

    with suppress(ImageNotFound):
        if not (await wait_until_final(ports, read, new.id, CHECK_SECONDS)).status.is_final:
            raise Unavailable("workers", "no worker has checked an origin's new bytes")

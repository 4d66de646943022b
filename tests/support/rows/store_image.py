"""Stores an image as the gateway does, but without its checks, and without waiting for slots."""

from contextlib import nullcontext
from types import SimpleNamespace

from common.domain.accounts.payer import Payer
from common.domain.images.upload_options import UploadOptions
from common.ports.work_limits import ReceivedFile
from gateway.uploads.store_upload import store_upload
from gateway.uploads.upload_request import StoredFile, UploadRequest

_FREE_SLOTS = SimpleNamespace(slot=lambda _: nullcontext(), working=nullcontext)
_NO_LIMITS = SimpleNamespace(uploads=_FREE_SLOTS, transfers=_FREE_SLOTS)


def file_of(image, source):
    """Returns an image's file. `source` is its bytes, its path, or the key of an object to copy."""
    facts = {"filename": image.filename, "size_bytes": image.size_bytes, "sha256": image.sha256}
    if isinstance(source, str):
        return StoredFile(key=source, content=b"", **facts)
    return ReceivedFile(spool=SimpleNamespace(content=source), **facts)


async def store_image(
    ports, image, source, stale_after, idempotency_key=None, max_stored_bytes=None, *, asks_to_replace=False
):
    request = UploadRequest(
        owner=image.owner,
        payer=Payer(image.owner),
        file=file_of(image, source),
        options=UploadOptions(renditions={}, priority=image.priority, key=image.key, replace=asks_to_replace),
        request_id=image.request_id,
        idempotency_key=idempotency_key,
    )
    rules = SimpleNamespace(stale_after=stale_after, max_stored_bytes=max_stored_bytes, private_uploads=False)
    accepted = await store_upload(ports, _NO_LIMITS, rules, request, image)
    return accepted.image

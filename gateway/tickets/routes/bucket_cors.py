"""Lets the web page and those of CORS_ORIGINS send their direct uploads straight to the object store's bucket."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from common.config.settings import Settings
from common.errors import Unavailable, WrongConfiguration
from common.observability.telemetry import log
from common.ports.blob_store import BlobStore, Bucket

FIRST_PAUSE_SECONDS = 1.0
LONGEST_PAUSE_SECONDS = 300.0


@asynccontextmanager
async def applying_bucket_cors(settings: Settings, blobs: BlobStore) -> AsyncIterator[None]:
    """Works in the background during the block, because a gateway also starts while the store is unavailable."""
    applying = asyncio.create_task(apply_bucket_cors(settings, blobs))
    try:
        yield
    finally:
        applying.cancel()
        await asyncio.wait([applying])


async def apply_bucket_cors(settings: Settings, blobs: BlobStore) -> None:
    """Retries until the store accepts or refuses, and logs which it did."""
    if not settings.uses_s3 or settings.minio_upload_endpoint in (None, "proxy"):
        return
    origins = ["*"] if "*" in settings.cors_origins else sorted({*settings.cors_origins, settings.own_origin})
    pause = FIRST_PAUSE_SECONDS
    while True:
        try:
            await blobs.allow_uploads_from(Bucket.RAW, origins)
        except Unavailable as error:
            log.warning("CORS_ORIGINS not applied to the bucket yet", reason=error.reason, retry_seconds=pause)
        except WrongConfiguration as error:
            log.warning(
                "CORS_ORIGINS not applied to the bucket, so direct uploads from pages may fail", reason=error.detail
            )
            return
        else:
            log.info("CORS_ORIGINS applied to the bucket", origins=origins)
            return
        await asyncio.sleep(pause)
        pause = min(2 * pause, LONGEST_PAUSE_SECONDS)

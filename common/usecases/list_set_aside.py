"""List the originals that the sweep has set aside."""

from collections.abc import AsyncGenerator
from contextlib import aclosing

from common.domain.images.set_aside import SET_ASIDE, SetAsideFile, folder_of_owner, hash_owner, parse_key
from common.ports.blob_store import BlobStore, Bucket


async def list_set_aside(blobs: BlobStore, account: str | None = None) -> AsyncGenerator[SetAsideFile]:
    """Yields the account's files, or everybody's. Raises Unavailable."""
    folder = SET_ASIDE if account is None else folder_of_owner(hash_owner(account))
    async with aclosing(blobs.keys(Bucket.RAW, folder)) as keys:
        async for key in keys:
            if file := parse_key(key):
                yield file


async def has_set_aside(blobs: BlobStore, account: str) -> bool:
    async with aclosing(list_set_aside(blobs, account)) as files:
        return await anext(files, None) is not None

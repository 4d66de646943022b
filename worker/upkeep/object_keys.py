"""What the keys of stored objects look like, and which of them a row needs."""

import re
from contextlib import suppress
from functools import partial
from uuid import UUID

from common.domain.accounts.ticket import INCOMING
from common.domain.images.entry import Entry
from common.domain.sources.variant import NAME_PATTERN
from common.errors import Archived, BlobNotFound, Unreadable
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.usecases.read_object import read_object

ID_LENGTH = 36
_ID = "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
# What this service's keys look like.
KEYS = {Bucket.RAW: re.compile(_ID), Bucket.PROCESSED: re.compile(f"{_ID}/[1-9][0-9]*")}
VARIANT_KEY = re.compile(f"{_ID}/{NAME_PATTERN}")
INCOMING_KEY = re.compile(INCOMING + _ID)


async def upload_has_ended(ports: Ports, key: str) -> bool:
    ticket = await ports.tickets.ticket(UUID(key.removeprefix(INCOMING)))
    return ticket is None or ticket.is_used_up or ticket.expires_at <= await ports.upkeep.now()


def id_in(key: str) -> UUID:
    return UUID(key[:ID_LENGTH])


async def read_entry(ports: Ports, row_id: UUID) -> Entry | None:
    """Returns what has this id now, unless it is deleted."""
    # In this order, or an image that is added in between would seem to have no job.
    image = await ports.images.get(row_id)
    if job := await ports.images.job(row_id):
        return Entry.of(job)
    return Entry(original=image, job=None, created_at=image.created_at) if image else None


def needed_objects(row: Entry) -> set[tuple[Bucket, str]]:
    """Returns the bucket and key of each object that a final row should have."""
    file = {(Bucket.RAW, row.original.raw_key)} if row.is_image and row.original.has_original else set()
    return file | ({(Bucket.PROCESSED, row.result.key)} if row.result else set())


def is_superfluous(row: Entry | None, bucket: Bucket, key: str) -> bool:
    if row is None:
        return True
    if bucket is Bucket.RAW or not row.has_outcome:
        return False
    return (bucket, key) not in needed_objects(row)


async def is_whole(ports: Ports, row: Entry) -> bool:
    """Returns whether the store has every object that a final row names.

    An unreadable one counts as lost.
    """

    async def try_open(bucket: Bucket, key: str) -> None:
        with suppress(Archived):
            async with ports.blobs.open(bucket, key):
                pass

    try:
        for bucket, key in needed_objects(row):
            await read_object(ports.blobs, bucket, partial(try_open, bucket, key))
    except BlobNotFound, Unreadable:
        return False
    return True

"""Mark the object store with its database's id, so that no sweep removes another installation's pictures.

A marker is an object beside the originals, and its key has the id. Each database writes only its own marker. So two
that start at once can't overwrite each other's, and the store needs no conditional writes.

A second database that has images adds its marker too. Its pictures may be in this store, so the first database must
stop sweeping as well.

A clone of a database has its id, and so its marker. `BlobStore.is_shared` tells the clone from the original.
A claim writes a new random token to both the database and the store, and only a database with that token may delete.
"""

import asyncio
import secrets
from contextlib import suppress
from enum import Enum, auto

from common.domain.sign_of_life import Hold, Sign
from common.errors import Full, Unavailable, WrongConfiguration
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import CLAIM_BYTES, CLAIM_KEY, BlobStore, Bucket, sign_key

MARKERS = "used-by"
# How long a start waits for the markers.
START_SECONDS = 2.0
ADVICE = (
    "Give each installation its own S3_PREFIX, or its own folder. "
    "If the other database is gone for good, run `image-processor claim-bucket` with the same settings or --data."
)
CLONE_ADVICE = (
    "Once no other installation uses the store, run `image-processor claim-bucket` with the same settings or --data. "
    "Until then, deletions and erasures wait."
)
HOLD_FINDINGS = {
    Hold.UNCLAIMED: "this database is a clone, or another database has claimed the store, "
    "so nothing is deleted or swept",
    Hold.OTHER_IS_ALIVE: "this database is a clone, or a clone has taken over: another one leaves signs of life in the "
    "store, so nothing is deleted or swept",
    Hold.WATCHING: "the store's sign of life isn't from this run of the database, so nothing is deleted or swept yet",
}
_WATCHING_ADVICE = (
    "After a restart, a failover or a restore, just keep the service running. It takes over if the sign stays the "
    "same for five minutes, or for an hour if the database lacks its last changes. "
    "If this is a clone, give it a store of its own."
)
_CONTENT = b"The database with this id keeps its pictures here. See `image-processor claim-bucket --help`.\n"


class Ownership(Enum):
    """Whose markers the store has: nobody's, only this database's, this one's and others', or only others'."""

    UNMARKED = auto()
    OWN = auto()
    SHARED = auto()
    FOREIGN = auto()


def advice_for(hold: Hold) -> str:
    return CLONE_ADVICE if hold.needs_claim else _WATCHING_ADVICE


async def read_ownership(ports: Ports) -> Ownership:
    """Reads the markers, and changes none. Raises Unavailable."""
    own = _marker_of(await ports.ownership.database_id())
    markers = await _markers(ports.blobs)
    if not markers:
        return Ownership.UNMARKED
    if own not in markers:
        return Ownership.FOREIGN
    return Ownership.OWN if len(markers) == 1 else Ownership.SHARED


async def mark_store(ports: Ports) -> Ownership:
    """Adds this database's marker, unless the store is another's and this database has no images.

    Returns the ownership afterwards. Only OWN allows a sweep. Raises Unavailable.
    """
    await _create_buckets(ports.blobs)
    ownership = await read_ownership(ports)
    if ownership in (Ownership.OWN, Ownership.SHARED):
        return ownership
    if ownership is Ownership.FOREIGN and not await knows_objects(ports):
        return ownership
    await _add_marker(ports)
    return await read_ownership(ports)


async def knows_objects(ports: Ports) -> bool:
    """Returns whether the database has an image, or an unfinished deletion. Raises Unavailable."""
    return bool(await ports.upkeep.scan(None, 1) or await ports.upkeep.scan_deletions(None, 1))


async def check_store_at_start(ports: Ports) -> None:
    """Marks the store for a program that starts. If the store fails or is slow, the next sweep does that.

    It also finds out whether the database may delete, so that no request has to.

    Raises WrongConfiguration if the store belongs to another database, and this one has no images.
    """
    try:
        async with asyncio.timeout(START_SECONDS):
            ownership = await mark_store(ports)
    except Unavailable as error:
        log.warning("the store's marker isn't checked", service=error.service, reason=error.reason)
        return
    except TimeoutError:
        log.warning("the store's marker isn't checked", reason=f"no response in {START_SECONDS:g} s")
        return

    if ownership is Ownership.FOREIGN:
        raise WrongConfiguration(
            "S3_PREFIX",
            "the object store belongs to another database, and this database has no images. "
            f"If it should have some, check POSTGRES_URL or --data. {ADVICE}",
        )
    if ownership is Ownership.SHARED:
        log.warning(f"Another database uses the object store too, so nothing is swept. {ADVICE}")
    with suppress(Unavailable, TimeoutError):
        async with asyncio.timeout(START_SECONDS):
            await ports.blobs.is_shared()


async def claim_store(ports: Ports) -> int:
    """Lets only this database delete, and leaves only its marker.

    Returns how many other markers it has removed. Raises Unavailable.
    """
    # First, because a clone can't delete a marker.
    await write_claim(ports)
    return await keep_only_own_marker(ports)


async def write_claim(ports: Ports) -> None:
    """Stops every other database from deleting, and then lets this one delete. Raises Unavailable.

    Wherever it is interrupted, no more databases may delete than before.
    """
    await _create_buckets(ports.blobs)
    token = secrets.token_hex(CLAIM_BYTES // 2).encode()
    await ports.ownership.record_claim(token)
    await ports.blobs.put(Bucket.RAW, CLAIM_KEY, token, "text/plain")
    # Every database knows the number 0, also one that isn't migrated yet.
    sign = str(Sign(await ports.ownership.instance(), 0)).encode()
    await ports.blobs.put(Bucket.RAW, sign_key(await ports.ownership.database_id()), sign, "text/plain")
    await ports.ownership.record_place()


async def keep_only_own_marker(ports: Ports) -> int:
    """Adds this database's marker, and returns how many others it has removed. Raises Unavailable."""
    await _create_buckets(ports.blobs)
    own = _marker_of(await ports.ownership.database_id())
    markers = await _markers(ports.blobs)
    if own not in markers:
        await _add_marker(ports)
    others = markers - {own}
    for key in others:
        await ports.blobs.delete(Bucket.RAW, key)
    return len(others)


async def remove_marker(blobs: BlobStore, database_id: str) -> None:
    """Removes the marker of a database that no longer uses the store. Raises Unavailable."""
    await blobs.delete(Bucket.RAW, sign_key(database_id))
    await blobs.delete(Bucket.RAW, _marker_of(database_id))


async def has_marker(blobs: BlobStore, database_id: str) -> bool:
    """Returns whether the database with this id uses the store. Raises Unavailable."""
    return _marker_of(database_id) in await _markers(blobs)


def is_marker(bucket: Bucket, key: str) -> bool:
    return bucket is Bucket.RAW and key.startswith(f"{MARKERS}/")


def _marker_of(database_id: str) -> str:
    return f"{MARKERS}/{database_id}"


async def _markers(blobs: BlobStore) -> set[str]:
    keys = [key async for key in blobs.keys(Bucket.RAW, MARKERS)]
    # Some stores list the folder itself, and a file manager may leave a file such as .DS_Store.
    return {key for key in keys if key.removeprefix(f"{MARKERS}/").isalnum()}


async def _add_marker(ports: Ports) -> None:
    await ports.blobs.put(Bucket.RAW, _marker_of(await ports.ownership.database_id()), _CONTENT, "text/plain")


async def _create_buckets(blobs: BlobStore) -> None:
    # A full store can still be listed, and needs the sweep most.
    with suppress(Full):
        await blobs.check()

"""Whether the object store has, whole, what the rows name."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from hashlib import sha256
from uuid import UUID

from common.domain.sentinels import empty_result_key
from common.errors import BlobNotFound
from common.ports import Ports
from common.ports.blob_store import IN_MEMORY_BYTES, Bucket
from tests.support.chaos.ledger import Row
from tests.support.chaos.system import System
from tests.support.polling import wait_until


def audit_objects(system: System, rows: Sequence[Row]) -> tuple[list[str], list[str]]:
    """Returns the objects that are missing, and those with other bytes than their row says. For small pictures only."""
    missing, half = [], []

    async def read(ports: Ports) -> None:
        for row in rows:
            for bucket, key, digest in _named_by(row):
                try:
                    content = await ports.blobs.read(bucket, key, IN_MEMORY_BYTES)
                except BlobNotFound:
                    missing.append(f"{bucket}/{key}, of {row.key or row.upload_id}")
                    continue
                if sha256(content).hexdigest() != digest:
                    half.append(f"{bucket}/{key}, of {row.key or row.upload_id}: {len(content)} bytes")

    system.inventory.with_ports(read)
    return missing, half


def _named_by(row: Row) -> Iterator[tuple[Bucket, str, str | None]]:
    if row.deleted:
        return
    if row.upload_id is None:
        yield Bucket.RAW, row.image_id, row.sha256
    if row.result_key not in (None, empty_result_key(UUID(row.image_id))):
        yield Bucket.PROCESSED, row.result_key, row.result_sha256


def unfinished_files(system: System) -> list[str]:
    """Returns the files that a folder's writers have begun and left. Call this first: opening the store removes them."""
    if "minio" in system.proxies:
        return []
    incoming = system.settings.data_dir / "blobs" / ".incoming"
    # The server's own check of the folder writes a file there for a moment.
    with suppress(AssertionError):
        wait_until(lambda: not any(incoming.glob("*")), "no file to be written", 10)
        return []
    return [f"{path} was left unfinished" for path in incoming.glob("*")]

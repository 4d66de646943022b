"""Receives a picture that comes without a form: from another server, the object store, or as the body of a PUT."""

import hashlib
import tempfile
from collections.abc import AsyncIterable, AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from gateway.http.multipart import BATCH_BYTES, ReceivedFile, too_large, translated_errors
from gateway.inputs.uploads import in_thread
from gateway.state import Gateway


@asynccontextmanager
async def received_file(
    gateway: Gateway, owner: str, chunks: AsyncIterable[bytes], filename: str | None, max_bytes: int
) -> AsyncIterator[ReceivedFile]:
    """Streams the chunks into a temporary file, which is removed on exit. Raises TooLarge, and Unavailable if the disk is full."""
    digest, size_bytes, batch = hashlib.sha256(), 0, bytearray()
    with translated_errors():
        file = tempfile.NamedTemporaryFile(prefix="upload-")  # noqa: SIM115 - closed below, outside this `with`

    def write() -> None:
        digest.update(batch)
        with translated_errors():
            file.write(batch)
            file.flush()
        batch.clear()

    try:
        async for chunk in chunks:
            size_bytes += len(chunk)
            if size_bytes > max_bytes:
                raise too_large("image", max_bytes)
            batch += chunk
            if len(batch) >= BATCH_BYTES:
                await in_thread(gateway, owner, write)
        await in_thread(gateway, owner, write)
        yield ReceivedFile(path=Path(file.name), filename=filename, size_bytes=size_bytes, sha256=digest.hexdigest())
    finally:
        # Closing fails if the disk was full, but it removes the file all the same.
        with suppress(OSError):
            file.close()

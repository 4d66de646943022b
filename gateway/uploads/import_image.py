"""Fetch a picture from an address, for an upload.

The address isn't logged or stored, because it may hold a secret.
"""

from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager

from common.domain.accounts.payer import Payer
from common.errors import ImportFailed, too_large
from common.ports import Ports
from common.ports.work_limits import ReceivedFile, WorkLimits
from gateway.uploads.accept_upload import UploadPolicy, receive_file


@asynccontextmanager
async def downloaded(
    ports: Ports, limits: WorkLimits, policy: UploadPolicy, owner: str, url: str, filename: str | None = None
) -> AsyncIterator[ReceivedFile]:
    """Fetches the file, and discards it on exit.

    Raises ImportFailed and TooLarge.
    """
    if ports.downloader is None:
        raise ImportFailed(
            "Imports by URL are not allowed here. Upload the file, or ask the operator to set IMPORT_HOSTS."
        )
    with ExitStack() as stack:
        async with ports.downloader.open(url, owner) as download:
            if (download.size_bytes or 0) > policy.max_file_bytes:
                raise too_large("image", policy.max_file_bytes)
            spool = stack.enter_context(limits.spool(Payer(owner), download.size_bytes))
            file = await receive_file(spool, download.chunks, filename or download.filename, policy.max_file_bytes)
        yield file

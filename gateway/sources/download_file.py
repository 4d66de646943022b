"""Downloads a file from a source's origin, into memory or into a temporary file.

A *validator* is the text by which an origin tells whether a file has changed, such as an ETag.
"""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from typing import cast

from common.domain.accounts.payer import Party, Payer
from common.domain.sources.source import SourcePath
from common.errors import OriginFailed, OriginRefused, TooLarge, too_large
from common.ports import Ports
from common.ports.origin import LocalOrigin, OriginFile
from common.ports.work_limits import ReceivedFile, WorkLimits
from gateway.uploads.accept_upload import UploadPolicy, receive_file
from gateway.uploads.upload_request import StoredFile

# A folder's smaller file is read faster into memory, with one call.
IN_PLACE_BYTES = 1024 * 1024


@dataclass(frozen=True, slots=True)
class Download:
    """An origin's file, and the validator that its copy gets."""

    file: ReceivedFile | StoredFile
    validator: str


class Downloader:
    """Downloads origins' files, up to the policy's `max_file_bytes`."""

    def __init__(self, ports: Ports, limits: WorkLimits, policy: UploadPolicy) -> None:
        self._ports = ports
        self._limits = limits
        self._policy = policy

    @asynccontextmanager
    async def download(
        self, path: SourcePath, validator: str = "", *, in_place: bool = False
    ) -> AsyncIterator[Download | None]:
        """Yields the origin's file, and discards it on exit.

        Args:
            validator: That of the path's copy. If the file hasn't changed, this yields None.
            in_place: A folder's large file is only hashed, and not copied. It may change, so it must not be stored.

        Raises ImageNotFound, TooLarge and OriginFailed.
        """
        origin = self._ports.origins[path.source.name]
        condition = validator.removeprefix(path.fingerprint)
        download = None
        async with self._limits.fetches.slot(Payer(path.source.name, Party.SOURCE)), AsyncExitStack() as cleanup:
            async with origin.open(path.path, condition, path.target) as opened:
                if opened is not None:
                    file = await self._receive(cleanup, path, opened, in_place=in_place)
                    download = Download(file, path.fingerprint + opened.validator)
            if download is None and not validator:
                raise OriginFailed("it responds that the file is unchanged, to a request without a condition")
            yield download

    async def _receive(
        self, cleanup: AsyncExitStack, path: SourcePath, opened: OriginFile, *, in_place: bool
    ) -> ReceivedFile | StoredFile:
        """Reads an opened file. The result is valid until `cleanup` closes."""
        declared_bytes = opened.size_bytes or 0
        if declared_bytes > self._policy.max_file_bytes:
            raise self._too_large(path)
        if in_place and declared_bytes > IN_PLACE_BYTES:
            folder = cast(LocalOrigin, self._ports.origins[path.source.name])
            return await cleanup.enter_async_context(_hash_in_place(folder, path, opened))

        spool = cleanup.enter_context(self._limits.spool(Payer(path.source.owner, Party.FETCHES), opened.size_bytes))
        file = await receive_file(spool, opened.chunks, path.path, self._policy.max_file_bytes)
        if not file.size_bytes:
            raise OriginRefused("empty", "its file is empty")
        return file

    def _too_large(self, path: SourcePath) -> TooLarge:
        if path.source.can_rasterize(path.path):
            advice = "To get a picture of it, the operator can raise MAX_FILE_BYTES."
            return too_large("file", self._policy.max_file_bytes, advice)
        return too_large("image", self._policy.max_file_bytes)


@asynccontextmanager
async def _hash_in_place(folder: LocalOrigin, path: SourcePath, opened: OriginFile) -> AsyncIterator[StoredFile]:
    async with folder.in_place(path.path) as local:
        if local.validator != opened.validator:
            raise OriginFailed("the file changed while it was read")
        sha256 = await folder.sha256_of(local)
        yield StoredFile(
            key="", content=local.path, filename=path.path, size_bytes=opened.size_bytes or 0, sha256=sha256
        )

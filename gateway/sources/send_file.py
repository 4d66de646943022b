"""Opens a file that a source sends unchanged, such as a video or a font.

The source's `files` lists the extensions of such files. They are streamed from the origin for each request, and
nothing about them is stored. Only requests for missing files are charged to the source's budget.

The path is looked up as for a picture, and the image there speaks for the file. An upload stands in front of the
origin's file, which is then sent only if it has the upload's bytes.
"""

import hashlib
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from datetime import datetime
from typing import NamedTuple

from common.domain.accounts.payer import Party, Payer
from common.domain.delivery.byte_range import ByteRange
from common.domain.images.window import earliest
from common.domain.sources.file_types import FILE_TYPES, extension_of
from common.domain.sources.protection_gaps import file_needs_signature, has_pictures
from common.domain.sources.source import SourcePath
from common.errors import (
    HOW_TO_SIGN,
    FileWithheld,
    ImageNotFound,
    ImageProcessorError,
    InvalidLink,
    NotYetPublic,
    OriginFailed,
    OriginRefused,
    RateLimited,
    TooLarge,
    UnsupportedMedia,
)
from common.formats import MEASURED_EXTENSIONS, Format
from common.observability.telemetry import log
from common.ports import Ports
from common.ports.blob_store import CHUNK_BYTES
from common.ports.origin import FilePart, PartRequest
from common.ports.status_cache import CACHED_SECONDS
from common.ports.work_limits import Client, WorkLimits
from common.runtime.coalescer import Coalescer
from gateway.dialects.url_parser import ParsedRequest
from gateway.sources.expiry import check_not_expired
from gateway.sources.look_up_path import Lookup, PathLookups, PathRequest
from gateway.sources.recent_failures import MISSING_SECONDS
from gateway.sources.records import FileHash, FileVersion, Records
from gateway.sources.unsigned_budget import Visitor, check_path_budget, spend_on_path

NO_FILE = "There is no file at this path."
# How long the hash of a file is trusted while its origin describes it in the same way. Without a validator, the
# time is CACHED_SECONDS.
HASH_SECONDS = 3600


class FileDigest(NamedTuple):
    sha256: str
    size_bytes: int


class AdmittedFile(NamedTuple):
    """A request for a file whose path is open to the visitor.

    Attributes:
        until: When the image at the path stops being public.
        needs_signature: The URL has none, and that image hides something that the file would show.
    """

    request: ParsedRequest
    lookup: Lookup
    until: datetime | None
    needs_signature: bool


class SourceFiles:
    """Opens the files that sources send unchanged. All of a gateway's requests share one instance."""

    def __init__(self, ports: Ports, limits: WorkLimits, records: Records, lookups: PathLookups) -> None:
        self._ports = ports
        self._limits = limits
        self._records = records
        self._lookups = lookups
        self._hashings = Coalescer(self._hash)

    async def admit(self, client: Client, request: ParsedRequest) -> AdmittedFile:
        """Checks what can be checked without the origin's file.

        Raises ImageNotFound, LinkExpired, RateLimited and Unavailable.
        """
        path = request.source_path
        check_not_expired(request)
        if not request.source.may_send_unchanged(path.path):
            raise ImageNotFound(NO_FILE)
        visitor = Visitor(request.source, request.is_signed, client.address)
        # Check the budget only for a path that hasn't been seen. So a flood of requests for missing paths, which spends
        # the budget, can't lock visitors out of the files that are in use.
        if not self._records.path(path).was_file_requested:
            await check_path_budget(self._ports, visitor)

        try:
            lookup = await self._lookups.shared.run(PathRequest(path, version="", visitor=visitor))
            views = [request.view(each.holder.standing) for each in lookup.candidates if each.holder]
        except ImageNotFound as error:
            raise _as_missing_file(error) from None
        hides_something = any(view.hidden_by_upload for view in views)
        return AdmittedFile(
            request,
            lookup,
            until=earliest(*(view.until for view in views)),
            needs_signature=hides_something and has_pictures(path.path) and not request.is_signed,
        )

    @asynccontextmanager
    async def open(
        self, client: Client, admitted: AdmittedFile, part: ByteRange | None, piece_bytes: int
    ) -> AsyncIterator[FilePart]:
        """Yields a part of the file, or the whole file if the origin gives no such part.

        The block holds a slot for downloads. `piece_bytes` is the size of the chunks that are read.

        Raises ImageNotFound, InvalidLink, OriginFailed and Unavailable.
        """
        request = admitted.request
        path = request.source_path
        source = request.source
        visitor = Visitor(source, request.is_signed, client.address)
        async with AsyncExitStack() as stack:
            if visitor.address:
                stranger = Payer(f"{source.name} at {visitor.address}", Party.STRANGERS)
                await stack.enter_async_context(self._limits.files_of_client.slot(stranger))
            await stack.enter_async_context(self._limits.files.slot(Payer(source.name, Party.SOURCE)))
            try:
                with client.timings.measure("fetch"):
                    file = await self._open_at_origin(stack, path, part, piece_bytes, is_signed=request.is_signed)
                    await self._check_bytes(admitted, file, visitor)
            except (ImageNotFound, OriginFailed) as error:
                await self._count_missing(path, visitor)
                raise _visitor_error(path, error) from None
            self._note_request(path, missing_until=0)
            if admitted.needs_signature:
                raise InvalidLink(
                    f"The image at this path hides something, so the unchanged file needs a signature. {HOW_TO_SIGN}"
                )
            yield file

    async def measure(self, path: SourcePath) -> FileDigest:
        """Reads a whole file at its origin, for the source's owner. Raises ImageNotFound and OriginFailed."""
        if not path.source.may_send_unchanged(path.path):
            raise ImageNotFound(NO_FILE)
        digest = hashlib.sha256()
        size_bytes = 0
        async with AsyncExitStack() as stack:
            file = await self._open_at_origin(stack, path, None, CHUNK_BYTES, is_signed=True)
            async for chunk in file.chunks:
                digest.update(chunk)
                size_bytes += len(chunk)
        return FileDigest(digest.hexdigest(), size_bytes)

    async def _check_bytes(self, admitted: AdmittedFile, file: FilePart, visitor: Visitor) -> None:
        """Raises ImageNotFound if the file is refused, or differs from an upload at its path.

        It reads the file only if its size doesn't decide that.
        """
        candidates, remembering = admitted.lookup
        uploads = [each.holder for each in candidates if each.holder and not each.holder.is_copy]
        if any(file.file_bytes not in (None, upload.size_bytes) for upload in uploads):
            raise ImageNotFound(NO_FILE)

        # All candidates are spellings of one plain path, and share its records.
        refused = await self._lookups.refused_hashes(candidates[0].path, file.file_bytes, visitor.payer)
        if remembering:
            refused |= await self._lookups.refused_hashes(remembering, file.file_bytes, visitor.payer)
        if not (uploads or refused):
            return
        sha256 = await self._hash_of(admitted.request.source_path, file)
        if sha256 in refused or any(upload.sha256 != sha256 for upload in uploads):
            raise ImageNotFound(NO_FILE)

    async def _hash_of(self, path: SourcePath, file: FilePart) -> str:
        """Returns the file's hash from the path's record, or else from the origin."""
        version = FileVersion(file.etag, file.last_modified, file.file_bytes)
        known = self._records.path(path).file_hash
        if known and known.version == version and time.monotonic() < known.until:
            return known.sha256
        return await self._hashings.run((path, version))

    async def _hash(self, file: tuple[SourcePath, FileVersion]) -> str:
        path, version = file
        sha256, _ = await self.measure(path)
        seconds = HASH_SECONDS if version.etag or version.last_modified else CACHED_SECONDS
        with self._records.changing_path(path) as record:
            record.file_hash = FileHash(version, sha256, time.monotonic() + seconds)
        return sha256

    async def _count_missing(self, path: SourcePath, visitor: Visitor) -> None:
        """Charges a missing path to the budget, but only once a minute, because a busy page may have a broken link."""
        if time.monotonic() >= self._records.path(path).file_missing_until:
            self._note_request(path, missing_until=time.monotonic() + MISSING_SECONDS)
            with suppress(RateLimited):
                await spend_on_path(self._ports, visitor)

    def _note_request(self, path: SourcePath, *, missing_until: float) -> None:
        """This only decides which requests the budget counts. The origin is asked every time."""
        with self._records.changing_path(path) as record:
            record.was_file_requested = True
            record.file_missing_until = missing_until

    async def _open_at_origin(
        self, stack: AsyncExitStack, path: SourcePath, part: ByteRange | None, piece_bytes: int, *, is_signed: bool
    ) -> FilePart:
        """Opens the file, which stays open until the `stack` closes."""
        source = path.source

        def may_lead_to(target: str) -> bool:
            """Whether a symbolic link or a redirect may lead to this path."""
            return source.may_send_unchanged(target) and (is_signed or not file_needs_signature(source, target))

        origin = self._ports.origins[source.name]
        part_request = PartRequest(path.path, path.target, part, piece_bytes, may_lead_to)
        # The origin may read `+` as a space although the file's name has a plus sign. So try `+` first, and then `%2B`.
        if path.has_ambiguous_plus:
            with suppress(ImageNotFound):
                return await stack.enter_async_context(origin.open_part(part_request))
            with_encoded_plus = path._replace(special_spelling="")
            part_request = part_request._replace(target=with_encoded_plus.target)
        return await stack.enter_async_context(origin.open_part(part_request))


def _as_missing_file(error: ImageNotFound) -> ImageNotFound:
    """Returns a new error for a file, because a picture's request may share the lookup that has raised this one."""
    return NotYetPublic(NO_FILE, error.public_from) if isinstance(error, NotYetPublic) else ImageNotFound(NO_FILE)


def _visitor_error(path: SourcePath, error: ImageNotFound | OriginFailed) -> ImageProcessorError:
    """Returns the error that a visitor gets, and logs a failure of the origin.

    A refusal counts as a missing file, because S3 reports a missing file with 403, and some web servers with a page.
    """
    if isinstance(error, ImageNotFound):
        return ImageNotFound(NO_FILE)
    log.warning("origin failed", source=path.source.name, reason=error.reason)
    return FileWithheld(NO_FILE) if isinstance(error, OriginRefused) else OriginFailed(error.reason)


def with_advice_on_files(path: SourcePath, error: UnsupportedMedia | TooLarge) -> ImageProcessorError:
    """Returns a more helpful error for a file that isn't a picture, or else `error` unchanged.

    If a setting or another URL would let the source serve the file, the new error says which.
    """
    source = path.source
    extension = extension_of(path.path)
    if extension not in FILE_TYPES or source.origin is None or source.can_rasterize(path.path):
        return error
    kind = MEASURED_EXTENSIONS.get(extension)
    if kind is Format.PDF and isinstance(error, UnsupportedMedia) and error.needs_opt_in != kind.traits.opt_in:
        return error  # the file is no PDF, whatever its name says

    sentences = [f"This is a .{extension} file, not a picture."]
    if extension in source.files:
        sentences.append(f"To get the file, ask for it below /s/{source.name}/, or with imgproxy's raw:1.")
    else:
        sentences.append(f"To send it unchanged, the operator can add {extension} to the source's `files`.")
    if extension == "pdf":
        sentences.append("To show its pages as pictures, the operator can set `pdf: true`.")
    if kind and kind.is_video:
        sentences.append("To show its frames as pictures, the operator can set `video: true`.")
    return type(error)(" ".join(sentences))

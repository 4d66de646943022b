"""Opens a file that a source sends unchanged, such as a video or a font.

The source's `files` lists the extensions of such files. They are streamed from the origin for each request, and
nothing about them is stored. Only requests for missing files are charged to the source's budget.
"""

import hashlib
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from typing import NamedTuple

from common.dialects.url_parser import ParsedRequest
from common.domain.accounts.payer import Party, Payer
from common.domain.delivery.byte_range import ByteRange
from common.domain.sources.file_types import FILE_TYPES, extension_of
from common.domain.sources.protection_gaps import file_needs_signature, has_pictures
from common.domain.sources.source import SourcePath
from common.domain.visibility.viewers import Standing, View
from common.errors import (
    HOW_TO_SIGN,
    FileWithheld,
    ImageNotFound,
    ImageProcessorError,
    InvalidLink,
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
from common.ports.path_store import PathState
from common.ports.status_cache import CACHED_SECONDS
from common.ports.work_limits import Client, WorkLimits
from common.runtime.cache import Cache
from common.runtime.coalescer import Coalescer
from gateway.paid_ports import paid_ports
from gateway.sources.expiry import check_not_expired
from gateway.sources.recent_failures import MISSING_SECONDS
from gateway.sources.unsigned_budget import Visitor, check_path_budget, spend_on_path

NO_FILE = "There is no file at this path."
MAX_REMEMBERED_PATHS = 10_000
MAX_CACHED_STATES = 1024
# How long the hash of a file is trusted while its origin describes it in the same way.
HASH_SECONDS = 3600


class FileDigest(NamedTuple):
    sha256: str
    size_bytes: int


class _Version(NamedTuple):
    """A file as its origin has it now."""

    path: SourcePath
    etag: str
    last_modified: str
    size_bytes: int


class SourceFiles:
    """Opens the files that sources send unchanged. All of a gateway's requests share one instance."""

    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._ports = ports
        self._limits = limits
        self._paid_by = partial(paid_ports, ports, limits)
        # Whether the origin had the file, by a hash of its path. This only decides which requests the budget counts.
        # The origin is asked every time.
        self._was_found: Cache[int, bool] = Cache(MAX_REMEMBERED_PATHS, MISSING_SECONDS)
        self._states: Cache[SourcePath, PathState] = Cache(MAX_CACHED_STATES, CACHED_SECONDS)
        self._refused: Cache[_Version, set[str]] = Cache(MAX_CACHED_STATES, CACHED_SECONDS)
        self._hashes: Cache[_Version, str] = Cache(MAX_CACHED_STATES, HASH_SECONDS)
        self._hashings = Coalescer(self._hash)

    async def admit(self, client: Client, request: ParsedRequest) -> View:
        """Checks that the request may have the file at its path. Call this before `open`.

        An image at that path speaks for the origin's file too. Raises ImageNotFound, InvalidLink, LinkExpired,
        RateLimited and Unavailable.
        """
        path = request.source_path
        check_not_expired(request)
        if not request.source.may_send_unchanged(path.path):
            raise ImageNotFound(NO_FILE)
        visitor = Visitor(request.source, request.is_signed, client.address)
        # Check the budget only for a path that hasn't been seen. So a flood of requests for missing paths, which spends
        # the budget, can't lock visitors out of the files that are in use.
        if self._was_found.get_stale(hash(path)) is None:
            await check_path_budget(self._ports, visitor)

        state = await self._state_of(path.plain, visitor)
        if state.is_blocked:
            raise ImageNotFound(NO_FILE)
        try:
            view = request.view(state.holder.standing if state.holder else Standing())
        except ImageNotFound as error:
            error.detail = NO_FILE
            raise
        if view.hidden_by_upload and has_pictures(path.path) and not request.is_signed:
            raise InvalidLink(
                f"The upload at this path hides something, so the unchanged file needs a signature. {HOW_TO_SIGN}"
            )
        return view

    @asynccontextmanager
    async def open(
        self, client: Client, request: ParsedRequest, part: ByteRange | None, piece_bytes: int
    ) -> AsyncIterator[FilePart]:
        """Yields a part of the file, or the whole file if the origin gives no such part.

        The block holds a slot for downloads. `piece_bytes` is the size of the chunks that are read.

        Raises ImageNotFound, OriginFailed and Unavailable.
        """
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
                    await self._check_not_refused(path, file, visitor)
            except (ImageNotFound, OriginFailed) as error:
                await self._count_missing(path, visitor)
                raise _visitor_error(path, error) from None
            self._was_found.put(hash(path), True)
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

    async def _state_of(self, path: SourcePath, visitor: Visitor) -> PathState:
        state = self._states.get(path)
        if state is None:
            key = path.source.key_prefix + path.path
            state = await self._paid_by(visitor.payer).paths.look_up(path.source.owner, key)
            self._states.put(path, state)
        return state

    async def _check_not_refused(self, path: SourcePath, file: FilePart, visitor: Visitor) -> None:
        """Raises ImageNotFound for a hidden or trashed file. It reads only files that have the size of such a one."""
        if file.file_bytes is None:
            return
        version = _Version(path, file.etag, file.last_modified, file.file_bytes)
        refused = self._refused.get(version)
        if refused is None:
            key = path.source.key_prefix + path.path
            refused = await self._paid_by(visitor.payer).paths.refused_hashes(path.source.owner, key, file.file_bytes)
            self._refused.put(version, refused)
        if refused and (self._hashes.get(version) or await self._hashings.run(version)) in refused:
            raise ImageNotFound(NO_FILE)

    async def _hash(self, version: _Version) -> str:
        sha256, _ = await self.measure(version.path)
        self._hashes.put(version, sha256)
        return sha256

    async def _count_missing(self, path: SourcePath, visitor: Visitor) -> None:
        """Charges a missing path to the budget, but only once a minute, because a busy page may have a broken link."""
        was_missing = self._was_found.get(hash(path)) is False
        if not was_missing:
            self._was_found.put(hash(path), False)
            with suppress(RateLimited):
                await spend_on_path(self._ports, visitor)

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

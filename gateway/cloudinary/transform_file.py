"""Has workers read an upload's file, apply its `transformation`, and make its `eager` variants.

A *transformation* is a text such as `c_fill,w_200,h_200`. An upload's own transformation changes the file that is
stored. An *eager* transformation leaves the file as it is, and makes a variant before its URL is first requested.
To read either kind, this module builds a URL with the transformation and passes it to the parser of Cloudinary's URLs.
So a transformation means the same in an upload as in a URL.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace

from common.domain.accounts.payer import Payer
from common.domain.images.image import Upload
from common.domain.images.rendition import Failure, FailureCode
from common.domain.jobs.job import Lane
from common.domain.processings.processing import Processing
from common.domain.processings.reduced_decoding import possible_reduction
from common.domain.processings.render_options import RenderOptions
from common.domain.processings.shape import Shape
from common.domain.processings.size_limits import check_full_size, check_size, is_large_jpeg
from common.domain.sources.cloudinary import PREFIX
from common.domain.visibility.viewers import Switch
from common.errors import ImageProcessorError, InvalidParameter, InvalidProcessing, Unavailable, UnsupportedMedia
from common.formats import Format, Limits, Size
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.ports.render_calls import RenderedPicture
from common.ports.renderer import FACE_MODELS
from common.ports.work_limits import Client, ReceivedFile, WorkLimits
from gateway.cloudinary.manage_pictures import CloudPictures
from gateway.dialects import Original
from gateway.dialects.cloudinary import delivery_path
from gateway.dialects.url_parser import ParsedRequest, UrlParser
from gateway.images.add_rendition import check_models, expected_bytes_of
from gateway.images.call_worker import WorkerCall, read_on_worker, render_on_worker
from gateway.sources.choose_processing import possible_processing
from gateway.sources.opt_in_formats import check_format_enabled
from gateway.sources.show_picture import ShownPicture, SourcePictures
from gateway.uploads.accept_upload import UploadPolicy, receive_file
from gateway.uploads.measure_file import measure_file

# How long an upload waits for a worker to read its file, and how much CPU time that may take.
CHECK_SECONDS = 5.0
CHECK_CPU_SECONDS = 2.0
# The SDKs give up after a minute.
TRANSFORM_SECONDS = 60.0
OUTPUT_EXTENSIONS = tuple(extension for kind in Format if kind.is_written for extension in kind.traits.extensions)
# The public id in the URL that stands for an image which isn't stored yet.
_PLACEHOLDER_ID = "picture"


@dataclass(frozen=True, slots=True, kw_only=True)
class EagerVariant:
    """A variant that an upload has asked for in `eager`.

    Attributes:
        path: The path of its URL, from the cloud's name on.
        size_bytes: None if the variant isn't made yet.
    """

    transformation: str
    path: str
    kind: Format
    size: Size
    size_bytes: int | None = None


class Transformer:
    """Transforms the uploads to one cloud."""

    def __init__(
        self,
        ports: Ports,
        limits: WorkLimits,
        policy: UploadPolicy,
        parser: UrlParser,
        source_pictures: SourcePictures,
        pictures: CloudPictures,
    ) -> None:
        self._ports = ports
        self._limits = limits
        self._policy = policy
        self._parser = parser
        self._source_pictures = source_pictures
        self._pictures = pictures

    async def check_readable(self, file: ReceivedFile, image: Upload, payer: Payer) -> None:
        """Has a worker read the file, and raises UnsupportedMedia if it is damaged.

        The damage must be reported in the upload's response, because Cloudinary's clients take a 200 as final. A
        timeout or an outage says nothing about the file, so the upload is then accepted unchecked.
        """
        options = RenderOptions(is_quick=True, cpu_seconds=CHECK_CPU_SECONDS)
        call = WorkerCall(payer, Lane(str(payer)), CHECK_SECONDS, options)
        with suppress(Unavailable):
            failure = await read_on_worker(self._ports, self._limits, call, image, file.content)
            if failure and failure.code is FailureCode.CORRUPT_IMAGE:
                raise UnsupportedMedia(failure.detail)

    @asynccontextmanager
    async def transformed(
        self, file: ReceivedFile, image: Upload, transformation: str, extension: str
    ) -> AsyncIterator[ReceivedFile]:
        """Has a worker transform the file of an image that isn't stored yet. Yields the result until the block ends.

        Raises InvalidParameter, InvalidProcessing, UnsupportedMedia, TooLarge and Unavailable.
        """
        rules = self._policy.renditions
        processing = await self._processing_for(file, image, transformation, extension)
        check_models(processing, rules)
        _check_keeps_detail(processing, image, rules.limits)

        call = WorkerCall(Payer(image.owner), Lane(image.owner), TRANSFORM_SECONDS)
        render = await render_on_worker(self._ports, self._limits, call, image, processing, rules, content=file.content)
        reply = render.reply
        if isinstance(reply, Failure):
            raise _error_for_failure(reply)

        try:
            # A worker without the face models renders a substitute crop. That won't do here: the result replaces the
            # uploaded file, so the right crop could never be made later.
            used_substitute = render.steps != processing
            if used_substitute:
                raise Unavailable(FACE_MODELS, "a worker lacks the face models")
            with self._limits.spool(Payer(image.owner), reply.rendered.size_bytes) as spool:
                chunks = self._result_chunks(reply, render.key)
                yield await receive_file(spool, chunks, file.filename, self._policy.max_file_bytes)
        finally:
            # A large result came through the object store. If deleting it fails, the periodic sweep removes it.
            if reply.content is None:
                with suppress(Unavailable):
                    await self._ports.blobs.delete(Bucket.PROCESSED, render.key)

    def check_own_url(self, image: Upload, public_id: str) -> None:
        """Checks that the picture's URL without a transformation keeps within the limits. Raises InvalidProcessing."""
        rules = self._policy.renditions
        request = self._parse_path(self._pictures.url_path(image, public_id), public_id)
        if not request.options.is_file:
            expected_bytes_of(
                image, possible_processing(request, Original.of_file(image), Shape.of(image), rules), rules
            )

    def plan_variant(self, image: Upload, public_id: str, eager: str) -> EagerVariant:
        """Describes the variant of an eager transformation, without making it.

        Raises the errors that a request for its URL would get.
        """
        transformation, extension = _split_eager(eager)
        if extension and extension not in OUTPUT_EXTENSIONS:
            raise InvalidParameter("eager", f"its format must be one of {', '.join(OUTPUT_EXTENSIONS)}")

        original = Original.of_file(image)
        path = self._pictures.url_path(image, public_id, transformation, extension)
        request = self._parse_path(path, public_id)
        processing = possible_processing(request, original, Shape.of(image), self._policy.renditions)
        size = check_size(processing, original.kind, original.size, original.frames, self._policy.renditions.limits)
        return EagerVariant(transformation=eager, path=path, kind=processing.output_format(original.kind), size=size)

    async def render_variant(self, client: Client, variant: EagerVariant) -> EagerVariant:
        """Renders and stores a planned variant, and returns it with its size in bytes.

        A failure isn't raised, and the variant is returned unchanged. The upload is already stored, and the first
        request for the variant's URL renders it again.
        """

        async def describe(_: ParsedRequest, picture: ShownPicture) -> EagerVariant:
            return replace(variant, kind=Format(picture.content.content_type), size_bytes=picture.content.size_bytes)

        try:
            request = self._parser.parse(PREFIX + variant.path, "")
            return await self._source_pictures.show(client, request, describe)
        except ImageProcessorError:
            return variant

    async def _processing_for(
        self, file: ReceivedFile, image: Upload, transformation: str, extension: str
    ) -> Processing:
        """Translates an upload's transformation and format into a processing."""
        if extension and extension not in OUTPUT_EXTENSIONS:
            raise InvalidParameter("format", f"must be one of {', '.join(OUTPUT_EXTENSIONS)}")

        version = 1  # Any version will do, because this URL is only parsed.
        path = delivery_path(self._pictures.cloud, _PLACEHOLDER_ID, version, extension, transformation, is_signed=True)
        request = self._parse_path(path, _PLACEHOLDER_ID)
        # Turn off the blurring and redaction in the source's `defaults`. They apply whenever the picture is served, and
        # applying them here would change the stored original for good.
        request = replace(request, lifts=frozenset(Switch) - {Switch.PRESET})

        original = await self._original_at_page(file, image, request.options.page)
        overlays = [await self._find_overlay(overlay.path) for overlay in request.mark_paths]
        return request.processing(original, tuple(overlays))

    async def _original_at_page(self, file: ReceivedFile, image: Upload, page: int) -> Original:
        """Returns the file's format and size, for the page that the transformation selects.

        `image` knows only the size of a PDF's first page, so a worker measures any other page.
        """
        original = Original.of_file(image)
        is_later_page = image.pages and 1 < page <= image.pages
        if not is_later_page:
            return original
        measured = await measure_file(
            self._ports, self._limits, file.content, Payer(image.owner), Lane(image.owner), page
        )
        return replace(original, size=(measured.width, measured.height))

    def _parse_path(self, path: str, public_id: str) -> ParsedRequest:
        request = self._parser.parse(PREFIX + path, "")
        # The parser may take a malformed transformation for a folder, which shows as a different public id.
        if request.path != public_id:
            raise InvalidParameter("transformation", "must be parameters, as in c_fill,w_200,h_200/r_max")
        return request

    async def _find_overlay(self, public_id: str) -> Upload:
        overlay = await self._pictures.find(public_id)
        if overlay is None:
            raise InvalidParameter("transformation", f"there is no picture {public_id} for its overlay")
        check_format_enabled(self._pictures.source, overlay)
        return overlay

    async def _result_chunks(self, reply: RenderedPicture, key: str) -> AsyncIterator[bytes]:
        """Yields a worker's result, which is in its reply if it is small, and otherwise in the object store."""
        if reply.content is not None:
            yield reply.content
            return
        async with self._ports.blobs.open(Bucket.PROCESSED, key, range(reply.rendered.size_bytes)) as blob:
            async for chunk in blob.chunks:
                yield chunk


def _check_keeps_detail(processing: Processing, image: Upload, limits: Limits) -> None:
    """Checks that a transformation loses no more than it says, because its result is stored in place of the file."""
    kind = Format(image.content_type)
    size = image.width, image.height
    check_full_size(processing, kind, size, limits)
    if is_large_jpeg(kind, size, limits) and possible_reduction(processing, size) == 1:
        raise InvalidProcessing(
            "The original is so large that it is read at a reduced size, so this transformation would lose detail. "
            "End it with a resize to at most half the size, or upload without it."
        )


def _split_eager(eager: str) -> tuple[str, str]:
    """Splits `w_200/webp` into its transformation and its extension. Either may be empty."""
    transformation, _, last_segment = eager.rpartition("/")
    if "_" in last_segment:  # Every parameter has an underscore, and no extension has.
        return eager, ""
    return transformation, last_segment


def _error_for_failure(failure: Failure) -> ImageProcessorError:
    if failure.code is FailureCode.CORRUPT_IMAGE:
        return UnsupportedMedia(failure.detail)
    return InvalidProcessing(failure.detail)

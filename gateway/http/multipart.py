"""Reads an upload's form as a stream: the picture into a temporary file, and the few text fields into memory.

Memory use doesn't depend on the body's size. A bad body is refused as soon as possible. This module doesn't look into the picture.
"""

import asyncio
import hashlib
import tempfile
from collections import defaultdict
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import IO

from multipart import (  # type: ignore[import-untyped] # it ships no types
    MultipartError,
    MultipartSegment,
    PushMultipartParser,
    parse_options_header,
)

from common.errors import BadMultipart, BadRequest, InvalidParameter, TooLarge, Unavailable, UnsupportedMedia, readable_size
from gateway.inputs.parameters import readable

IMAGE_FIELDS = ("image", "file", "document")
TEXT_FIELDS = ("processing", "priority", "rendition")
# Fields that may be repeated, and how often.
REPEATED = {"rendition": 20}
MAX_TEXT_BYTES = 8 * 1024
MAX_PARTS = 30
# RFC 2046, section 5.1.1.
LONGEST_BOUNDARY = 70
# For everything in the form that isn't the picture: boundaries, the parts' headers, text fields.
FORM_ALLOWANCE_BYTES = 64 * 1024
# How long a client may send nothing, or fall behind LEAST_BYTES_PER_SECOND. Phones lose their connection for a moment.
PATIENCE_SECONDS = 30.0
# A phone with a poor connection sends 10 MB in 20 minutes.
LEAST_BYTES_PER_SECOND = 8 * 1024
BATCH_BYTES = 256 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class Form:
    """`filename` is as the client sent it. `texts`: the values of each text field, in their order."""

    path: Path
    filename: str | None
    size_bytes: int
    sha256: str
    texts: dict[str, list[str]]


@asynccontextmanager
async def receive_form(
    body: AsyncIterable[bytes],
    content_type: str,
    content_length: int | None,
    max_image_bytes: int,
    in_thread: Callable[[Callable[[], None]], Awaitable[None]] = asyncio.to_thread,
) -> AsyncIterator[Form]:
    """Reads the form. The picture is in a temporary file, which is removed on exit.

    `content_type` and `content_length`: the request's headers. `in_thread` runs a function that blocks.
    Raises UnsupportedMedia, TooLarge, BadMultipart, BadRequest and InvalidParameter, and Unavailable if the disk is full."""
    boundary = _boundary(content_type)
    limit = max_image_bytes + FORM_ALLOWANCE_BYTES
    if content_length is not None and content_length > limit:
        raise _too_large(max_image_bytes)
    with _translated_errors():
        file = tempfile.NamedTemporaryFile(prefix="upload-")  # noqa: SIM115 - closed below, outside this `with`
    try:
        reader = _FormReader(boundary, file, max_image_bytes)
        received, batch = 0, bytearray()
        async for chunk in patiently(body):
            received += len(chunk)
            if received > limit:
                raise _too_large(max_image_bytes)
            batch += chunk
            if len(batch) >= BATCH_BYTES:
                await in_thread(partial(reader.feed, batch))
                batch = bytearray()
        await in_thread(partial(reader.finish, batch))
        yield reader.form()
    finally:
        # Closing fails if the disk was full, but it removes the file all the same.
        with suppress(OSError):
            file.close()


async def patiently(body: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
    """Raises BadRequest if the client is too slow. Only the time that it keeps us waiting counts, not the time that our disk
    takes."""
    clock = asyncio.get_running_loop().time
    chunks, received, waited = aiter(body), 0, 0.0
    while True:
        began = clock()
        try:
            async with asyncio.timeout(PATIENCE_SECONDS + min(0.0, received / LEAST_BYTES_PER_SECOND - waited)):
                chunk = await anext(chunks)
        except StopAsyncIteration:
            return
        except TimeoutError:
            raise BadRequest(
                f"The body stopped, or came at less than {LEAST_BYTES_PER_SECOND >> 10} KiB a second. "
                "Send it again over a better connection, or send a smaller picture."
            ) from None
        waited += clock() - began
        received += len(chunk)
        yield chunk


def _boundary(content_type: str) -> str:
    media_type, options = parse_options_header(content_type)
    boundary: str = options.get("boundary", "")
    if media_type != "multipart/form-data" or not boundary:
        raise UnsupportedMedia("Send the image as multipart/form-data, in the field image, with the boundary in Content-Type.")
    if len(boundary) > LONGEST_BOUNDARY:
        raise BadMultipart(f"The boundary may have {LONGEST_BOUNDARY} characters.")
    return boundary


def _too_large(max_image_bytes: int) -> TooLarge:
    return TooLarge(f"The image may have {readable_size(max_image_bytes)}, and this one is larger. Send a smaller one.")


class _FormReader:
    """Parses the form, hashes the picture and writes it to the file. `feed` and `finish` block."""

    def __init__(self, boundary: str, file: IO[bytes], max_image_bytes: int) -> None:
        self._parser = PushMultipartParser(boundary, max_segment_count=MAX_PARTS)
        self._file = file
        self._hash = hashlib.sha256()
        self._size_bytes = 0
        self._max_image_bytes = max_image_bytes
        self._image: MultipartSegment | None = None
        self._texts: defaultdict[str, list[bytearray]] = defaultdict(list)
        self._unknown: str | None = None
        # The text field that is being read; None while it is the picture.
        self._text: tuple[str, bytearray] | None = None

    def feed(self, body: bytearray) -> None:
        with _translated_errors():
            for event in self._parser.parse(body):
                if isinstance(event, MultipartSegment):
                    self._begin(event)
                elif event is not None:
                    self._take(event)

    def finish(self, rest: bytearray) -> None:
        self.feed(rest)
        with _translated_errors():
            self._parser.close()
            self._file.flush()

    def form(self) -> Form:
        if self._image is None:
            raise BadMultipart("There is no image in the form: send one in the field image (or file, or document).")
        if self._unknown is not None:
            known = ", ".join((*IMAGE_FIELDS, *TEXT_FIELDS))
            raise InvalidParameter(readable(self._unknown), f"there is no such field; there are {known}")
        return Form(
            path=Path(self._file.name),
            filename=self._image.filename,
            size_bytes=self._size_bytes,
            sha256=self._hash.hexdigest(),
            texts={name: [_decoded(name, content) for content in contents] for name, contents in self._texts.items()},
        )

    def _begin(self, segment: MultipartSegment) -> None:
        name = segment.name or ""
        if name in IMAGE_FIELDS:
            if self._image is not None:
                raise BadMultipart("There are several images in the form: send one image in one upload.")
            self._image, self._text = segment, None
        elif name not in TEXT_FIELDS:
            # Refused at the end. If there is no image either, that is the better message.
            self._unknown, self._text = name, None
        elif len(self._texts[name]) == (most := REPEATED.get(name, 1)):
            raise InvalidParameter(
                name, "may be given once" if most == 1 else f"may be given {most} times; add more after the upload"
            )
        else:
            self._texts[name].append(bytearray())
            self._text = name, self._texts[name][-1]

    def _take(self, content: bytes) -> None:
        if self._unknown is not None:
            return
        if self._text is None:
            self._size_bytes += len(content)
            if self._size_bytes > self._max_image_bytes:
                raise _too_large(self._max_image_bytes)
            self._hash.update(content)
            self._file.write(content)
            return
        name, text = self._text
        text += content
        if len(text) > MAX_TEXT_BYTES:
            raise InvalidParameter(name, f"may have {MAX_TEXT_BYTES} bytes")


@contextmanager
def _translated_errors() -> Iterator[None]:
    """Translates the parser's errors, including those about its limits, and those of the disk."""
    try:
        yield
    except MultipartError as error:
        raise BadMultipart(f"The body is not a well-formed multipart form: {error.args[0]}.") from None
    except OSError as error:
        raise Unavailable("disk of the gateway", f"{type(error).__name__}: {error}") from error


def _decoded(name: str, content: bytearray) -> str:
    try:
        return content.decode()
    except UnicodeDecodeError:
        raise InvalidParameter(name, "must be text in UTF-8") from None

"""Reads a request to Cloudinary's API: its query, and a body that is a multipart form, a URL-encoded form or JSON.

An upload's field `file` holds the file itself, a data URI, or an address to download. The upload is read in steps:

1. `read_leading_fields` reads the fields before the file, which may prove who the sender is.
2. `receive` writes the file to a *spool*, which holds it in memory or on disk, and reads the remaining fields.
3. `file` returns the file or the address.

Only a multipart form has leading fields. Any other body is spooled whole, and then searched for its data URI.
"""

import re
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, aclosing, asynccontextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from fastapi import Request
from multipart import MultipartSegment  # type: ignore[import-untyped] # it ships no types

from common.domain.accounts.payer import ANY_TICKET_HOLDER, Payer
from common.errors import BadMultipart, BadRequest, InvalidParameter, TooLarge, readable_size
from common.ports.work_limits import ReceivedFile, Spool
from gateway.cloudinary.fields import Fields
from gateway.cloudinary.routes import data_uri
from gateway.cloudinary.routes.encoded_fields import add_json, add_query, check_fields_size, decode_text
from gateway.cloudinary.routes.multipart_form import MultipartForm
from gateway.http.filenames import sent_filename
from gateway.http.json_bodies import is_json
from gateway.http.multipart import FORM_ALLOWANCE_BYTES, boundary_of, with_min_rate
from gateway.http.multipart_text import is_quoted_printable, unquoted
from gateway.requests.uploads import check_client_stayed, upload_deadline
from gateway.state import Gateway
from gateway.uploads.accept_upload import receive_file

MAX_ADDRESS_LENGTH = 4096
_ADDRESS = re.compile(rb"(?:https?|ftp|s3|gs)://", re.IGNORECASE)
# As in `bytes 0-999/1000`.
_CONTENT_RANGE = re.compile(r"bytes (?P<first>[0-9]{1,18})-(?P<last>[0-9]{1,18})/(?P<size>[0-9]{1,18})")


class _DataUri(NamedTuple):
    """A data URI, which lies at the offsets `span` of a spool's content."""

    content: bytes | Path
    span: range


class CloudRequestBody:
    """Reads one request's fields and file, as `UploadBody` describes.

    Its methods may raise BadRequest, BadMultipart and TooLarge.
    """

    def __init__(self, request: Request, gateway: Gateway, chunks: AsyncIterator[bytes]) -> None:
        self._request = request
        self._gateway = gateway
        self._chunks = chunks
        self._form = _multipart_form(request, chunks)

        self._max_file_bytes = gateway.uploads.max_file_bytes
        # Base64 adds a third to a file, and escapes add some more.
        self._max_encoded_bytes = self._max_file_bytes * 3 // 2 + FORM_ALLOWANCE_BYTES

        # `read_leading_fields` sets this if it stops at the headers of the part `file`.
        self._file_part: MultipartSegment | None = None
        # `receive` sets these. If the spooled part turns out to be a data URI, `_data_uri` counts and `_file` doesn't.
        self._file: ReceivedFile | None = None
        self._data_uri: _DataUri | None = None
        self._spools = ExitStack()
        self._payer = ANY_TICKET_HOLDER  # for the spools and threads, until `receive` names one

        self.fields = Fields()
        add_query(self.fields, request.scope["query_string"])

    def refuse_chunked_upload(self) -> None:
        """Refuses the request if an SDK has split its file over several requests. A single chunk is accepted."""
        header = self._request.headers.get("Content-Range")
        if header is None:
            return

        chunk = _CONTENT_RANGE.fullmatch(header.strip())
        if chunk:
            file_bytes = int(chunk["size"])
            if file_bytes > self._max_file_bytes:
                raise self._too_large_error()
            is_whole_file = int(chunk["first"]) == 0 and int(chunk["last"]) == file_bytes - 1
            if is_whole_file:
                return

        raise BadRequest(
            "A file in several chunks isn't supported. "
            f"In Go and PHP, add chunk_size={self._max_file_bytes} to the query of "
            "CLOUDINARY_URL. In other SDKs, pass that chunk_size to upload_large."
        )

    async def read_all_fields(self) -> None:
        """Reads a request that has no file."""
        if self._form:
            file_part = await self._form.read_fields(self.fields)
            if file_part:
                raise BadRequest("This request takes no file.")
            return

        body = bytearray()
        async for chunk in self._chunks:
            body += chunk
            check_fields_size(len(body))
        self._add_fields(bytes(body))

    async def read_leading_fields(self) -> None:
        """Reads the fields that come before the file in a multipart form."""
        if self._form:
            self._file_part = await self._form.read_fields(self.fields)

    @asynccontextmanager
    async def receive(self, payer: Payer) -> AsyncIterator[None]:
        """Spools the rest of the body, within the limits of `payer`. The spools are discarded on exit."""
        self._payer = payer
        header = self._request.headers.get("Content-Length", "")
        declared_bytes = int(header) if header.isdecimal() else None
        if declared_bytes is not None and declared_bytes > self._max_encoded_bytes:
            raise self._too_large_error()

        with self._spools:
            spool = self._open_spool(declared_bytes)
            async with upload_deadline(self._gateway):
                if self._form is None:
                    await self._receive_whole_body(spool)
                elif self._file_part is not None:
                    await self._receive_rest_of_form(self._form, self._file_part, spool)
            await check_client_stayed(self._request, self._gateway)
            yield

    async def file(self) -> ReceivedFile | str:
        """Returns the file, or the address that was sent in its place."""
        if self._data_uri:
            return await self._decode_data_uri(self._data_uri)

        if address := self.fields.text("file"):
            if len(address) > MAX_ADDRESS_LENGTH or not _ADDRESS.match(address.encode()):
                raise InvalidParameter("file", "must be a file, a data URI, or an address that begins with https://")
            return address

        if self._file is None:
            raise BadRequest("Missing required parameter - file")
        if self._file.size_bytes > self._max_file_bytes:
            raise self._too_large_error()
        if self._file.size_bytes == 0:
            raise BadRequest("Empty file")
        return self._file

    async def close(self) -> None:
        if self._form:
            await self._form.close()

    async def _receive_rest_of_form(self, form: MultipartForm, part: MultipartSegment, spool: Spool) -> None:
        """Spools the part `file`, and reads the fields that follow it."""
        # The name may become the public id, so its percent escapes stay. Decoded, 1%2Fa.png and 2%2Fa.png would both
        # lose their folder and become a.png, and the second upload would overwrite the first.
        filename = sent_filename(part.header("Content-Disposition", ""), part.filename, decodes_percent=False)
        # A part without a file name may hold a data URI or an address.
        may_be_text = not filename

        chunks = form.file_chunks(self._max_encoded_bytes)
        if may_be_text and is_quoted_printable(part):
            chunks = unquoted(chunks)
        max_bytes = self._max_encoded_bytes if may_be_text else self._max_file_bytes
        self._file = await self._write_spool(spool, chunks, filename, max_bytes)

        second_file_part = await form.read_fields(self.fields)
        if second_file_part:
            raise BadMultipart("There are several files in the form: send one file in one upload.")
        if may_be_text:
            await self._detect_data_uri_or_address(self._file)

    async def _detect_data_uri_or_address(self, part: ReceivedFile) -> None:
        """Looks at the start of a spooled part, and records a data URI or an address for `file()` to use."""
        beginning = await self._gateway.limits.in_thread(self._payer, partial(_read_beginning, part.content))
        if beginning.lower().startswith(b"data:"):
            self._data_uri = _DataUri(part.content, range(part.size_bytes))
        elif _ADDRESS.match(beginning):
            self.fields.add("file", decode_text(beginning))

    async def _receive_whole_body(self, spool: Spool) -> None:
        """Spools a URL-encoded form or JSON, and reads the fields around its data URI."""
        body = await self._write_spool(spool, self._chunks, None, self._max_encoded_bytes)
        cut_out_uri = partial(_cut_out_data_uri, body.content, as_json=is_json(self._request))
        other_fields, span = await self._gateway.limits.in_thread(self._payer, cut_out_uri)

        if span:
            self._data_uri = _DataUri(body.content, span)
        self._add_fields(other_fields)

    def _add_fields(self, body: bytes) -> None:
        if body.strip() and is_json(self._request):
            add_json(self.fields, body)
        else:
            add_query(self.fields, body)

    async def _decode_data_uri(self, uri: _DataUri) -> ReceivedFile:
        spool = self._open_spool(len(uri.span) * 3 // 4)  # Four characters of base64 hold three bytes.
        chunks = self._iterate_in_thread(data_uri.decode(uri.content, uri.span))
        return await self._write_spool(spool, chunks, None, self._max_file_bytes)

    async def _iterate_in_thread(self, chunks: Iterator[bytes]) -> AsyncIterator[bytes]:
        """Yields the chunks of a blocking iterator without blocking the event loop."""
        while True:
            chunk = await self._gateway.limits.in_thread(self._payer, partial(next, chunks, None))
            if chunk is None:
                return
            yield chunk

    def _open_spool(self, expected_bytes: int | None) -> Spool:
        return self._spools.enter_context(self._gateway.limits.spool(self._payer, expected_bytes))

    async def _write_spool(
        self, spool: Spool, chunks: AsyncIterator[bytes], filename: str | None, max_bytes: int
    ) -> ReceivedFile:
        try:
            return await receive_file(spool, chunks, filename, max_bytes)
        except TooLarge:
            raise self._too_large_error() from None

    def _too_large_error(self) -> TooLarge:
        # Keep Cloudinary's wording "File size too large": Strapi's upload provider recognises the error by it.
        limit = self._max_file_bytes
        return TooLarge(f"File size too large. Maximum is {limit} ({readable_size(limit)}).")


@asynccontextmanager
async def body_of(request: Request, gateway: Gateway) -> AsyncIterator[CloudRequestBody]:
    """Yields the request's body, of which nothing is read yet."""
    async with aclosing(request.stream()) as stream:
        body = CloudRequestBody(request, gateway, with_min_rate(stream))
        try:
            yield body
        finally:
            await body.close()


def _multipart_form(request: Request, chunks: AsyncIterator[bytes]) -> MultipartForm | None:
    """Returns a reader for the body if it is a multipart form."""
    content_type = request.headers.get("Content-Type", "")
    if not content_type.lstrip().lower().startswith("multipart/"):
        return None
    return MultipartForm(chunks, boundary_of(content_type, "file"))


def _read_beginning(content: bytes | Path) -> bytes:
    """Returns the start of a spool's content: one byte more than an address may have, to detect a longer one."""
    with data_uri.open_content(content) as body:
        return body[: MAX_ADDRESS_LENGTH + 1]


def _cut_out_data_uri(content: bytes | Path, *, as_json: bool) -> tuple[bytes, range]:
    """Returns the body without its data URI, and the offsets of that URI, which are empty if it has none."""
    with data_uri.open_content(content) as body:
        span = data_uri.find_span(body, is_json=as_json, within_bytes=FORM_ALLOWANCE_BYTES)
        check_fields_size(len(body) - len(span))
        return body[: span.start] + body[span.stop :], span

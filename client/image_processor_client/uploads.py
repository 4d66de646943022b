"""Defines the client's methods that get a picture into the service.

A file travels in one of two ways. A form upload posts it to the gateway. A direct upload announces it, sends it to a
signed address, and completes the upload. `upload` chooses by the size, and falls back on the other way.

The gateway is the service's HTTP server. The signed address usually belongs to the object store, such as S3. A ticket
is a URL to which somebody without a token, such as a browser, may upload.
"""

import json
import math
import mimetypes
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from http import HTTPStatus
from typing import Any, BinaryIO, TypedDict, Unpack, cast
from urllib.parse import quote
from uuid import uuid4

from image_processor_client.arguments import IMAGES, request_fields, request_id_header
from image_processor_client.errors import Refused, Unreachable
from image_processor_client.files import Body, Picture, opened, sha256_of, size_of
from image_processor_client.resources import DirectUpload, Image, Priority, Ticket
from image_processor_client.service import Service

TICKETS = "/api/v1/tickets"
UPLOADS = "/api/v1/uploads"
WITHOUT_ORIGINAL = "/api/v1/images-without-original"
IDEMPOTENCY_HEADER = "Idempotency-Key"
# The default of the service's setting MAX_UPLOAD_BYTES. The operator may have changed it. Then the service refuses the
# wrong way of uploading, and its error's `send_to` names the route to use instead.
MAX_FORM_BYTES = 10 * 1024 * 1024


class UploadOptions(TypedDict, total=False):
    """The options that say how a picture is processed and labelled.

    `upload` describes each field.
    """

    processing: str | None
    renditions: Mapping[str, str] | None
    priority: Priority | None
    tags: Iterable[str] | None
    metadata: Mapping[str, Any] | None
    public_from: datetime | str | None
    public_until: datetime | str | None
    private: bool | None


class KeyedUploadOptions(UploadOptions, total=False):
    """The options of `upload` for a picture that may have a key, and so may replace another image."""

    replace: bool
    uncover: bool | None
    respect_trash: bool | None
    original_size: str | None


class TicketOptions(UploadOptions, total=False):
    """The options for the pictures of a ticket."""

    min_width: int | None
    min_height: int | None
    svg: bool
    pdf: bool
    video: bool
    raw: bool


@dataclass(frozen=True)
class _Upload:
    """An open file, with everything that either way of sending it needs."""

    file: BinaryIO
    filename: str
    size_bytes: int
    options: dict[str, Any]
    idempotency_key: str
    request_id: str | None


class Uploads:
    """The part of both clients that uploads and imports pictures."""

    def __init__(self, service: Service) -> None:
        self._service = service
        # Remembered so that later files of this size or more aren't sent in a form only to be refused.
        self._smallest_refused_form_bytes = math.inf

    async def upload(
        self,
        picture: Picture,
        *,
        processing: str | None = None,
        renditions: Mapping[str, str] | None = None,
        priority: Priority | None = None,
        filename: str | None = None,
        idempotency_key: str | None = None,
        request_id: str | None = None,
        tags: Iterable[str] | None = None,
        metadata: Mapping[str, Any] | None = None,
        public_from: datetime | str | None = None,
        public_until: datetime | str | None = None,
        private: bool | None = None,
        key: str | None = None,
        replace: bool = False,
        uncover: bool = False,
        respect_trash: bool = False,
        original_size: str | None = None,
    ) -> Image:
        """Uploads a picture: a path, an open file or its bytes.

        When this returns, the service has stored the file safely, and will process it. A file that is too large for a
        form goes as a direct upload.

        Args:
            processing: The steps, as in `resize:400|grayscale`, or one of the operator's presets, as in `@thumb`. With
                `none`, only the original is kept, and links make sizes later.
            renditions: Several pictures to make, as names with their steps.
            filename: The picture's name in the service. By default, the file's name.
            idempotency_key: A text of your choice. If you repeat an upload with the same key within 24 hours, you get
                the first one's image. Even without it, a broken connection never makes two images.
            request_id: Finds the upload and its jobs in the service's logs and dead letters. It is sent as
                `X-Request-ID`, and has up to 128 letters, digits, `.`, `_` and `-`.
            tags: Up to 20 texts by which `images` finds the image.
            metadata: Up to 4 KiB of your own data, which the service only keeps.
            public_from, public_until: The image's links and paths work only between these times. Each is a datetime
                with a zone, or a text such as `2030-01-31T18:00:00+01:00`.
            private: Only a login and a private link show the image. If you leave it out, the image is private if the
                one that it replaces is, or if the service has PRIVATE_UPLOADS.
            key: Your own name for the image. The same key and bytes again return the existing image. Other bytes or
                steps are refused.
            replace: Lets the upload replace the image that has the key. The new steps must keep all that it
                hides. The new image takes the key only when it is completed, so `wait` for it. If it
                fails, the old image keeps the key. The new image inherits the tags, the metadata and the two times,
                unless you give them. The old image is kept, without a key.
            uncover: With `replace`, lets the upload hide less than the old image does. Otherwise that is refused with
                `would-uncover`, or with `key-taken` for the same bytes.
            respect_trash: Refuses the upload with `trashed-file` if the same bytes were trashed, or were closed to
                strangers at its key. Use it in a program that sends the same files again and again.
            original_size: Keeps a TIFF whose pixels aren't square at its size in pixels, as in `1728x1100`.

        Also raises OSError if the file can't be read.
        """
        options = request_fields(
            processing=processing,
            renditions=renditions,
            priority=priority,
            tags=tags,
            metadata=metadata,
            public_from=public_from,
            public_until=public_until,
            private=private,
            key=key,
            replace=replace,
            uncover=uncover or None,
            respect_trash=respect_trash or None,
            original_size=original_size,
        )
        async with self._service.file_turn():
            with opened(picture) as (name, file):
                upload = _Upload(
                    file, filename or name, size_of(file), options, idempotency_key or str(uuid4()), request_id
                )
                if upload.size_bytes <= MAX_FORM_BYTES and upload.size_bytes < self._smallest_refused_form_bytes:
                    return await self._upload_preferring_form(upload)
                return await self._upload_preferring_direct(upload)

    async def import_url(
        self,
        url: str,
        *,
        filename: str | None = None,
        key: str | None = None,
        idempotency_key: str | None = None,
        request_id: str | None = None,
        **terms: Unpack[KeyedUploadOptions],
    ) -> Image:
        """Asks the service to fetch a picture from a host in its IMPORT_HOSTS.

        The other arguments are those of `upload`.
        """
        body = request_fields(url=url, filename=filename, key=key, **terms)
        headers = {IDEMPOTENCY_HEADER: idempotency_key or str(uuid4()), **request_id_header(request_id)}
        return cast(Image, await self._service.request_json("POST", IMAGES, json=body, headers=headers))

    async def create_ticket(
        self,
        *,
        expires_in: int | None = None,
        max_uploads: int | None = None,
        max_bytes: int | None = None,
        **terms: Unpack[TicketOptions],
    ) -> Ticket:
        """Creates a ticket, which lets somebody upload into your account without a token.

        Anybody who has the ticket's `url` can post pictures to it.

        By default it lasts for 900 seconds and one upload, and some formats need `svg`, `pdf`, `video` or `raw` set to
        True. It refuses a picture that, when upright, is below `min_width` or `min_height`.
        The other arguments are those of `upload`.
        """
        body = request_fields(expires_in=expires_in, max_uploads=max_uploads, max_bytes=max_bytes, **terms)
        return cast(Ticket, await self._service.request_json("POST", TICKETS, json=body))

    async def delete_ticket(self, ticket_id: str) -> None:
        """Ends a ticket or a direct upload at once. The images that were uploaded with it stay.

        Repeating the call is harmless. Raises Refused (`not-found`) if you have no such ticket.
        """
        await self._service.request("DELETE", f"{TICKETS}/{quote(str(ticket_id), safe='')}")

    async def upload_direct(
        self,
        picture: Picture,
        *,
        filename: str | None = None,
        key: str | None = None,
        request_id: str | None = None,
        **terms: Unpack[KeyedUploadOptions],
    ) -> Image:
        """Uploads as `upload` does, but sends the bytes straight to the object store, whatever their size."""
        async with self._service.file_turn():
            with opened(picture) as (name, file):
                options = request_fields(key=key, **terms)
                upload_id = await self._send_direct(file, filename or name, options, request_id)
        return await self.complete_upload(upload_id, request_id=request_id)

    async def begin_upload(
        self,
        filename: str,
        size_bytes: int,
        sha256: str,
        *,
        content_type: str | None = None,
        key: str | None = None,
        request_id: str | None = None,
        **terms: Unpack[KeyedUploadOptions],
    ) -> DirectUpload:
        """Announces a file that somebody else will send, such as a phone.

        The response's `upload` says where and how.

        `sha256` is in hex. `content_type` follows from the name by default. The other arguments are those of `upload`.
        """
        guessed_type, _ = mimetypes.guess_type(filename, strict=False)
        content_type = content_type or guessed_type or "application/octet-stream"
        body = request_fields(
            filename=filename, size_bytes=size_bytes, sha256=sha256, content_type=content_type, key=key, **terms
        )
        headers = request_id_header(request_id)
        return cast(DirectUpload, await self._service.request_json("POST", UPLOADS, json=body, headers=headers))

    async def complete_upload(
        self, upload_id: str, *, idempotency_key: str | None = None, request_id: str | None = None
    ) -> Image:
        """Makes an image of the file that `begin_upload` announced.

        Call it within an hour, after the file was sent.

        `idempotency_key` and `request_id` are those of `upload`. The image gets the request id of this call.
        """
        address = f"{UPLOADS}/{quote(str(upload_id), safe='')}/complete"
        headers = {IDEMPOTENCY_HEADER: idempotency_key} if idempotency_key else {}
        headers |= request_id_header(request_id)
        return cast(Image, await self._service.request_json("POST", address, headers=headers))

    async def send_file(self, picture: Picture) -> str:
        """Sends a finished picture for `add_without_original`, and returns the id of its direct upload."""
        async with self._service.file_turn():
            with opened(picture) as (name, file):
                return await self._send_direct(file, name, {"processing": "none"}, None)

    async def add_without_original(self, /, pictures: Mapping[str, str], **fields: Any) -> Image:
        """Adds an image whose original was deleted, as the import of an export does. Repeating the call is harmless.

        Args:
            pictures: For the steps of each picture, the id that `send_file` has returned within the last hour.
            fields: The other fields of `POST /api/v1/images-without-original`, such as `renditions` and `sha256`.
        """
        body = request_fields(pictures=pictures, **fields)
        return cast(Image, await self._service.request_json("POST", WITHOUT_ORIGINAL, json=body))

    async def _upload_preferring_form(self, upload: _Upload) -> Image:
        """Sends a form, and falls back on a direct upload if the service or a proxy finds the form too large."""
        try:
            return await self._send_form(upload)
        except Refused as error:
            if not _is_too_large_for_form(error):
                raise
            # Only the service's own limit is remembered. After a proxy's refusal, the next file tries a form again.
            if not _is_from_proxy(error):
                self._smallest_refused_form_bytes = min(self._smallest_refused_form_bytes, upload.size_bytes)
        upload_id = await self._send_direct(upload.file, upload.filename, upload.options, upload.request_id)
        return await self.complete_upload(
            upload_id, idempotency_key=upload.idempotency_key, request_id=upload.request_id
        )

    async def _upload_preferring_direct(self, upload: _Upload) -> Image:
        """Makes a direct upload, and falls back on a form if the service asks for one or the store is unreachable."""
        try:
            upload_id = await self._send_direct(upload.file, upload.filename, upload.options, upload.request_id)
        except Refused as error:
            if error.send_to != IMAGES:
                raise
            return await self._send_form(upload)
        except _StoreUnreachable as store_error:
            return await self._send_form_instead_of_store(upload, store_error)
        return await self.complete_upload(
            upload_id, idempotency_key=upload.idempotency_key, request_id=upload.request_id
        )

    async def _send_form_instead_of_store(self, upload: _Upload, store_error: Unreachable) -> Image:
        """Sends a large file in a form, because the object store is unreachable.

        That works if the operator has raised MAX_UPLOAD_BYTES. Otherwise this raises `store_error`, the real cause.
        """
        if upload.size_bytes >= self._smallest_refused_form_bytes:
            raise store_error
        try:
            return await self._send_form(upload)
        except Refused as error:
            if _is_too_large_for_form(error):
                raise store_error from error
            raise

    async def _send_form(self, upload: _Upload) -> Image:
        image: Image = await self._service.request_json(
            "POST",
            IMAGES,
            data=_form_fields(upload.options),
            files={"image": (_name_in_form(upload.filename), upload.file)},
            headers={IDEMPOTENCY_HEADER: upload.idempotency_key, **request_id_header(upload.request_id)},
        )
        return image

    async def _send_direct(self, file: BinaryIO, filename: str, options: dict[str, Any], request_id: str | None) -> str:
        """Announces and sends a file, and returns the id for `complete_upload`.

        If the file is too large, the service refuses it before any byte is sent.
        """
        size_bytes = size_of(file)
        sha256 = await self._service.network.run_slow(lambda: sha256_of(file, size_bytes))
        announcement = await self.begin_upload(filename, size_bytes, sha256, request_id=request_id, **options)
        target = announcement["upload"]
        try:
            await self._service.request_signed(
                target["method"], target["url"], target["headers"], Body(file, size_bytes)
            )
        except Unreachable as error:
            raise _StoreUnreachable(f"The file of a direct upload can't be sent: {error}") from error
        return announcement["id"]


class _StoreUnreachable(Unreachable):
    """The service responds, but the address that it gave for the file doesn't."""


def _name_in_form(name: str) -> str:
    """Protects a file name from the service's percent-decoding: `a%20b.jpg` is sent as `a%2520b.jpg`."""
    return quote(name, safe="") if re.search("%[0-9a-fA-F]{2}", name) else name


def _form_fields(options: dict[str, Any]) -> dict[str, Any]:
    """Converts an upload's options to a form's fields, which can't be nested."""
    flat_options = dict(options)
    tags = flat_options.pop("tags", [])
    renditions = flat_options.pop("renditions", {})
    metadata = flat_options.pop("metadata", None)

    # The service reads a `tag` such as `["a","b"]` as a list of tags. It takes each `tag[]` literally.
    if any(str(tag).lstrip().startswith("[") for tag in tags):
        fields = {**flat_options, "tag[]": tags}
    else:
        fields = {"tag": tags, **flat_options}
    fields["rendition"] = [f"{name}={steps}" for name, steps in renditions.items()]
    if metadata:
        fields["metadata"] = json.dumps(metadata, ensure_ascii=False, separators=(",", ":"))
    return fields


def _is_too_large_for_form(error: Refused) -> bool:
    """Returns whether a form was refused for its size in bytes, so that a direct upload may succeed.

    The status alone doesn't tell: a picture with too many pixels also gets a 413, whichever way it is sent.
    """
    if error.status != HTTPStatus.REQUEST_ENTITY_TOO_LARGE:
        return False
    return error.send_to == UPLOADS or _is_from_proxy(error)


def _is_from_proxy(error: Refused) -> bool:
    """Returns whether a proxy has refused the request. Only the service's errors have a `slug`, their type's name."""
    return not error.slug

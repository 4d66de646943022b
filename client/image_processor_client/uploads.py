"""The ways in which a picture gets into the service."""

import hashlib
import json
import mimetypes
from collections.abc import Iterable, Mapping
from typing import Any, TypedDict, Unpack, cast
from urllib.parse import quote
from uuid import uuid4

from image_processor_client.files import Picture, opened
from image_processor_client.resources import DirectUpload, Image, Priority, Ticket
from image_processor_client.service import Service

IMAGES = "/api/v1/images"
UPLOADS = "/api/v1/uploads"


class Terms(TypedDict, total=False):
    """What becomes of a picture. `upload` describes each field."""

    processing: str | None
    renditions: Mapping[str, str] | None
    priority: Priority | None
    tags: Iterable[str] | None
    metadata: Mapping[str, Any] | None


class Uploads:
    def __init__(self, service: Service) -> None:
        self._service = service

    async def upload(
        self,
        picture: Picture,
        *,
        processing: str | None = None,
        renditions: Mapping[str, str] | None = None,
        priority: Priority | None = None,
        filename: str | None = None,
        idempotency_key: str | None = None,
        tags: Iterable[str] | None = None,
        metadata: Mapping[str, Any] | None = None,
        key: str | None = None,
    ) -> Image:
        """Uploads a picture: a path, an open file or its bytes. When this returns, the service has it safely, and will process it.

        `processing`: the steps, as in `resize:400|grayscale`, or one of the operator's presets, as in `@thumb`. With `none`, only
        the original is kept, and links make sizes later.
        `renditions`: several pictures to make, as names with their steps.
        `filename`: what the service calls the picture; by default, the file's name.
        `idempotency_key`: a text of your choice. If you repeat an upload with the same key within 24 hours, you get the first one's
        image. Without it, this still never makes two images, however often the connection breaks.
        `tags`: up to 20 texts by which `images` finds it. `metadata`: up to 4 KiB of your own, which the service only keeps.
        `key`: your own name for the image. The same key and bytes again return the image that is there; other bytes are refused.

        Also raises OSError if the file can't be read."""
        fields = given(processing=processing, priority=priority, key=key, tag=tag_list(tags))
        fields["rendition"] = [f"{name}={steps}" for name, steps in (renditions or {}).items()]
        if metadata:
            fields["metadata"] = json.dumps(dict(metadata), ensure_ascii=False, separators=(",", ":"))
        with opened(picture) as (name, file):
            answer = await self._service.request(
                "POST", IMAGES, data=fields, files={"image": (filename or name, file)}, headers=_once(idempotency_key)
            )
        return cast(Image, answer.json())

    async def import_url(
        self,
        url: str,
        *,
        filename: str | None = None,
        key: str | None = None,
        idempotency_key: str | None = None,
        **terms: Unpack[Terms],
    ) -> Image:
        """Has the service fetch a picture from a host in its IMPORT_HOSTS. The other arguments are those of `upload`."""
        wanted = given(url=url, filename=filename, key=key, **terms)
        return cast(Image, (await self._service.request("POST", IMAGES, json=wanted, headers=_once(idempotency_key))).json())

    async def create_ticket(
        self, *, expires_in: int | None = None, max_uploads: int | None = None, max_bytes: int | None = None, **terms: Unpack[Terms]
    ) -> Ticket:
        """Returns a ticket. Anybody can post pictures to its `url` without a token, and they belong to you.

        By default it lasts for 900 seconds and one upload. The other arguments are those of `upload`."""
        wanted = given(expires_in=expires_in, max_uploads=max_uploads, max_bytes=max_bytes, **terms)
        return cast(Ticket, (await self._service.request("POST", "/api/v1/tickets", json=wanted)).json())

    async def upload_direct(
        self, picture: Picture, *, filename: str | None = None, key: str | None = None, **terms: Unpack[Terms]
    ) -> Image:
        """Uploads as `upload` does, but sends the bytes straight to the object store. Reads the whole file into memory."""
        with opened(picture) as (name, file):
            file.seek(0)
            content = file.read()
        begun = await self.begin_upload(filename or name, len(content), hashlib.sha256(content).hexdigest(), key=key, **terms)
        target = begun["upload"]
        await self._service.request_signed(target["method"], target["url"], target["headers"], content)
        return await self.complete_upload(begun["id"])

    async def begin_upload(
        self,
        filename: str,
        size_bytes: int,
        sha256: str,
        *,
        content_type: str | None = None,
        key: str | None = None,
        **terms: Unpack[Terms],
    ) -> DirectUpload:
        """Announces a file that somebody else will send, such as a phone. The answer's `upload` says where and how.

        `sha256` is in hex. `content_type` follows from the name by default. The other arguments are those of `upload`."""
        content_type = content_type or mimetypes.guess_type(filename, strict=False)[0] or "application/octet-stream"
        wanted = given(filename=filename, size_bytes=size_bytes, sha256=sha256, content_type=content_type, key=key, **terms)
        return cast(DirectUpload, (await self._service.request("POST", UPLOADS, json=wanted)).json())

    async def complete_upload(self, upload_id: str) -> Image:
        """Makes an image of the file that `begin_upload` announced. Call it within an hour, after the file was sent."""
        return cast(Image, (await self._service.request("POST", f"{UPLOADS}/{quote(str(upload_id), safe='')}/complete")).json())


def given(**fields: Any) -> dict[str, Any]:
    """Returns the fields that have a value, in types that JSON has."""
    fields["tags"] = tag_list(fields.get("tags"))
    return {name: dict(value) if isinstance(value, Mapping) else value for name, value in fields.items() if value is not None}


def tag_list(tags: Iterable[str] | None) -> list[str] | None:
    """A text is one tag, not a tag for each letter."""
    if tags is None:
        return None
    return [tags] if isinstance(tags, str) else list(tags)


def _once(idempotency_key: str | None) -> dict[str, str]:
    return {"Idempotency-Key": idempotency_key or str(uuid4())}

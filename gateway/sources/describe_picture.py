"""Describes the image at a source's path as JSON or as a BlurHash.

The description is then sent and cached as a picture would be. Facts about the pixels, such as the main colours, come
from small *variants*: rendered versions of the image. These are rendered with the source's *protections*, its
watermarks and hidden areas, so that a description doesn't reveal what the source's pictures hide.
"""

import asyncio
import hashlib
import json
from dataclasses import replace
from datetime import UTC, datetime
from typing import NamedTuple

from common.domain.ids import time_of
from common.domain.processings.processing import Processing, parse
from common.domain.sources.variant import Variant
from common.domain.visibility.viewers import Viewed
from common.formats import Format
from common.ports.work_limits import Client
from common.runtime.cache import Cache
from gateway.dialects import Description, Facts, Original, Rights, UrlOptions
from gateway.dialects.thumbnail import Thumbnail
from gateway.dialects.url_parser import ParsedRequest
from gateway.sources.file_facts import FileFacts
from gateway.sources.find_variant import VariantRequest, Variants
from gateway.sources.unsigned_budget import Visitor

# A placeholder is a mean colour and a ThumbHash. The placeholder stored with the image may come from a cropped or
# watermarked picture, so a description computes its own from this processing.
_PLACEHOLDER_PROCESSING = parse("resize:100x100:down|frame:1|format:png")
# Reading a thumbnail's pixels takes tens of milliseconds, which no budget pays for. So a gateway caches the decoded
# thumbnails, which take 20 kB each.
MAX_THUMBNAILS = 512
THUMBNAIL_SECONDS = 3600


class ImageToDescribe(NamedTuple):
    """An image, and the request for its description. `is_new_image`: the image was added while this request ran."""

    upload: Viewed
    request: ParsedRequest
    visitor: Visitor
    is_new_image: bool


class _SmallVariants:
    """Finds the small variants that one description needs.

    `has_provisional` notes whether any of them was rendered without the face models. Caches then keep the description
    only briefly.
    """

    def __init__(self, variants: Variants, client: Client, subject: ImageToDescribe, description: Description) -> None:
        self._variants = variants
        self._client = client
        self._subject = subject
        self._description = description
        self.has_provisional = False

    async def find(self, processing: Processing, *, for_placeholder: bool = False) -> Variant:
        """Returns the variant with this processing and the source's protections."""
        upload, request, visitor, is_new_image = self._subject
        # Swap the URL's processing for this one, and let the request add the source's protections. The service has
        # chosen this processing, so it gets a preset's rights, and the limits on unsigned URLs don't apply.
        options = UrlOptions(
            processing=lambda _: processing, rights=Rights(is_preset=True), description=self._description
        )
        protected = replace(request, options=options).processing(Original.of(upload))
        variant_request = VariantRequest(
            upload, protected, visitor, is_new_image=is_new_image, for_placeholder=for_placeholder
        )
        variant = await self._variants.find(self._client, variant_request)
        self.has_provisional |= variant.is_provisional
        return variant


class Describer:
    """Writes the descriptions of images. All of a gateway's requests share one instance."""

    def __init__(self, facts: FileFacts, variants: Variants) -> None:
        self._facts = facts
        self._variants = variants
        # By the hashes of the picture on white and the picture on black.
        self._thumbnails: Cache[tuple[str, str], Thumbnail] = Cache(MAX_THUMBNAILS, THUMBNAIL_SECONDS)

    async def describe(self, client: Client, subject: ImageToDescribe, description: Description) -> Variant:
        """Returns the description as a Variant, so that it can be sent like a picture. It isn't stored.

        Raises what `FileFacts.at_page` and `Variants.find` do.
        """
        orientation = await self._facts.orientation(subject.upload) if description.needs_orientation else 1
        upload = await self._facts.at_page(subject.upload, description.page or 1, subject.visitor)
        original = Original.of(upload)
        small_variants = _SmallVariants(self._variants, client, subject._replace(upload=upload), description)

        placeholder = None
        if description.needs_placeholder:
            whole = await small_variants.find(_PLACEHOLDER_PROCESSING, for_placeholder=True)
            placeholder = whole.placeholder

        facts = Facts(
            kind=original.kind,
            size=original.size,
            size_bytes=upload.size_bytes,
            frames=original.frames,
            pages=original.kind.document_pages(upload.pages),
            focus=original.focus,
            placeholder=placeholder,
            result_size=lambda: subject.request.processing(original).size_after(original.size),
            orientation=orientation,
        )
        if description.thumbnail_side:
            thumbnail = await self._thumbnail(small_variants, original.kind, description.thumbnail_side)
            content = await asyncio.to_thread(description.write, replace(facts, thumbnail=thumbnail))
        else:
            content = description.write(facts)
        return _as_variant(content, upload, is_provisional=small_variants.has_provisional)

    async def _thumbnail(self, small_variants: _SmallVariants, kind: Format, side: int) -> Thumbnail:
        """Returns the image's pixels, at most `side` wide and high."""
        processing = parse(f"resize:{side}x{side}:down|frame:1|format:bmp")
        # A BMP has no alpha channel. So render on white and on black: the difference reveals each pixel's transparency.
        # A JPEG is always opaque, so one render is enough.
        on_white = await small_variants.find(processing)
        on_black = (
            on_white if kind is Format.JPEG else await small_variants.find(replace(processing, background="000000"))
        )

        hashes = on_white.sha256, on_black.sha256
        thumbnail = self._thumbnails.get(hashes)
        if thumbnail is None:
            thumbnail = await asyncio.to_thread(Thumbnail.read, on_white.body or b"", on_black.body or b"")
            self._thumbnails.put(hashes, thumbnail)
        return thumbnail


def _as_variant(content: object, upload: Viewed, *, is_provisional: bool) -> Variant:
    """Returns a description as a variant that is only in memory. A string is sent as text, and all else as JSON."""
    if isinstance(content, str):
        content_type = "text/plain"
        body = content.encode()
    else:
        content_type = "application/json"
        body = json.dumps(content).encode()
    return Variant(
        key="",
        content_type=content_type,
        size_bytes=len(body),
        sha256=hashlib.sha256(body).hexdigest(),
        made_at=datetime.fromtimestamp(time_of(upload.id), UTC),
        body=body,
        is_provisional=is_provisional,
    )

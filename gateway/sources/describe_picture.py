"""Describes the image at a source's path as JSON or as a BlurHash.

The description is then sent and cached as a picture would be.
"""

import asyncio
import hashlib
import json
from dataclasses import replace
from datetime import UTC, datetime

from common.dialects import Description, Facts, Original, Rights, UrlOptions
from common.dialects.thumbnail import Thumbnail
from common.dialects.url_parser import ParsedRequest
from common.domain.ids import time_of
from common.domain.images.image import Upload
from common.domain.processings.processing import Processing, parse
from common.domain.sources.variant import Variant
from common.formats import Format
from common.ports.work_limits import Client
from common.runtime.cache import Cache
from gateway.sources.find_variant import VariantRequest, Variants
from gateway.sources.unsigned_budget import Visitor

# The image's own placeholder may be that of a crop or a marked picture, so a description has a small variant made for
# it.
_WHOLE = parse("resize:100x100:down|frame:1|format:png")
# Reading a copy's pixels takes tens of milliseconds, which no budget pays for. So a gateway keeps the results, of 20 kB
# each.
MAX_THUMBNAILS = 512
Thumbnails = Cache[tuple[str, str], Thumbnail]


async def describe_picture(
    variants: Variants,
    thumbnails: Thumbnails,
    client: Client,
    request: ParsedRequest,
    visitor: Visitor,
    upload: Upload,
    description: Description,
    *,
    is_first: bool,
    orientation: int,
) -> Variant:
    """Returns the description in place of a picture.

    Only its small variants are stored. Raises what `Variants.find` does.
    """
    original = Original.of(upload)
    used: list[Variant] = []

    async def protected(small: Processing, *, for_placeholder: bool = False) -> Variant:
        options = UrlOptions(processing=lambda _: small, rights=Rights(is_preset=True), description=description)
        steps = replace(request, options=options).processing(original)
        wanted = VariantRequest(upload, steps, visitor, is_first=is_first, for_placeholder=for_placeholder)
        used.append(variant := await variants.find(client, wanted))
        return variant

    facts = Facts(
        kind=original.kind,
        size=original.size,
        size_bytes=upload.size_bytes,
        frames=original.frames,
        pages=upload.pages,
        focus=original.focus,
        placeholder=(await protected(_WHOLE, for_placeholder=True)).placeholder
        if description.needs_placeholder
        else None,
        result_size=lambda: request.processing(original).size_after(original.size),
        orientation=orientation,
    )
    if side := description.thumbnail_side:
        tiny = parse(f"resize:{side}x{side}:down|frame:1|format:bmp")
        on_white = await protected(tiny)
        on_black = on_white if original.kind is Format.JPEG else await protected(replace(tiny, background="000000"))
        if (thumbnail := thumbnails.get(hashes := (on_white.sha256, on_black.sha256))) is None:
            thumbnail = await asyncio.to_thread(Thumbnail.read, on_white.body or b"", on_black.body or b"")
            thumbnails.put(hashes, thumbnail)
        written = await asyncio.to_thread(description.write, replace(facts, thumbnail=thumbnail))
    else:
        written = description.write(facts)
    body, kind = (
        (written.encode(), "text/plain")
        if isinstance(written, str)
        else (json.dumps(written).encode(), "application/json")
    )
    sha256 = hashlib.sha256(body).hexdigest()
    made_at = datetime.fromtimestamp(time_of(upload.id), UTC)
    described = Variant(key="", content_type=kind, size_bytes=len(body), sha256=sha256, made_at=made_at, body=body)
    return replace(described, is_provisional=any(each.is_provisional for each in used))

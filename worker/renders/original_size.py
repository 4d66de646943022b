"""Makes sure that no render call draws a TIFF at another size than its image's, which would move hidden areas."""

import asyncio
from dataclasses import replace
from pathlib import Path
from uuid import UUID

from common.domain.processings.render_options import RenderOptions
from common.errors import Unavailable
from common.formats import Format
from common.formats.check_upload import file_format
from common.ports import Ports
from common.ports.render_calls import RenderRequest


async def with_original_size(ports: Ports, request: RenderRequest, original: bytes | Path) -> RenderOptions:
    """Returns the call's options. A gateway of 2.1 doesn't name a TIFF's size, so that is read from the database.

    Raises Unavailable if the image isn't stored yet.
    """
    if request.options.original_size or not await _is_tiff(original):
        return request.options
    image_id, _, _ = request.large_key.partition("/")
    image = await ports.images.get(UUID(image_id))
    if image is None:
        raise Unavailable("gateways", "a gateway of an earlier release doesn't say how it has measured a TIFF")
    return replace(request.options, original_size=image.size_to_keep)


async def _is_tiff(original: bytes | Path) -> bool:
    kind = file_format(original) if isinstance(original, bytes) else await asyncio.to_thread(file_format, original)
    return kind is Format.TIFF

"""Decides whether a TIFF is measured as on paper, or by its pixels.

Areas and crops are given in the size that their image was measured with. So a file keeps that size wherever they may
come along.
"""

from dataclasses import replace

from common.domain.steps import Hidden
from common.domain.visibility.hiding import image_hides
from common.errors import InvalidParameter
from common.formats import Size
from common.formats.header import Header
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.uploads.upload_request import UploadRequest


async def with_kept_size(ports: Ports, limits: WorkLimits, request: UploadRequest, header: Header) -> Header:
    """Returns the header with the size that the upload names, or else with that of the image whose key it wants.

    Raises InvalidParameter if the file can't have the named size.
    """
    wanted = request.options.original_size
    if header.pixel_sizes and request.options.keeps_pixels:
        wanted = header.pixel_sizes[0]
    elif header.pixel_sizes and wanted is None:
        with limits.paid_by(request.payer):
            wanted = await _inherited_size(ports, request, header.pixel_sizes[0])
    if wanted in (None, header.upright_size):
        return header

    if wanted in header.pixel_sizes[:1]:
        return replace(header, size=header.pixel_sizes[0], orientation=1, page_sizes=header.pixel_sizes)
    possible = " or ".join(f"{width}x{height}" for width, height in (header.upright_size, *header.pixel_sizes[:1]))
    raise InvalidParameter("original_size", f"must be {possible} for this file, or be left out")


async def _inherited_size(ports: Ports, request: UploadRequest, pixel_size: Size) -> Size | None:
    """Returns `pixel_size` if the key's image has that size, and has the same file or hides an area."""
    key = request.options.key
    holder = await ports.keys.by_key(request.owner, key) if key else None
    if holder is None or (holder.width, holder.height) != pixel_size:
        return None
    if holder.sha256 == request.file.sha256:
        return pixel_size
    # Another file may be the same fax, saved again.
    image = await ports.images.get(holder.id)
    return pixel_size if image and Hidden.AREA in image_hides(image) else None

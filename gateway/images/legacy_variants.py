"""Serves *legacy variants*.

They are a source's pictures that releases up to 0.20 stored as renditions, without waiting for the disk.

They aren't the owner's until a link or a name takes one over. common/adapters/sql/sources/eviction.py counts and evicts
them.
"""

from contextlib import suppress
from dataclasses import replace
from uuid import UUID

from common.domain.images.rendition import Rendition
from common.domain.sources.variant import SMALL_BYTES, Variant
from common.errors import BlobNotFound
from common.ports import Ports
from common.ports.blob_store import Bucket


async def owners_rendition(ports: Ports, image_id: UUID, processing: str) -> Rendition | None:
    """Returns the owner's rendition with this processing.

    For a legacy variant, it makes that durable and returns None. `RenditionStore.add_rendition` then takes it over.
    """
    rendition = await ports.renditions.rendition(image_id, processing)
    if rendition is None or not rendition.by_source:
        return rendition
    if variant := await as_variant(ports, rendition):
        with suppress(BlobNotFound):  # it was deleted just now
            await ports.blobs.sync(Bucket.PROCESSED, variant.key)
    elif rendition.failure:
        await ports.variants.evict_legacy_variant(rendition.id)
    return None


async def as_variant(ports: Ports, rendition: Rendition) -> Variant | None:
    """Returns a rendition's picture, or None if it has none.

    Evicts a legacy variant whose object is lost or damaged.
    """
    if (result := rendition.result) is None:
        return None
    variant = Variant.of(result.key, result, rendition.completed_at or rendition.updated_at)
    variant = replace(variant, is_rendition=not rendition.by_source)
    is_small = result.size_bytes <= SMALL_BYTES
    with suppress(BlobNotFound):
        head = await ports.blobs.head(Bucket.PROCESSED, result.key, result.size_bytes if is_small else 16)
        if head.size_bytes == result.size_bytes and variant.begins_with(head.content):
            return replace(variant, body=head.content) if is_small else variant
    await ports.variants.evict_legacy_variant(rendition.id)
    return None

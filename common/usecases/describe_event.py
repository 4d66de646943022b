"""Say what an event is about, as subscribers get it."""

from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

from pydantic import BaseModel

from common.domain.delivery.cache_tags import tags_of_digests
from common.domain.events.event import NO_IMAGE, Event, EventType
from common.domain.images.image import DEFAULT_MAX_RENDITIONS, Retention
from common.domain.images.omitted_pages import without_further_pages
from common.domain.images.rendition import Rendition
from common.ports import Ports
from common.resources import Addresses, ImageResource, RenditionResource

# Addresses that need a token or work for a while only. An event may be read much later.
_TEMPORARY = {"result": {"download_url"}}


class EventResource(BaseModel):
    id: UUID
    type: EventType
    timestamp: datetime
    data: dict[str, Any]


async def describe_event(
    ports: Ports,
    event: Event,
    link_of: Callable[[Rendition], str],
    retention: Retention,
    link_keys: Sequence[bytes] = (),
    max_renditions: int = DEFAULT_MAX_RENDITIONS,
) -> str:
    """Returns the event as JSON.

    What it says about the image is as it is now, so nothing is left of a deleted one but its id.

    `link_of`: returns the link by which anybody can see a rendition's result. `link_keys` make the cache tags of paths.
    A document with more names than `max_renditions` is described `without_further_pages`.
    """
    if event.type is EventType.IMAGE_INVALIDATED:
        data = _invalidation(event, link_keys)
    else:
        data = await _data(
            ports, event, lambda rendition: Addresses(None, link_of(rendition)), retention, max_renditions
        )
    return EventResource(id=event.id, type=event.type, timestamp=event.created_at, data=data).model_dump_json()


def _invalidation(event: Event, link_keys: Sequence[bytes]) -> dict[str, Any]:
    ids = [] if event.image_id == NO_IMAGE else [event.image_id]
    return {"id": str(ids[0]) if ids else None, "tags": tags_of_digests(link_keys, ids, event.key_digests)}


async def _data(
    ports: Ports,
    event: Event,
    addresses_of: Callable[[Rendition], Addresses],
    retention: Retention,
    max_renditions: int,
) -> dict[str, Any]:
    if event.type is EventType.TEST:
        return {}
    if event.type in (EventType.RENDITION_COMPLETED, EventType.RENDITION_FAILED):
        return {"image_id": str(event.image_id), **await _rendition(ports, event, addresses_of)}
    image = None if event.type is EventType.IMAGE_DELETED else await ports.images.get(event.image_id)
    if image is None:
        return {"id": str(event.image_id)}
    resource = ImageResource.of(without_further_pages(image, max_renditions), addresses_of, retention)
    return resource.model_dump(
        mode="json", by_alias=True, exclude={**_TEMPORARY, "renditions": {"__all__": _TEMPORARY}}
    )


async def _rendition(ports: Ports, event: Event, addresses_of: Callable[[Rendition], Addresses]) -> dict[str, Any]:
    """Reads two rows instead of the whole image, which may have a hundred renditions, each with events of its own."""
    upload = await ports.images.upload(event.image_id)
    job = await ports.images.job(event.row_id)
    if upload is None or job is None:
        return {}
    name = next((name for name, processing in upload.names.items() if processing == job.rendition.processing), None)
    if name is None:
        return {}
    rendition = RenditionResource.of(upload, job.rendition, name, addresses_of)
    return {"name": name, **rendition.model_dump(mode="json", by_alias=True, exclude=_TEMPORARY)}

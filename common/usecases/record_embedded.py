"""Store what was read in images' files, and tell their readers."""

from collections.abc import Mapping
from uuid import UUID

from common.domain.images.embedded import Embedded
from common.ports import Ports
from common.usecases.announce import announce_images

_AT_ONCE = 100


async def record_embedded(ports: Ports, found: Mapping[UUID, Embedded]) -> set[UUID]:
    """Returns the ids of the images that have changed. Raises Unavailable."""
    recorded_ids: set[UUID] = set()
    items = list(found.items())
    for start in range(0, len(items), _AT_ONCE):
        if changed_ids := await ports.embedded.record_embedded(dict(items[start : start + _AT_ONCE])):
            await announce_images(ports, await ports.catalog.images_by_id(changed_ids))
            recorded_ids.update(changed_ids)
    return recorded_ids

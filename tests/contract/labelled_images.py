"""Lists images by their labels."""

from uuid import UUID

from tests.support.api.gateway import ALICE

IMAGES = "/api/v1/images"


async def listed(world, who=ALICE, path=IMAGES, **query):
    page = (await world.http.get(path, params=query, headers=who)).raise_for_status().json()
    rest = await listed(world, who, path, **query | {"cursor": page["next_cursor"]}) if page["next_cursor"] else []
    return [UUID(item["id"]) if path == IMAGES else (item["tag"], item["count"]) for item in page["items"]] + rest

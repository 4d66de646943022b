"""What subscribers are told about an image."""

import json
from typing import Any
from uuid import UUID

import pytest

from common.domain.events.event import Event, EventType
from common.domain.ids import uuid7
from common.domain.images.rendition import AskedBy
from common.usecases.describe_event import describe_event
from tests.support.api.gateway import MOMENT, RESOURCES, World, running
from tests.support.rows.builders import rendition_of


async def described(world: World, event_type: EventType, image_id: UUID, row_id: UUID | None = None) -> dict[str, Any]:
    now = await world.images.now()
    event = Event(
        id=uuid7(), type=event_type, image_id=image_id, row_id=row_id or image_id, owner="alice", created_at=now
    )
    told: dict[str, Any] = json.loads(
        await describe_event(
            world.ports, event, lambda row: world.settings.link(row.image_id, row.processing), world.settings.retention
        )
    )
    data: dict[str, Any] = told.pop("data")
    assert told == {"id": str(event.id), "type": event_type, "timestamp": now.isoformat().replace("+00:00", "Z")}
    return data


async def test_an_image_is_described_as_its_resource_without_temporary_addresses() -> None:
    async with running() as world:
        image_id = await world.completed()

        data = await described(world, EventType.IMAGE_COMPLETED, image_id)

        resource = (await world.get(RESOURCES[0], image_id)).json()
        for result in (resource["result"], resource["renditions"]["default"]["result"]):
            del result["download_url"]
        assert data == resource


async def test_a_rendition_is_described_with_its_name() -> None:
    async with running() as world:
        upload = await world.images.get(await world.completed())
        assert upload is not None
        requested = rendition_of(upload, "resize:100", asked_by=AskedBy.NAME)
        await world.images.add_rendition(requested, "thumb", MOMENT, max_renditions=5)

        data = await described(world, EventType.RENDITION_COMPLETED, upload.id, requested.id)

        assert (data["image_id"], data["name"], data["processing"]) == (str(upload.id), "thumb", "resize:100")


@pytest.mark.parametrize(
    ("event_type", "key"), [(EventType.IMAGE_COMPLETED, "id"), (EventType.RENDITION_FAILED, "image_id")]
)
async def test_nothing_is_left_of_a_deleted_image_but_its_id(event_type: EventType, key: str) -> None:
    async with running() as world:
        image_id = await world.completed()
        await world.images.mark_deleted(image_id, None, MOMENT)

        assert await described(world, event_type, image_id) == {key: str(image_id)}

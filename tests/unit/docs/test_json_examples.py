"""The upload's response in docs/reference/api.md, and the payload in docs/guides/webhooks.md, are whole and true."""

import json
import re
from datetime import UTC, datetime
from pathlib import Path
from uuid import UUID

from common.domain.events.event import Event, EventType
from common.domain.ids import uuid7
from common.domain.images.rendition import Result
from common.usecases.describe_event import describe_event
from tests.support.api.gateway import MOMENT
from worker.app import delivery_policy

ROOT = Path(__file__).parents[3]
# What differs from one upload to the next.
VARYING = {
    r'"owner": "[^"]+"': '"owner": "OWNER"',
    r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}": "ID",
    r"\d{4}-\d\d-\d\dT[\d:.]+Z": "TIME",
    r"/i/[\w-]+/": "/i/SIGNATURE/",
}


def example(page, heading):
    section = (ROOT / "docs" / page).read_text().partition(f"\n## {heading}\n")[2]
    return json.loads(re.search(r"```json\n(.*?)```", section, re.DOTALL)[1])


def comparable(document):
    text = json.dumps(document)
    for pattern, name in VARYING.items():
        text = re.sub(pattern, name, text)
    return json.loads(text)


async def upload_sample(world):
    content = (ROOT / "samples/sample.jpg").read_bytes()
    return await world.upload(content, "sample.jpg", rendition="thumb=resize:200", tag="order-17")


async def test_the_upload_response(world):
    response = await upload_sample(world)

    assert response.status_code == 202
    assert comparable(response.json()) == comparable(example("reference/api.md", "Uploads"))


async def test_the_webhook_payload(world):
    # given an upload whose picture is the example's, because its bytes depend on the encoder's version
    payload = example("guides/webhooks.md", "The payload")
    shown = payload["data"]
    picture = {name: shown["result"][name] for name in ("content_type", "size_bytes", "sha256", "width", "height")}
    image_id = UUID((await upload_sample(world)).json()["id"])
    job = await world.images.claim(image_id, MOMENT)
    await world.images.complete(image_id, job.fence, Result(key=job.result_key, **picture, **shown["placeholder"]))
    event = Event(
        id=uuid7(),
        type=EventType.IMAGE_COMPLETED,
        image_id=image_id,
        row_id=image_id,
        owner="alice",
        created_at=datetime.now(UTC),
    )

    # when a worker writes the request's body
    policy = delivery_policy(world.settings)
    body = await describe_event(world.ports, event, policy.link_of, policy.retention)

    # then
    assert comparable(json.loads(body)) == comparable(payload)

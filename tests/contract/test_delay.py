"""An image has a delay while one of its jobs pauses before a retry."""

import json
from datetime import UTC, datetime

from cli.pictures.failed.format_jobs import to_json
from common.adapters.redis.status_cache import IMAGE
from common.domain.images.rendition import Cause, DelayCode
from common.errors import PassedOn
from tests.contract.keyed_images import TWO, add, on_sql
from tests.support.rows.image_stores import HOUR


@on_sql
async def test_a_further_renditions_pause_is_the_images_delay(images):
    image = await add(images, "a", *TWO)
    first, further = [await images.claim(each.id, HOUR) for each in image.renditions[:2]]
    [paused] = await images.release(
        [further], HOUR, Cause(DelayCode.PASSED_ON, PassedOn("fonts", "").reason, "kind-0123abcd")
    )

    image = await images.get(image.id)

    assert image.delay.code == "passed-on"
    assert image.delay.reason == "A worker lacks fonts, and leaves the picture to others."
    assert abs(image.delay.until - datetime.now(UTC) - HOUR) < HOUR / 2
    assert image.abridged().delay == IMAGE.validate_json(IMAGE.dump_json(image)).delay == image.delay
    assert (
        json.loads(to_json(first, paused.with_upload(first.original)))["delay"]["until"]
        == image.delay.until.isoformat()
    )
    await images.mark_queued(paused.id, paused.fence, HOUR)
    assert (await images.get(image.id)).delay is None
    assert (await images.claim(paused.id, HOUR)).rendition.delay is None

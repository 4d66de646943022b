"""`hide` never drops what the image has hidden before."""

import pytest

from cli.messages import RequestFailed
from cli.pictures.hide.redacted import RedactedPicture
from cli.pictures.hide.replacement import Replacement
from cli.pictures.hide.step_edit import StepEdit
from image_processor_client import AsyncClient
from tests.support.api.gateway import ALICE, PICTURE
from tests.support.files.pictures import photo_jpeg

OLD_AREA = "redact:10x10+0+0"
NEW_AREA = "redact:5x5+20+20"
FULL_SIZE = RedactedPicture(PICTURE + b"painted", ".jpg")
REDUCED = RedactedPicture(photo_jpeg(16, 12), ".jpg", reduced_size=(16, 12))


async def uploaded_copy(world, image_id, steps, redacted):
    client = AsyncClient("http://gateway", lambda: "alice-token", http=world.http)
    return await Replacement(client, await client.get(str(image_id)), StepEdit(steps)).upload(redacted)


async def test_the_copy_keeps_the_first_renditions_redaction(world):
    image_id = await world.completed(key="k", processing=OLD_AREA)

    copy = await uploaded_copy(world, image_id, NEW_AREA, FULL_SIZE)

    assert (copy["replaces"], copy["processing"]) == (str(image_id), OLD_AREA)


async def test_without_a_first_rendition_a_hiding_one_becomes_the_first(world):
    image_id = await world.uploaded(key="k", processing="none")
    for name, steps in {"a-thumb": "resize:9", "card": OLD_AREA}.items():
        path = f"/api/v1/images/{image_id}/renditions/{name}"
        (await world.http.put(path, json={"processing": steps}, headers=ALICE)).raise_for_status()

    copy = await uploaded_copy(world, image_id, NEW_AREA, FULL_SIZE)

    assert (copy["rendition"], set(copy["renditions"])) == ("card", {"a-thumb", "card"})


async def test_a_copy_that_loses_a_redaction_must_have_it_painted_in(world):
    image_id = await world.completed(key="k", processing=OLD_AREA)

    with pytest.raises(RequestFailed, match="also have the redact steps"):
        await uploaded_copy(world, image_id, NEW_AREA, REDUCED)
    copy = await uploaded_copy(world, image_id, f"{NEW_AREA}|{OLD_AREA}", REDUCED)

    assert (copy["replaces"], copy["renditions"]) == (str(image_id), {})

"""What the stores promise when a rendition's name is removed, of every adapter and the fake."""

import asyncio
from contextlib import suppress
from dataclasses import replace

import pytest

from common.domain.ids import uuid7
from common.domain.images.image_edit import delete_name
from common.domain.images.rendition import CANCELLATION, AskedBy, ImageStatus
from common.errors import NoSuchRendition, RenditionOfUpload, ResultNotReady, TooManyRenditions
from tests.contract.keyed_images import COPY, new
from tests.support.rows.builders import rendition_of, several
from tests.support.rows.image_stores import HOUR, RESULT, completed


async def named(images, upload, name, processing, room=10):
    return await images.add_rendition(rendition_of(upload, processing, asked_by=AskedBy.NAME), name, HOUR, room)


async def removed(images, image_id, name, kept=None):
    with suppress(NoSuchRendition):
        edit = await images.edit(image_id, lambda edit: delete_name(edit, name, None if kept else edit.names.get(name)))
        return edit and edit.image


async def made(images, upload, name, processing):
    held = await images.claim((await named(images, upload, name, processing)).id, HOUR)
    await images.complete(held.id, held.fence, RESULT)
    return held


async def test_bytes_and_room_are_freed_and_the_version_grows(images):
    upload = await completed(images)
    usage = await images.usage(upload.owner)
    job = await made(images, upload, "thumb", "resize:7")
    before = await images.get(upload.id)
    with pytest.raises(TooManyRenditions):
        await named(images, upload, "other", "resize:8", room=2)

    after = await removed(images, upload.id, "thumb")

    assert after == await images.get(upload.id)
    assert (list(after.named()), len(after.renditions)) == (["default"], 1)
    assert after.version > before.version
    assert after.updated_at >= before.updated_at
    assert await images.usage(upload.owner) == usage
    assert await images.job(job.id) is await images.rendition(upload.id, "resize:7") is None
    assert (await named(images, upload, "thumb", "resize:7", room=2)).id != job.id


async def test_a_running_job_can_no_longer_complete(images):
    upload = await completed(images)
    held = await images.claim((await named(images, upload, "thumb", "resize:7")).id, HOUR)

    after = await removed(images, upload.id, "thumb")

    assert await images.complete(held.id, held.fence, RESULT) is None
    assert await images.get(upload.id) == after


async def test_a_picture_stays_while_another_name_has_it(images):
    upload = await completed(images)
    job = await made(images, upload, "one", "resize:7")
    await named(images, upload, "two", "resize:7")
    await named(images, upload, "alias", upload.rendition.processing)

    await removed(images, upload.id, "alias")
    after = await removed(images, upload.id, "one")

    assert {name: each.id for name, each in after.named().items()} == {"default": upload.id, "two": job.id}


async def test_a_kept_picture_stays_for_links_and_can_be_named_again(images):
    upload = await completed(images)
    job = await made(images, upload, "thumb", "resize:7")
    before = await images.get(upload.id)

    after = await removed(images, upload.id, "thumb", kept="resize:7")

    assert (len(after.renditions), after.version > before.version) == (1, True)
    assert (await images.rendition(upload.id, "resize:7")).result == RESULT
    assert (await named(images, upload, "again", "resize:7")).id == job.id
    assert (await images.get(upload.id)).version > after.version


async def test_the_uploads_first_name_stays_even_if_it_means_another_picture(images):
    upload = (await images.add(several("resize:1", "resize:2"), HOUR)).image
    await named(images, upload, "a", "resize:3")

    with pytest.raises(RenditionOfUpload):
        await removed(images, upload.id, "a")
    assert await removed(images, upload.id, "c") is await removed(images, uuid7(), "a") is None


async def test_another_rendition_of_the_upload_goes_once_it_is_completed(images):
    upload = (await images.add(several("resize:1", "resize:2"), HOUR)).image
    with pytest.raises(ResultNotReady):
        await removed(images, upload.id, "b")
    for rendition in upload.renditions:
        held = await images.claim(rendition.id, HOUR)
        await images.complete(held.id, held.fence, replace(RESULT, key=held.result_key))
    before = await images.get(upload.id)

    await removed(images, upload.id, "b")

    after = await images.get(upload.id)
    assert (list(after.named()), after.status, after.result) == (["a"], ImageStatus.COMPLETED, before.result)
    assert after.version > before.version
    assert await images.rendition(upload.id, "resize:2") is None


async def test_a_failed_rendition_of_the_upload_stays_because_waiting_would_not_help(images):
    upload = (await images.add(several("resize:1", "resize:2"), HOUR)).image
    held = await images.claim(upload.renditions[1].id, HOUR)
    await images.fail(held.id, held.fence, CANCELLATION, HOUR)

    with pytest.raises(RenditionOfUpload, match="Retry the image"):
        await removed(images, upload.id, "b")


async def test_of_concurrent_removals_one_succeeds(images):
    upload = await completed(images)
    await made(images, upload, "thumb", "resize:7")

    results = await asyncio.gather(*(removed(images, upload.id, "thumb") for _ in range(4)))

    assert sum(each is not None for each in results) == 1


async def test_a_copy_stays_the_owners_work(images):
    copy = (await images.add(new("a", copy=COPY), HOUR)).image
    await named(images, copy, "thumb", "resize:7")
    await removed(images, copy.id, "thumb")

    assert await images.is_pinned(copy.id)

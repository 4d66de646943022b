"""`Prefer: wait` on an upload with a token, so that one request gives a link."""

import asyncio
import hashlib

import pytest

from gateway.images.get_image import POLL_SECONDS
from gateway.limits import FILES_IN_MEMORY_BYTES
from tests.support.gateway import ALICE, PICTURE, running, unavailable
from tests.support.polling import eventually
from tests.support.virtual_time import in_virtual_time

WAIT = ALICE | {"Prefer": "wait=20"}
THREE = {"rendition": ["a=resize:1", "b=resize:2", "c=resize:3"]}


def _form(world, path="/api/v1/images", **fields):
    return world.http.post(path, headers=WAIT, files={"image": PICTURE}, data=fields)


async def _direct(world):
    announced = {"size_bytes": len(PICTURE), "sha256": hashlib.sha256(PICTURE).hexdigest()}
    upload = (await world.http.post("/api/v1/uploads", headers=ALICE, json=announced)).json()
    await world.http.put(upload["upload"]["url"], content=PICTURE)
    return await world.http.post(upload["links"]["complete"], headers=WAIT)


async def _waiting(world, request):
    task = asyncio.create_task(request)

    async def waits():
        return bool(world.notifier) or task.done()

    await eventually(waits, "the upload to wait")
    return task


@pytest.mark.parametrize("path", ["/api/v1/images", "/api/v1/upload", "/upload", "direct"])
async def test_one_request_gives_a_link_and_waits_without_a_slot_or_its_file(world, path):
    sending = await _waiting(world, _direct(world) if path == "direct" else _form(world, path))
    limits = world.app.state.gateway.limits
    assert (limits.waits.running, limits.uploads.running, limits.memory.free_bytes) == (1, 0, FILES_IN_MEMORY_BYTES)

    [image_id] = world.images.rows
    await world.complete(image_id)
    await world.notifier.notify(image_id)
    response = await sending

    assert (response.status_code, response.json()["status"]) == (202, "completed")
    assert "/i/" in response.json()["result"]["url"]
    assert (response.headers["Preference-Applied"], response.headers["Location"]) == ("wait=20", f"/api/v1/images/{image_id}")


@in_virtual_time
async def test_an_upload_that_stays_unfinished_lists_all_renditions(world):
    response = await _form(world, **THREE)

    assert (response.status_code, list(response.json()["renditions"])) == (202, ["a", "b", "c"])
    assert (response.headers["Preference-Applied"], response.headers["Retry-After"]) == ("wait=20", "1")


async def test_an_upload_beyond_the_limit_of_waits_is_accepted_at_once():
    async with running(max_concurrent_waits=1) as world:
        async with world.app.state.gateway.limits.waits.slot("bob"):
            response = await _form(world, **THREE)

        assert (response.status_code, list(response.json()["renditions"])) == (202, ["a", "b", "c"])
        assert "Preference-Applied" not in response.headers


@in_virtual_time
@pytest.mark.parametrize(("fields", "name"), [({}, "default"), (THREE, "a")])
async def test_an_outage_during_the_wait_does_not_undo_the_202(world, fields, name):
    world.cache.get = world.images.get = unavailable

    response = await _form(world, **fields)

    assert (response.status_code, response.json()["status"], response.json()["rendition"]) == (202, "uploaded", name)


async def test_a_deletion_during_the_wait_does_not_undo_the_202(world):
    sending = await _waiting(world, _form(world))
    [image_id] = world.images.rows

    await world.get("/api/v1/images/{}", image_id, "DELETE")
    await world.notifier.notify(image_id)

    assert ((await sending).status_code, sending.result().json()["id"]) == (202, str(image_id))


@in_virtual_time
@pytest.mark.parametrize("is_done_before_the_wait", [False, True])
async def test_a_wait_reads_no_row_and_misses_no_completion(world, is_done_before_the_wait):
    read_row, world.images.get = world.images.get, unavailable

    async def complete(*_):
        [image_id] = world.images.rows
        world.images.get = read_row
        await world.complete(image_id)
        await world.cache.put(await read_row(image_id))
        world.images.get = unavailable
        await world.notifier.notify(image_id)

    if is_done_before_the_wait:
        world.queue.publish = complete
    async with asyncio.timeout(POLL_SECONDS / 2):
        sending = await _waiting(world, _form(world))
        if not is_done_before_the_wait:
            await complete()

        assert (await sending).json()["status"] == "completed"

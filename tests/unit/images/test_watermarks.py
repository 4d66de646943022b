"""Whose marks a processing may use, in each way that it comes in, and how a worker gets them."""

import asyncio
from uuid import UUID, uuid4

import pytest

from cli.pictures.renditions.add_to_all import add_to_all
from cli.pictures.renditions.selection import Selection
from common.domain.processings.processing import parse
from common.errors import PictureRefused, RenderInterrupted
from common.ports.blob_store import Bucket
from common.usecases import fetch_file
from common.usecases.fetch_file import MarkFiles
from image_processor_client import LinkSigner, watermark
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.api.gateway import ADMIN, ALICE, BOB, PICTURE, running, slug, unavailable
from tests.support.rows.builders import job
from tests.support.rows.stored_rows import put_back, set_image_columns, take_out
from tests.support.worlds.world import World
from worker.jobs.source_files import SourceFiles


async def of_bob(world):
    return UUID((await world.http.post("/api/v1/upload", headers=BOB, files={"image": PICTURE})).json()["id"])


async def ways_in(world, image_id, steps):
    post = world.http.post
    image = f"/api/v1/images/{image_id}"
    return [
        await world.upload(processing=steps),
        await world.upload(processing="flip", rendition=f"second={steps}"),
        await post("/api/v1/tickets", headers=ALICE, json={"processing": steps}),
        await post(UPLOADS, headers=ALICE, json=announcement(PICTURE, renditions={"a": steps})),
        # For an admin, too, the picture's owner counts.
        await post(f"{image}/links", headers=ADMIN, json={"processing": steps}),
        await world.http.put(f"{image}/renditions/a", headers=ADMIN, json={"processing": steps}),
    ]


async def test_every_way_in_takes_only_the_owners_marks(world):
    image = await world.uploaded(rendition=["a=flip", "b=mirror"])
    own = await world.uploaded()
    deleted = await world.uploaded()
    await world.get("/api/v1/images/{}", deleted, "DELETE")
    wrong = await of_bob(world), deleted, uuid4(), (await world.images.rendition(image, "mirror")).id
    stored = (len(world.images.rows), len(world.blobs.objects))
    details = set()

    for mark in wrong:
        steps = f"{watermark(own)}|{watermark(mark)}"
        for response in [*await ways_in(world, image, steps), await world.http.get(world.settings.link(image, steps))]:
            assert (response.status_code, response.json()["type"].rpartition(":")[2]) == (422, "invalid-processing")
            details.add(response.json()["detail"].replace(str(mark), "ID"))

    assert [detail[:13] for detail in details] == ["watermark:ID:"]
    assert (len(world.images.rows), len(world.blobs.objects)) == stored
    assert [each.status_code for each in await ways_in(world, image, watermark(own))] == [202, 202, 201, 201, 201, 202]


async def test_every_way_in_with_a_picture_counts_the_size_of_the_mark(world):
    image = await world.uploaded()
    mark = await world.uploaded()
    steps = watermark(mark)
    await set_image_columns(world.images, mark, width=16_000, height=16_000)

    responses = [*await ways_in(world, image, steps), await world.http.get(world.settings.link(image, steps))]

    assert [each.status_code for each in responses] == [422, 422, 201, 201, 422, 422, 422]
    assert all("smaller mark" in each.json()["detail"] for each in responses if each.status_code == 422)


async def test_the_size_of_an_svg_mark_does_not_count(world):
    image = await world.uploaded()
    mark = await world.uploaded()
    await set_image_columns(world.images, mark, width=29_700, height=21_000, content_type="image/svg+xml")

    assert [each.status_code for each in await ways_in(world, image, watermark(mark))] == [202, 202, 201, 201, 201, 202]


async def test_a_preset_works_for_the_owner_of_its_mark(world):
    async with running(
        presets={"own": watermark(await world.uploaded()), "bobs": watermark(await of_bob(world))}
    ) as later:
        for mark in world.images.uploads:
            await put_back(later.images, await take_out(world.images, mark))
        assert (await later.upload(rendition="own")).status_code == 202
        assert slug(await later.upload(rendition="bobs")) == (422, "invalid-processing")


async def test_the_operator_adds_a_mark_to_its_owners_images_only(world):
    steps = parse(watermark(await world.uploaded()))
    _ = await of_bob(world)
    adding = add_to_all(world.ports, "marked", steps, world.app.state.gateway.renditions, Selection())
    assert [(each.added, each.refused) async for each in adding][-1] == (1, 1)


@pytest.mark.parametrize("is_large", [False, True])
async def test_a_worker_fetches_a_mark_once_and_gives_it_to_its_owner_only(world, tmp_path, monkeypatch, is_large):
    monkeypatch.setattr(fetch_file, "IN_MEMORY_BYTES", len(PICTURE) - is_large)
    mark = await world.uploaded()
    files = SourceFiles(world.ports, MarkFiles())
    fetch = world.blobs.fetch if is_large else world.blobs.read

    async def once(*arguments):
        world.blobs.fetch = world.blobs.read = unavailable
        return await fetch(*arguments)

    def new_path():
        return tmp_path / str(uuid4())

    world.blobs.fetch = world.blobs.read = once
    found = await asyncio.gather(*(files.mark(job(owner="alice"), mark, new_path) for _ in range(3)))
    with pytest.raises(PictureRefused):
        await files.mark(job(owner="bob"), mark, new_path)

    assert [each.read_bytes() if is_large else each for each in found] == [PICTURE] * 3


async def test_the_mark_that_was_unused_for_longest_is_fetched_and_checked_again(world, monkeypatch):
    monkeypatch.setattr(fetch_file, "MAX_CACHED_BYTES", 2 * len(PICTURE))
    (first, second, third), files = (
        [(await world.images.get(await world.uploaded())).raw_object for _ in range(3)],
        MarkFiles(),
    )
    for mark in (first, second, first, third):
        await files.fetch(world.ports, mark, pytest.fail)
    world.blobs.objects.update(dict.fromkeys(world.blobs.objects, b"something else"))

    await files.fetch(world.ports, first, pytest.fail)
    with pytest.raises(RenderInterrupted):
        await files.fetch(world.ports, second, pytest.fail)


@pytest.mark.parametrize("lost", ["row", "file"])
async def test_a_waiting_job_fails_if_its_watermark_is_gone(tmp_path, lost):
    world = World(tmp_path)
    mark = await world.submit()
    image = await world.submit(world.upload_of(b"photo", processing=parse(watermark(mark.id))))
    if lost == "row":
        await take_out(world.images, mark.id)
    else:
        await world.blobs.delete(Bucket.RAW, mark.raw_key)

    failure = (await world.process(image)).failure

    assert failure.code == "source-missing"
    assert str(mark.id) in failure.detail


def test_the_client_writes_the_steps():
    mark = uuid4()
    signer = LinkSigner("http://gateway", "ab" * 16)
    srcset = signer.srcset(mark, [40], watermark(mark, scale=1 / 3), ratio=2, position="auto")
    assert srcset.endswith(f"/resize:40x20:fill:auto/watermark:{mark}:bottom-right:0.333:1 40w")
    with pytest.raises(ValueError, match="fractions"):
        watermark(mark, opacity=50)
    with pytest.raises(ValueError, match="its id"):
        watermark("logo.png")
    with pytest.raises(ValueError, match="ratio"):
        signer.srcset(mark, [40], position="auto")


@pytest.mark.parametrize("ratio", [16 / 9, "16:9", "16 / 9", "16x9", "1.778:1", "1.778"])
def test_the_client_takes_a_ratio_and_a_point_as_people_write_them(ratio):
    mark = uuid4()
    signer = LinkSigner("http://gateway", "ab" * 16)
    srcset = signer.srcset(mark, [160], watermark(mark, (1, 0)), ratio=ratio, position=(1 / 3, 0.7))
    assert srcset.endswith(f"/resize:160x90:fill:0.333x0.7/watermark:{mark}:1x0:0.2:1 160w")


@pytest.mark.parametrize("ratio", [0, -1, float("nan"), float("inf"), "wide", "", "16:0", "16:", "-16:-9", "1:2:3"])
def test_the_client_signs_no_link_with_a_wrong_ratio(ratio):
    with pytest.raises(ValueError, match="ratio above 0"):
        LinkSigner("http://gateway", "ab" * 16).srcset(uuid4(), [160], ratio=ratio)


@pytest.mark.parametrize("point", [(30, 70), (0.5,), ("top", "left")])
def test_the_client_writes_no_wrong_point(point):
    with pytest.raises(ValueError, match="two fractions"):
        watermark(uuid4(), point)

"""The owner's work makes a source's copy durable.

Readers cope with files that are only in a folder, or lost.
"""

import os
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from unittest.mock import AsyncMock, patch
from uuid import UUID

import pytest
from structlog.testing import capture_logs

from cli.one_process.check_objects import check_objects
from cli.pictures.renditions.add_to_all import ORIGIN_UNREACHABLE, add_to_all
from cli.pictures.renditions.selection import Selection
from common.adapters.configured_sources import ConfiguredSources
from common.adapters.origins.folder import FolderOrigin
from common.domain.delivery.link import link_path
from common.domain.processings.processing import parse
from common.errors import FileLost
from common.ports.blob_store import CHUNK_BYTES, Bucket
from gateway.images.copy_files import opened_in_folder, read_start
from tests.support.api.archives import files_in, url_of
from tests.support.api.gateway import ALICE
from tests.support.by_path.sources import CAT, KEY, NEW, OLD, images, made, shop, shown, signed
from tests.support.files.pictures import photo_jpeg
from worker.upkeep.sweep import sweep

SIZE = "resize:32"
WORK = {
    "tags": lambda http, image: http.patch(f"/api/v1/images/{image}", json={"tags": ["cat"]}, headers=ALICE),
    "metadata": lambda http, image: http.patch(
        f"/api/v1/images/{image}", json={"metadata": {"alt": "A cat"}}, headers=ALICE
    ),
    "focus": lambda http, image: http.patch(f"/api/v1/images/{image}", json={"focus": [0, 0]}, headers=ALICE),
    "issued link": lambda http, image: http.post(
        f"/api/v1/images/{image}/links", json={"processing": SIZE}, headers=ALICE
    ),
    "name": lambda http, image: http.put(
        f"/api/v1/images/{image}/renditions/small", json={"processing": SIZE}, headers=ALICE
    ),
    "served link": lambda http, image: http.get(link_path(KEY, image, SIZE, None)),
}
LARGE = OLD + bytes(range(251)) * 800


async def new_copy(world):
    """Returns its id, and the place of its original."""
    await shown(world)
    image = UUID((await images(world))[0]["id"])
    return image, (Bucket.RAW, str(image))


@asynccontextmanager
async def folder_shop(folder):
    """Has a copy of `world.file`, which is several chunks long."""
    async with shop(origin=str(folder)) as world:
        world.origin = world.ports.origins["shop"] = FolderOrigin(folder, 60)
        world.file = folder / "cat.jpg"
        world.file.write_bytes(LARGE)
        (folder / "other").touch()
        try:
            world.image, world.original = await new_copy(world)
            yield world
        finally:
            await world.origin.close()


def damage_unnoticed(file):
    """Changes the last byte, but neither the size nor the time."""
    before = file.stat()
    with file.open("r+b") as opened:
        opened.seek(-1, os.SEEK_END)
        opened.write(b"!")
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))


def unmount(file):
    for each in file.parent.iterdir():
        each.unlink()


def download(world, image):
    return world.get(f"/api/v1/images/{image}/original")


async def download_zip(world, image):
    return await world.http.get(await url_of(world, ids=[str(image)]))


def ask(world, work, image):
    return (
        {"original": download, "zip": download_zip}[work](world, image)
        if work not in WORK
        else WORK[work](world.http, image)
    )


def lose(world, place, how):
    objects = world.ports.blobs.objects
    content = objects.pop(place)
    if how != "missing":
        objects[place] = (
            content[:5]
            if how == "cut"
            else content[:40].ljust(len(content), b"\0")
            if how == "end"
            else bytes(len(content))
        )


@pytest.mark.parametrize("work", WORK)
async def test_the_owners_work_syncs_what_it_needs(work):
    async with shop() as world:
        image, original = await new_copy(world)
        assert original in world.ports.blobs.unsynced

        assert (await WORK[work](world.http, image)).is_success

        assert original not in world.ports.blobs.unsynced


@pytest.mark.parametrize("work", WORK)
async def test_an_upload_is_durable_without_further_calls(work):
    async with shop() as world:
        await world.uploaded(content=OLD, processing="none")
        with patch.multiple(world.ports.blobs, sync=AsyncMock(), head=AsyncMock()):
            assert (await WORK[work](world.http, UUID((await images(world))[0]["id"]))).is_success
            assert world.ports.blobs.sync.call_count == world.ports.blobs.head.call_count == 0
        assert world.ports.blobs.unsynced == set()


async def test_a_mark_that_was_drawn_is_synced():
    async with shop() as world:
        world.origin.files["logo.jpg"] = photo_jpeg(20, 10)
        await shown(world, "/s/shop/logo.jpg?w=10")
        logo = Bucket.RAW, (await images(world))[0]["id"]

        await shown(world, signed(f"{CAT}?w=32&mark=logo.jpg"))

        assert logo in world.ports.blobs.objects.keys() - world.ports.blobs.unsynced


@pytest.mark.parametrize("work", ["issued link", "served link", "name", "upload", "ticket"])
async def test_a_copy_that_the_owner_uses_as_a_watermark_outlasts_a_404(work):
    async with shop(max_age=0) as world:
        logo, original = await new_copy(world)
        image = await world.uploaded(processing="none")
        steps = f"{SIZE}|watermark:{logo}"
        url = f"/api/v1/images/{image}"
        body = {"json": {"processing": steps}, "headers": ALICE}
        requests = {
            "issued link": lambda: world.http.post(f"{url}/links", **body),
            "served link": lambda: world.http.get(link_path(KEY, image, parse(steps).canonical, None)),
            "name": lambda: world.http.put(f"{url}/renditions/marked", **body),
            "upload": lambda: world.upload(processing=steps),
            "ticket": lambda: world.http.post("/api/v1/tickets", **body),
        }
        assert (await requests[work]()).is_success

        del world.origin.files["cat.jpg"]
        assert (await world.http.get(f"{CAT}?w=32")).status_code == 404

        assert (
            await world.http.get(link_path(KEY, image, parse(f"{steps}|grayscale").canonical, None))
        ).status_code == 200
        assert original not in world.ports.blobs.unsynced


@pytest.mark.slow
@pytest.mark.parametrize("how", ["missing", "cut", "end"])
@pytest.mark.parametrize("work", ["tags", "original"])
async def test_a_lost_file_is_fetched_again(work, how):
    async with shop() as world:
        image, original = await new_copy(world)
        lose(world, original, how)

        assert (await ask(world, work, image)).is_success

        assert world.ports.blobs.objects[original] == OLD
        assert original not in world.ports.blobs.unsynced


@pytest.mark.parametrize("work", [*WORK, "original"])
async def test_a_lost_copy_whose_file_has_changed_is_refused_and_replaced(work):
    async with shop() as world:
        image, original = await new_copy(world)
        lose(world, original, "missing")
        world.origin.files["cat.jpg"] = NEW

        response = await ask(world, work, image)

        assert (response.status_code, "by its path" in response.json()["detail"]) == (404, True)
        assert await shown(world) == made(NEW, f"{SIZE}|quality:80")
        assert (await download(world, (await images(world))[0]["id"])).content == NEW


@pytest.mark.parametrize("work", [*WORK, "watermark", "ticket"])
async def test_the_owners_work_stores_a_folders_file(tmp_path, work):
    async with folder_shop(tmp_path) as world:
        assert world.original not in world.ports.blobs.objects
        marked = f"{SIZE}|watermark:{world.image}"

        if work == "watermark":
            response = await world.upload(processing=marked)
        elif work == "ticket":
            response = await world.http.post("/api/v1/tickets", json={"processing": marked}, headers=ALICE)
        else:
            response = await ask(world, work, world.image)

        assert response.is_success
        assert world.original not in world.ports.blobs.unsynced
        world.file.write_bytes(NEW)
        assert (await download(world, world.image)).content == LARGE


async def test_a_folders_file_is_sent_without_being_stored(tmp_path):
    async with folder_shop(tmp_path) as world:
        url = f"/api/v1/images/{world.image}/original"
        os.utime(world.file, (1, 1))

        assert (await download(world, world.image)).content == LARGE
        assert (await world.http.head(url, headers=ALICE)).headers["Content-Length"] == str(len(LARGE))
        for first, last in (
            (0, 0),
            (5, CHUNK_BYTES - 1),
            (CHUNK_BYTES - 1, 2 * CHUNK_BYTES),
            (CHUNK_BYTES, len(LARGE) - 1),
        ):
            part = await world.http.get(url, headers=ALICE | {"Range": f"bytes={first}-{last}"})
            assert (part.status_code, part.content) == (206, LARGE[first : last + 1])
        assert files_in((await download_zip(world, world.image)).content) == {"cat.jpg": LARGE}
        assert world.original not in world.ports.blobs.objects


@pytest.mark.parametrize("work", ["original", "zip", "tags"])
@pytest.mark.parametrize(
    ("change", "status"),
    [(os.unlink, 404), (lambda file: file.write_bytes(NEW), 404), (damage_unnoticed, 404), (unmount, 502)],
)
async def test_a_folders_file_that_has_changed_is_neither_sent_nor_stored(tmp_path, work, change, status):
    async with folder_shop(tmp_path) as world:
        change(world.file)

        assert (await ask(world, work, world.image)).status_code == status

        assert world.original not in world.ports.blobs.objects
        assert len(await images(world)) == (status == 502)


async def test_a_download_ends_before_bytes_that_have_changed_meanwhile(tmp_path):
    async with folder_shop(tmp_path) as world:
        copy = await world.ports.images.get(world.image)
        async with opened_in_folder(world.ports, copy, range(len(LARGE))) as blob:
            damage_unnoticed(world.file)

            assert b"".join([await anext(blob.chunks) for _ in range(3)]) == LARGE[: 3 * CHUNK_BYTES]
            with pytest.raises(FileLost):
                await anext(blob.chunks)


@pytest.mark.parametrize("lacking", ["folder", "source"])
async def test_adding_to_all_without_the_folder_says_why_and_keeps_the_copy(tmp_path, lacking):
    async with folder_shop(tmp_path) as world:
        await world.uploaded(processing="none")
        unmount(world.file)
        ports = replace(world.ports, sources=ConfiguredSources([])) if lacking == "source" else world.ports

        with capture_logs() as logs:
            adding = add_to_all(ports, "small", parse(SIZE), world.app.state.gateway.renditions, Selection())
            *_, progress = [each async for each in adding]

        assert (progress.added, progress.refused, len(await images(world))) == (1, 1, 2)
        assert ORIGIN_UNREACHABLE in [each.get("detail") for each in logs]


async def test_an_unstored_copy_is_no_loss(tmp_path):
    async with folder_shop(tmp_path) as world:
        pause = AsyncMock(return_value=True)

        assert (await sweep(world.ports, timedelta(0), pause)).without_object == []
        assert (await check_objects(world.ports)).lost == ()


async def test_a_copy_that_loses_its_file_keeps_the_owners_work():
    async with shop() as world:
        image, original = await new_copy(world)
        await WORK["tags"](world.http, image)
        lose(world, original, "missing")
        del world.origin.files["cat.jpg"]

        response = await WORK["name"](world.http, image)

        assert (response.status_code, "by its path" in response.json()["detail"]) == (404, True)
        world.origin.files["cat.jpg"] = OLD
        assert await shown(world) == made(OLD, f"{SIZE}|quality:80")
        assert [(each["id"], each["tags"]) for each in await images(world)] == [(str(image), ["cat"])]
        assert (await WORK["name"](world.http, image)).is_success


async def test_an_uploads_size_is_made_once_its_file_is_back(monkeypatch):
    monkeypatch.setattr("gateway.sources.recent_failures.FAILURE_SECONDS", 0)
    async with shop() as world:
        await world.uploaded(content=OLD, processing="none", key="shop/cat.jpg")
        original = Bucket.RAW, (await images(world))[0]["id"]
        lose(world, original, "missing")
        assert (await world.http.get(f"{CAT}?w=32")).status_code == 409

        world.ports.blobs.objects[original] = OLD

        assert await shown(world) == made(OLD, f"{SIZE}|quality:80")


async def test_a_cut_copy_is_fetched_again_when_its_header_is_read():
    async with shop() as world:
        image, original = await new_copy(world)
        lose(world, original, "cut")

        assert await read_start(world.ports, await world.ports.images.get(image), 20) == OLD[:20]


async def test_a_cut_upload_is_not_sent():
    async with shop() as world:
        await world.uploaded(content=OLD, processing="none")
        image = (await images(world))[0]["id"]
        lose(world, (Bucket.RAW, image), "cut")

        assert (await world.get(f"/api/v1/images/{image}/original")).status_code == 404


@pytest.mark.parametrize("is_linked", [False, True])
async def test_the_sweep_reports_a_lost_copy_only_if_it_has_the_owners_work(is_linked):
    async with shop() as world:
        image, _ = await new_copy(world)
        if is_linked:
            await WORK["issued link"](world.http, image)
        world.ports.blobs.objects.clear()

        found = await sweep(world.ports, timedelta(0), AsyncMock(return_value=True))

        assert (found.without_object, found.is_doubtful) == ([image] if is_linked else [], False)

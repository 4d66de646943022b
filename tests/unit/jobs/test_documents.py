"""How workers share the pages of a long document, and what that costs."""

import asyncio
import json
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import UTC, datetime
from unittest.mock import Mock

from common.config.settings import load
from common.domain.events.event import Event, EventType
from common.domain.ids import uuid7
from common.domain.images.image import Image, Priority, Retention, Upload
from common.domain.jobs.job import PAGES_PER_CLAIM
from common.formats import Format, Limits, tiff_pages
from common.formats.header import FileBytes
from common.usecases.describe_event import describe_event
from gateway.images.fetch_content import find_rendition
from gateway.images.get_image import get_image, wait_until_final
from tests.support.files.tiff_documents import THREE_PAGES, page, tiff_of
from tests.support.rows.store_image import store_image
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.world import ALICE, BOB, STALE, ScriptedRenderer, World
from worker.app import run_worker
from worker.pool.last_picture import LastPicture

PAGE_SECONDS = 0.02


async def document(world, pages):
    names = {f"text-{number}": f"page:{number}|grayscale" for number in range(1, pages + 1)}
    file = {name: getattr(world.upload, name) for name in ("filename", "size_bytes", "sha256", "width", "height")}
    upload = Upload(
        id=uuid7(), owner="alice", content_type="application/pdf", request_id="1", pages=pages, names=names, **file
    )
    image = Image.new(upload, dict.fromkeys(names.values(), 0), Priority.NORMAL, datetime.now(UTC))
    return await store_image(world.ports, image, world.upload.path, STALE, None, None)


@asynccontextmanager
async def workers(ports, count, page_seconds=PAGE_SECONDS):
    stop = asyncio.Event()
    renderers = [ScriptedRenderer() for _ in range(count)]
    for renderer in renderers:
        renderer.meanwhile = lambda: asyncio.sleep(page_seconds)
    settings = load(worker_processes=1)
    tasks = [asyncio.create_task(run_worker(settings, ports, each, stop, with_health=False)) for each in renderers]
    try:
        yield renderers
    finally:
        stop.set()
        await asyncio.gather(*tasks)


async def finished(ports, image, principal=ALICE):
    image = await wait_until_final(ports, lambda: get_image(ports, principal, image.id), image.id, 60)
    assert image.status == "completed"


@in_virtual_time
async def test_workers_share_a_document_and_fetch_it_once_each(tmp_path):
    world = World(tmp_path)
    ports = replace(world.ports, blobs=Mock(wraps=world.blobs))
    async with workers(ports, 2) as renderers:
        await finished(ports, await document(world, 64))

    assert sum(each.calls for each in renderers) == 64
    assert min(each.calls for each in renderers) >= 24
    assert ports.blobs.read.call_count == 2


@in_virtual_time
async def test_a_document_holds_up_no_other_account(tmp_path):
    world = World(tmp_path)
    async with workers(world.ports, 1, page_seconds=0.4):
        long = await document(world, 40)
        await asyncio.sleep(0.1)
        began = now()
        await finished(world.ports, await world.submit(principal=BOB), BOB)

        assert now() - began < 2
        await finished(world.ports, long)


@in_virtual_time
async def test_more_pages_dont_make_anybody_read_the_whole_image_more_often(tmp_path):
    reads = []
    for pages in (4 * PAGES_PER_CLAIM, 12 * PAGES_PER_CLAIM):
        world = World(tmp_path)
        ports = replace(world.ports, images=Mock(wraps=world.ports.images), cache=Mock(wraps=world.cache))
        async with workers(ports, 1):
            image = await document(world, pages)
            await finished(ports, image)
        for name in image.names:
            assert (await find_rendition(ports, ALICE, image.id, name)).result
        writes = ports.cache.put.call_count + ports.cache.put_and_notify.call_count
        reads.append((ports.images.get.call_count, writes, ports.cache.get.call_count))

    assert reads[0] == reads[1]


async def test_a_long_documents_event_has_only_its_first_page(tmp_path):
    world = World(tmp_path)
    image = await document(world, 101)
    event = Event(
        id=uuid7(),
        type=EventType.IMAGE_COMPLETED,
        image_id=image.id,
        row_id=image.id,
        owner="alice",
        created_at=world.now,
    )

    async def data(max_renditions):
        return json.loads(await describe_event(world.ports, event, str, Retention(), (), max_renditions))["data"]

    short = await data(100)
    assert (list(short["renditions"]), short["omitted_pages"]) == (["text-1"], 100)
    whole = await data(101)
    assert len(whole["renditions"]) == 101
    assert "omitted_pages" not in whole


def test_a_render_process_reads_a_document_once():
    last = LastPicture()
    files = iter([b"first", b"second", b"third"])

    kept = [last.keep_document(sha256, lambda: next(files)) for sha256 in ("a", "a", "b", "", "b")]

    assert [each and each.content for each in kept] == [b"first", b"first", b"second", None, b"third"]


def test_a_kept_tiffs_chain_is_followed_once(monkeypatch):
    content = tiff_of(*(page((width, 1)) for width in range(1, 31)))
    monkeypatch.setattr(tiff_pages, "pages_of", Mock(wraps=tiff_pages.pages_of))

    def width_of(file, number):
        return tiff_pages.size_in(tiff_pages.find_page(FileBytes(Format.TIFF, file, Limits()), number))[0]

    with tiff_pages.remembering_pages(tiff_pages.KeptDocument(content)):
        assert [width_of(content, number) for number in range(1, 31)] == list(range(1, 31))
        assert tiff_pages.pages_of.call_count == 1
        assert width_of(THREE_PAGES, 2) == 60

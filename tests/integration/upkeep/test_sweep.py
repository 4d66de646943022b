"""The sweep on real stores: PostgreSQL with MinIO, and SQLite with files."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from common.adapters.files.store import FileBlobStore
from common.adapters.minio import MinioBlobStore
from common.config.settings import Settings
from common.domain.ids import uuid7
from common.domain.images.image import Image
from common.domain.images.rendition import FailureCode, ImageStatus
from common.domain.images.retention_rule import AnnouncedRule
from common.domain.images.set_aside import parse_key
from common.errors import PictureRefused, Unavailable
from common.ports import Ports
from common.ports.blob_store import BlobStore, Bucket
from common.ports.store_slots import no_slot
from common.usecases.finish_deletion import finish_due_deletions
from gateway.images.delete_image import delete_image
from tests.support.polling import eventually
from tests.support.servers.databases import execute, opened
from tests.support.servers.sockets import Server, free_port, proxy_to
from tests.support.worlds.world import ALICE, World
from worker.app import upkeep_policy
from worker.upkeep.do_chores import do_chores
from worker.upkeep.expire_images import expire_images
from worker.upkeep.survey import Findings
from worker.upkeep.sweep import sweep

NO_TIME = timedelta(0)
# Longer than an upload takes here.
GRACE = timedelta(seconds=1)
CLIENTS = 6


class OwnBuckets(MinioBlobStore):
    """In a bucket of this test's own: others' objects would all be superfluous."""

    def __init__(self, settings: Settings, endpoint: str) -> None:
        keys = (settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value())
        self._name = f"test-{uuid4().hex[:16]}"
        super().__init__(
            endpoint, *keys, settings.minio_region, 20, locations={each: (self._name, f"{each}/") for each in Bucket}
        )

    @no_slot
    async def remove(self) -> None:
        """Once it is empty."""
        await self._s3.document(await self._s3.request("DELETE", self._bucket_url("DELETE", self._name), {}))


@dataclass
class Installation:
    """What alice and a worker do to it."""

    world: World
    ports: Ports

    async def upload(self) -> Image:
        return await self.world.submit(ports=self.ports)

    async def image_in(self, status: ImageStatus) -> Image:
        image = await self.upload()
        if status is ImageStatus.PROCESSING:
            await self.ports.jobs.claim(image.id, timedelta(hours=1))
        elif status.is_final:
            self.world.renderer.error = (
                PictureRefused(FailureCode.CORRUPT_IMAGE, "no") if status is ImageStatus.FAILED else None
            )
            await self.world.process(image, self.ports)
            self.world.renderer.error = None
        return await self.now(image)

    async def now(self, image: Image) -> Image:
        found = await self.ports.images.get(image.id)
        assert found is not None
        return found

    async def litter(self, bucket: Bucket, key: str) -> tuple[Bucket, str]:
        await self.ports.blobs.put(bucket, key, self.world.upload.path, "image/jpeg")
        return bucket, key

    async def left(self) -> set[tuple[Bucket, str]]:
        return {(bucket, key) for bucket, key in await self.objects() if not parse_key(key)}

    async def objects(self) -> set[tuple[Bucket, str]]:
        return {(bucket, key) for bucket in Bucket async for key in self.ports.blobs.keys(bucket)}

    async def swept(self, grace: timedelta = NO_TIME) -> Findings:
        async def pause(seconds: float) -> bool:
            await asyncio.sleep(seconds)
            return True

        return await sweep(self.ports, grace, pause)


@pytest.fixture(params=["database", "sqlite_url"], ids=["postgres-minio", "sqlite-files"])
def url(request: pytest.FixtureRequest) -> str:
    found: str = request.getfixturevalue(request.param)
    return found


@pytest.fixture
async def installation(
    url: str, settings: Settings, request: pytest.FixtureRequest, tmp_path: Path
) -> AsyncIterator[Installation]:
    world = World(tmp_path)
    async with AsyncExitStack() as stack:
        blobs: BlobStore
        if url.startswith("sqlite"):
            blobs = FileBlobStore(tmp_path / "blobs")
        else:
            await execute(url, "TRUNCATE renditions, images, deletions, idempotency_keys, chores")
            blobs = OwnBuckets(settings, request.getfixturevalue("minio_endpoint"))
            stack.push_async_callback(blobs.close)
            stack.push_async_callback(blobs.remove)
        await blobs.check()
        images = await stack.enter_async_context(opened(url, 8, 20))
        installation = Installation(world, replace(world.ports, **images.ports, blobs=blobs))
        yield installation
        for bucket, key in await installation.objects():
            await blobs.delete(bucket, key)


async def test_only_orphaned_objects_are_removed(installation: Installation) -> None:
    # given images in every state, one that was deleted, and what crashes have left between them
    images = [await installation.image_in(status) for status in ImageStatus]
    deleted = await installation.image_in(ImageStatus.COMPLETED)
    await delete_image(installation.ports, ALICE, deleted.id)
    mine = await installation.left()
    assert len(mine) == len(images) + 1
    foreign = await installation.litter(Bucket.RAW, f"notes-of-{uuid7()}")
    stray = {
        await installation.litter(Bucket.RAW, str(uuid7())),
        await installation.litter(Bucket.RAW, str(deleted.id)),
        await installation.litter(Bucket.PROCESSED, f"{uuid7()}/1"),
        *[await installation.litter(Bucket.PROCESSED, f"{row.id}/9") for row in images if row.status.is_final],
    }

    found = await installation.swept()

    assert set(found.superfluous) == stray
    assert found.set_aside == {key for bucket, key in stray if bucket is Bucket.RAW} - {str(deleted.id)}
    assert len(await installation.objects() - await installation.left()) == 1
    assert (found.foreign, found.without_object, found.is_doubtful) == (1, [], False)
    assert await installation.left() == mine | {foreign}
    assert (await installation.swept()).superfluous == []


async def test_a_final_image_whose_object_is_gone_is_told_and_stays(installation: Installation) -> None:
    done = await installation.image_in(ImageStatus.COMPLETED)
    whole = await installation.image_in(ImageStatus.COMPLETED)
    await installation.ports.blobs.delete(Bucket.PROCESSED, done.result.key)

    found = await installation.swept()

    assert found.without_object == [done.id]
    assert [await installation.now(row) for row in (done, whole)] == [done, whole]


@pytest.mark.slow
async def test_sweeping_on_and_on_takes_nothing_from_clients_and_workers(
    installation: Installation, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two sweepers over uploads, renders and deletions without end, and what was swept was nobody's."""
    add = installation.ports.images.add

    async def add_slowly(*arguments: Any, **options: Any) -> Image:
        await asyncio.sleep(0.2)
        return await add(*arguments, **options)

    monkeypatch.setattr(installation.ports.images, "add", add_slowly)
    stop = asyncio.Event()
    kept: list[Image] = []
    strays = [await installation.litter(Bucket.RAW, str(uuid7())) for _ in range(20)]

    async def client(number: int) -> None:
        while not stop.is_set():
            image = await installation.upload()
            await installation.world.process(image, installation.ports)
            if len(kept) % 3 == number % 3:
                await delete_image(installation.ports, ALICE, image.id)
            else:
                kept.append(image)

    async def sweeper() -> None:
        end = time.monotonic() + 2
        while time.monotonic() < end:
            # Longer than an upload takes on a busy machine.
            await installation.swept(5 * GRACE)

    async def enough() -> bool:
        return len(kept) > CLIENTS

    async with asyncio.TaskGroup() as group:
        clients = [group.create_task(client(number)) for number in range(CLIENTS)]
        await asyncio.gather(sweeper(), sweeper(), eventually(enough, "the clients to have uploaded some"))
        stop.set()
        await asyncio.gather(*clients)

    await finish_due_deletions(installation.ports)
    left = await installation.left()
    assert not left & set(strays)
    jobs = [await installation.ports.images.job(row.id) for row in kept]
    expected = {
        place
        for job in jobs
        for place in ((Bucket.RAW, job.original.raw_key), (Bucket.PROCESSED, job.rendition.result.key))
    }
    assert left == expected
    found = await installation.swept()
    assert (found.superfluous, found.without_object) == ([], [])


async def test_a_database_outage_during_the_grace_period_costs_nothing(installation: Installation) -> None:
    stray = await installation.litter(Bucket.RAW, str(uuid7()))
    async with opened(f"postgresql://u:p@127.0.0.1:{free_port()}/d") as unavailable:
        # given that the rows could still be gone through
        with pytest.raises(Unavailable):
            await replace(installation, ports=replace(installation.ports, images=unavailable.ports["images"])).swept()
    assert stray in await installation.left()


async def test_an_expired_image_is_removed_with_all_its_data(installation: Installation) -> None:
    images = [await installation.image_in(status) for status in ImageStatus]
    # nobody can set a database's clock: they are as old as this test
    assert await expire_images(installation.ports, timedelta(hours=1)) == 0

    assert await expire_images(installation.ports, NO_TIME) == 2
    await finish_due_deletions(installation.ports)

    left = {key.partition("/")[0] for _, key in await installation.left()}
    assert left == {str(row.id) for row in images if not row.status.is_final}
    assert [row.id for row in await installation.ports.upkeep.scan(None, 10)] == [
        row.id for row in images if not row.status.is_final
    ]


async def test_retention_keeps_the_marks_that_presets_name(installation):
    *marks, _ = [await installation.image_in(ImageStatus.COMPLETED) for _ in range(4)]
    presets = {
        "one": f"watermark:{marks[0].id.hex.upper()}",
        "two": f"watermark:{marks[1].id}:top|watermark:{marks[2].id}",
    }
    policy = upkeep_policy(Settings.model_construct(presets=presets, retention_days=1e-9, sweep_grace_seconds=0))
    [rule] = policy.retention_rules
    await installation.ports.retention.record_rule(AnnouncedRule(rule, datetime.now(UTC) - timedelta(days=2)))

    await do_chores(installation.ports, policy)
    await finish_due_deletions(installation.ports)

    assert {key for bucket, key in await installation.left() if bucket is Bucket.RAW} == {
        mark.raw_key for mark in marks
    }
    assert [row.id for row in await installation.ports.upkeep.scan(None, 10)] == [mark.id for mark in marks]


@pytest.mark.parametrize("url", ["database"], indirect=True)
async def test_a_stalled_write_that_lands_after_the_deletion_is_swept(installation, settings, minio_endpoint):
    ports = installation.ports
    keys = (settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value())
    stalled = []

    async def stall_first(reader, writer):
        if stalled:
            await proxy_to("127.0.0.1", port)(reader, writer)
        else:
            stalled.append(asyncio.create_task(reader.read()))
            await stalled[0]

    port = int(minio_endpoint.rpartition(":")[2])
    async with Server(stall_first) as server, AsyncExitStack() as stack:
        far = MinioBlobStore(server.address, *keys, settings.minio_region, 4, locations=ports.blobs._locations)
        stack.push_async_callback(far.close)
        image = await installation.world.submit(ports=replace(ports, blobs=far))
        await delete_image(ports, ALICE, image.id)
        assert await installation.left() == set()
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        stack.callback(writer.close)
        writer.write(await stalled[0])
        await reader.readline()

    assert await installation.left() == {(Bucket.RAW, image.raw_key)}
    await installation.swept()
    assert await installation.objects() == set()

"""What is promised of every image, held against all that is in a World.

It is checked by a client that remembers each response, by a reader that remembers what it saw, and by the rows'
history.
"""

from collections import Counter
from datetime import timedelta
from itertools import pairwise
from uuid import UUID

from common.domain.images.image import Image
from common.domain.images.rendition import FailureCode, ImageStatus
from common.domain.images.set_aside import parse_key
from common.domain.jobs.job import Job, RetryPolicy
from common.domain.jobs.message import decode
from common.domain.jobs.report import Tally
from common.errors import ImageNotFound
from common.ports.blob_store import Bucket
from common.usecases.finish_deletion import finish_due_deletions
from gateway.images.get_image import get_image
from tests.support.rows.caches import known
from tests.support.worlds.world import ADMIN, ALICE, BOB, STALE, World, rendered
from worker.jobs.dispatch_due import DispatchPolicy, dispatch_due, refill_queues
from worker.upkeep.find_stranded_jobs import find_stranded_jobs
from worker.upkeep.sweep import sweep

UPLOADED, QUEUED, PROCESSING, COMPLETED, FAILED = ImageStatus
# The last is the operator's: sent again.
TRANSITIONS = {
    (UPLOADED, QUEUED),
    (UPLOADED, PROCESSING),
    (QUEUED, PROCESSING),
    (PROCESSING, QUEUED),
    (PROCESSING, PROCESSING),
    *((status, final) for status in (QUEUED, PROCESSING) for final in (COMPLETED, FAILED)),
    (FAILED, QUEUED),
}
# Longer than a lease, a hold, or any entry of the cache that may change by itself.
STEP = timedelta(seconds=31)


class Promises:
    """The client was told of `accepted`, with what was uploaded, and `deleted`; `doomed` may be deleted.

    An admin was told of a hold on each of `held`, and hasn't asked to end it since.

    An operator may have sent any image again where `is_redriven`. A good picture may fail only where so many of its
    attempts ended without its fault as `retry` allows.
    """

    def __init__(self, world: World, retry: RetryPolicy) -> None:
        self.world = world
        world.images.record_history()
        self.retry = retry
        self.accepted: dict[UUID, bytes] = {}
        self.deleted: set[UUID] = set()
        self.doomed: set[UUID] = set()
        self.held: set[UUID] = set()
        self.is_redriven = False
        self._only_copies: dict[UUID, Job] = {}
        self._shown: dict[UUID, Image] = {}

    async def read(self, image_id: UUID) -> Image | None:
        """Through the cache.

        Nobody who asks later is shown less.
        """
        try:
            image = await get_image(self.world.ports, ADMIN, image_id)
        except ImageNotFound:
            assert image_id in self.deleted | self.doomed or image_id not in self.accepted, "an accepted image is gone"
            return None
        assert image_id not in self.deleted
        before = self._shown.get(image_id)
        assert before is None or image.version > before.version or image == before, f"{before} and then {image}"
        self._shown[image_id] = image
        return image

    def check_kept_files(self) -> None:
        """No held file is ever missing, and no finished picture of an image without its original is freed."""
        uploads = self.world.images.uploads
        objects = self.world.blobs.objects
        for image_id in self.held:
            assert uploads[image_id].hold
        for upload in uploads.values():
            if upload.hold and upload.has_original:
                assert (Bucket.RAW, upload.raw_key) in objects, "a held file is missing"

        jobs = {job_id: row.job for job_id, row in self.world.images.rows.items()}
        for job_id, before in self._only_copies.items():
            if before.image_id in uploads and not uploads[before.image_id].has_original:
                assert jobs[job_id].rendition.result == before.rendition.result
                assert (Bucket.PROCESSED, before.rendition.result.key) in objects, "an only copy is missing"
        self._only_copies = {
            job_id: job for job_id, job in jobs.items() if job.rendition.result and not job.original.has_original
        }

    def check_history(self) -> None:
        for states in self.world.images.history.values():
            for before, after in pairwise(states):
                old, new = before.rendition, after.rendition
                assert new.version == old.version + 1
                assert (old.status, new.status) in TRANSITIONS
                fence = before.fence + (new.status is PROCESSING or old.status.is_final)
                assert after.fence == fence
                if old.status is PROCESSING is new.status:
                    assert after.was_due <= new.updated_at, "taken from a worker whose lease runs"
                if new.status is COMPLETED:
                    assert new.result
                    assert new.result.key[:-12] == f"{new.id}/{fence}", "completed by a worker that had lost it"
                if old.status.is_final:
                    assert new.attempts == 0
                    assert self.is_redriven

    async def until_quiet(self) -> None:
        """Lets time pass, and does what workers do, until nothing is left to do.

        Readers look at everything all the time.
        """
        for _ in range(4 * STALE // STEP):
            self.world.let_pass(STEP)
            await finish_due_deletions(self.world.ports)
            await refill_queues(self.world.ports, STALE, timedelta(0))
            await find_stranded_jobs(self.world.ports, STEP)
            await dispatch_due(self.world.ports, Tally(), DispatchPolicy(stale_after=STALE, retry=self.retry))
            await self.check_readers_see_the_rows()
            await self.world.work(self.retry)
            await self.check_readers_see_the_rows()
            self.check_history()
            self.check_kept_files()
            if not self.world.images.deletions and not any(row.due for row in self.world.images.rows.values()):
                return
        raise AssertionError(f"not finished: {self.world.images.rows}")

    async def check_readers_see_the_rows(self) -> None:
        for image_id in list(self.world.images.history):
            row = await self.world.images.get(image_id)
            assert await known(self.world.cache, image_id) in (None, row)
            assert await self.read(image_id) == row

    async def check_final_state(self) -> None:
        """Once it is quiet."""
        world = self.world
        assert await world.waiting() == 0
        for row in world.images.rows.values():
            assert row.job.rendition.status.is_final
        assert not world.images.deletions
        for image_id, content in self.accepted.items():
            if image_id in world.images.rows:
                for row in world.images.rows.values():
                    if row.job.image_id == image_id:
                        self._check_final(row.job, content)
            else:
                assert image_id in self.deleted | self.doomed
        for image_id in self.deleted | (world.images.history.keys() - world.images.rows.keys()):
            assert image_id not in world.images.rows
            assert not await known(world.cache, image_id)
        assert set(world.images.keys.values()) <= world.images.rows.keys(), "a key is stuck"
        await self._check_objects()
        await self._check_quotas()

    def _check_final(self, job: Job, content: bytes) -> None:
        rendition = job.rendition
        assert rendition.status.is_final
        if content.startswith(b"bad"):
            assert rendition.failure
            assert rendition.failure.code in (FailureCode.CORRUPT_IMAGE, FailureCode.ATTEMPTS_EXHAUSTED)
        elif content.startswith(b"hard"):
            assert rendition.failure
            assert rendition.failure.code in (FailureCode.MEMORY_LIMIT, FailureCode.ATTEMPTS_EXHAUSTED)
        elif rendition.failure:
            # of a good picture
            assert rendition.failure.code is FailureCode.ATTEMPTS_EXHAUSTED
            assert rendition.attempts >= min(self.retry.max_attempts, self.retry.max_outages)
        else:
            assert rendition.result
            assert self.world.blobs.objects[Bucket.PROCESSED, rendition.result.key] == rendered(content)
            if job.original.has_original:
                assert self.world.blobs.objects[Bucket.RAW, job.original.raw_key] == content

    async def _check_objects(self) -> None:
        rows = [row.job for row in self.world.images.rows.values()]
        named = {(Bucket.RAW, image.original.raw_key) for image in rows if image.original.has_original}
        named |= {(Bucket.PROCESSED, image.rendition.result.key) for image in rows if image.rendition.result}
        assert named <= self.world.blobs.objects.keys(), "an object is gone"

        async def at_once(_: float) -> bool:
            return True

        await sweep(self.world.ports, timedelta(0), at_once)
        assert {(bucket, key) for bucket, key in self.world.blobs.objects if not parse_key(key)} == named

    async def _check_quotas(self) -> None:
        """After the sweep, each account's quota equals the bytes of its objects."""
        owners = {str(job_id): row.job.owner for job_id, row in self.world.images.rows.items()}
        stored = Counter[str]()
        for (_, key), content in self.world.blobs.objects.items():
            if not parse_key(key):
                stored[owners[key.partition("/")[0]]] += len(content)
        for owner in (ALICE.subject, BOB.subject):
            assert (await self.world.images.usage(owner)).stored_bytes == stored[owner]

    def letters(self) -> Counter[UUID]:
        """How many dead letters each image has."""
        return Counter(decode(message.body, None).job_id for message in self.world.queue.dead_letters)

"""Whatever fails, stops or dies at whichever call to a port.

Once workers have done what is left to do, all promises are kept.

Each deed is swept over all of its calls; what it calls, in order, is written beside it. A deed with a failure inside,
as of a commit whose response is lost, is there for the calls that tidy up after it.
"""

import asyncio
import os
import tempfile
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from datetime import timedelta
from itertools import count
from pathlib import Path

import pytest

from cli.pictures.failed.find_jobs import FailedFilter, find_failed
from common.adapters.sql.health import DatabaseHealth
from common.adapters.sql.images.changing.retention import RetentionStore
from common.adapters.sql.images.hiding.hidden_files import HiddenFileStore
from common.adapters.sql.images.keys.image_keys import ImageKeyStore
from common.adapters.sql.images.listing.catalog import Catalog
from common.adapters.sql.images.pictures.renditions import RenditionStore
from common.adapters.sql.images.store import ImageStore
from common.adapters.sql.jobs.dispatch import DispatchStore
from common.adapters.sql.jobs.store import JobStore
from common.adapters.sql.jobs.upkeep import Upkeep
from common.adapters.sql.ownership import Ownership
from common.domain.ids import uuid7
from common.domain.images.change import Change
from common.domain.images.image import Image
from common.domain.images.rendition import AskedBy, FailureCode, ImageStatus
from common.domain.images.retention_rule import AnnouncedRule, Expiring, RetentionRule
from common.domain.images.set_aside import parse_key
from common.domain.jobs.job import RetryPolicy
from common.domain.jobs.message import JobMessage
from common.domain.jobs.report import Tally
from common.errors import IdempotencyMismatch, ImageNotFound, RenderInterrupted, Unavailable
from common.ports import Ports
from common.ports.blob_store import IN_MEMORY_BYTES, BlobStore, Bucket
from common.ports.broker import DeadLetters, JobQueue, QueueGauge
from common.ports.status_cache import StatusCache, StatusNotifier
from common.usecases.finish_deletion import finish_due_deletions
from gateway.images.add_rendition import add_rendition
from gateway.images.change_image import change_image
from gateway.images.delete_image import delete_image, delete_rendition
from gateway.images.get_image import get_image
from gateway.images.retry_images import retry_image
from gateway.limits import GatewayLimits as GatewayLimits
from tests.support.api.gateway import DEFAULTS
from tests.support.rows.builders import image_of, rendition_of
from tests.support.rows.failed_images import retry_failed
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.disturbed import Disturbed, Down, Dying, Failing, Killed, Stopped
from tests.support.worlds.job_runner import new_claimer, process_job
from tests.support.worlds.promises import Promises
from tests.support.worlds.world import ALICE, LEASE, RENDITIONS, STALE, World, submitted
from worker.jobs.dispatch_due import DispatchPolicy, dispatch_due, refill_queues
from worker.jobs.policy import ProcessPolicy
from worker.upkeep.do_chores import UpkeepPolicy, do_chores, sweep_if_due
from worker.upkeep.expire_images import empty_trash
from worker.upkeep.sweep import sweep

RETRY = RetryPolicy(max_attempts=3, max_outages=5, max_crashes=4, first_delay=timedelta(0))
DISPATCH = DispatchPolicy(stale_after=STALE, retry=RETRY)
# Who dies after a call dies before the next one.
ENDINGS = [(Failing, False), (Failing, True), (Dying, False), (Stopped, False)]
# These combine what the others show: a call that is lost or has had its effect, and a cleanup that is lost or runs.
COMBINED_ENDINGS = [(Down, False), (Down, True), (Stopped, True)]
# Longer ago than anything is due again, or kept from being swept.
LONG = timedelta(hours=1)


class Life(World):
    """A world in which one deed is done and the promises are checked.

    `image`, where there is one: the one that the deed is about.
    """

    image: Image

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.promises = Promises(self, RETRY)

    async def send(self, content: bytes, ports: Ports | None = None, key: str | None = "a key") -> Image:
        image = await self.submit(self.upload_of(content, idempotency_key=key), ports)
        self.promises.accepted[image.id] = content
        return image

    async def given(self, content: bytes = b"good") -> None:
        """A picture that was accepted, and that a reader has looked at."""
        self.image = await self.send(content)
        await self.promises.read(self.image.id)

    async def do_it(self, ports: Ports) -> None:
        await self.process(self.image, ports, RETRY)

    async def given_a_failed_one(self) -> None:
        """… that would be rendered now."""
        await self.given()
        self.renderer.error = Unavailable("object store", "away for long")
        for _ in range(RETRY.max_outages):
            await self.do_it(self.ports)
        self.renderer.error = None
        await self.promises.until_quiet()


Do = Callable[[Life, Ports], Awaitable[object]]


@dataclass(frozen=True, slots=True)
class Deed:
    """An action to interrupt, with its preparation and the calls that it makes.

    `again`: what whoever did it does where it has not been done; None for the deed itself.
    """

    prepare: Callable[[Life], Awaitable[None]]
    do: Do
    calls: str
    again: Do | None = None


async def nothing(_: Life) -> None:
    pass


# ---- Uploads


async def upload(life: Life, ports: Ports) -> None:
    await life.send(b"good", ports)


async def upload_of_several(life: Life, ports: Ports) -> None:
    life.upload = life.upload_of(b"several", idempotency_key="a key", further=("resize:7", "resize:8"))
    image = await life.submit(ports=ports)
    life.promises.accepted[image.id] = b"several"
    life.image = image


async def upload_from_the_store(life, ports):
    sent = life.upload_of(b"good", idempotency_key="a key")
    await life.blobs.put(Bucket.RAW, "incoming", sent.path, "image/jpeg")
    try:
        image = await submitted(ports, ALICE, sent, source_key="incoming")
    finally:
        await life.blobs.delete(Bucket.RAW, "incoming")
    life.promises.accepted[image.id] = b"good"


async def change(life, ports):
    await change_image(ports, GatewayLimits(DEFAULTS), ALICE, life.image, Change(labels={"tags": ("new",)}))


async def add_another(life: Life, ports: Ports) -> None:
    requested = rendition_of(life.image, "resize:9", sha256=life.image.sha256, asked_by=AskedBy.NAME)
    await add_rendition(ports, requested, "another", RENDITIONS)


async def upload_whose_object_is_refused(life: Life, ports: Ports) -> None:
    await life.send(b"good", Failing(ports, 1).ports)


async def upload_whose_row_is_refused(life: Life, ports: Ports) -> None:
    await life.send(b"good", Failing(ports, 2).ports)


async def upload_whose_commit_times_out(life: Life, ports: Ports) -> None:
    await life.send(b"good", Failing(ports, 2, after=True).ports)


async def upload_of_another_with_its_key(life: Life, ports: Ports) -> None:
    await life.send(b"another", ports)


# ---- Jobs


async def several(life: Life) -> None:
    await upload_of_several(life, life.ports)
    await life.promises.read(life.image.id)


async def a_bad_one(life: Life) -> None:
    await life.given(b"bad")


async def a_hard_one(life: Life) -> None:
    await life.given(b"hard")


async def a_hard_one_at_its_last_attempt(life: Life) -> None:
    await life.given(b"hard")
    for _ in range(RETRY.max_attempts - 1):
        await life.do_it(life.ports)


async def a_large_one(life: Life) -> None:
    await life.given(b"good".ljust(IN_MEMORY_BYTES + 1, b"!"))


async def process(life: Life, ports: Ports) -> None:
    await life.do_it(ports)


async def process_from_the_queue(life: Life, ports: Ports) -> None:
    policy = ProcessPolicy(lease=LEASE, retry=RETRY, stale_after=STALE)
    job = JobMessage(job_id=life.image.id, request_id="request-1", queue=life.image.priority)
    await process_job(ports, life.renderer, policy, job, new_claimer(1))


async def process_without_the_store(life: Life, ports: Ports) -> None:
    await life.process(life.image, Failing(ports, 2).ports, RETRY)


async def process_until_told_to_stop(life: Life, ports: Ports) -> None:
    life.renderer.error = asyncio.CancelledError()
    try:
        await life.do_it(ports)
    except asyncio.CancelledError:
        pass
    finally:
        life.renderer.error = None


async def process_what_is_taken_over(life: Life, ports: Ports) -> None:
    async def take_over() -> None:
        life.renderer.meanwhile = None
        await life.images.make_all_due()
        await life.do_it(life.ports)

    await _process_while(life, ports, take_over)


async def process_what_is_deleted(life: Life, ports: Ports) -> None:
    await _process_while(life, ports, lambda: delete(life, life.ports))


async def process_without_end_what_is_deleted(life: Life, ports: Ports) -> None:
    async def delete_and_crash() -> None:
        await delete(life, life.ports)
        raise RenderInterrupted(FailureCode.MEMORY_LIMIT, "It took too much.")

    await _process_while(life, ports, delete_and_crash)


async def _process_while(life: Life, ports: Ports, meanwhile: Callable[[], Awaitable[object]]) -> None:
    life.renderer.meanwhile = meanwhile
    try:
        await life.do_it(ports)
    finally:
        life.renderer.meanwhile = None


# ---- What is due


async def an_unpublished_one(life: Life) -> None:
    life.image = await life.send(b"good", Failing(life.ports, 3).ports)
    await life.promises.read(life.image.id)
    life.let_pass(LEASE)


async def one_that_waits(life: Life) -> None:
    await life.given()
    life.let_pass(STALE)


async def one_in_a_backlog(life: Life) -> None:
    await life.given()
    life.let_pass(LEASE)


async def one_whose_worker_died(life: Life) -> None:
    await life.given()
    await life.images.claim(life.image.id, LEASE)
    await life.promises.read(life.image.id)
    life.let_pass(LEASE)


async def one_whose_workers_all_died(life: Life) -> None:
    for _ in range(RETRY.max_crashes):
        if not life.images.rows:
            await life.given()
        await life.images.claim(life.image.id, LEASE)
        life.let_pass(LEASE)


async def one_without_its_dead_letter(life: Life) -> None:
    await life.given(b"bad")
    # at the dead letter
    await life.do_it(Failing(life.ports, 5).ports)
    assert not life.queue.dead_letters
    life.let_pass(LEASE)


async def dispatch(_: Life, ports: Ports) -> None:
    await dispatch_due(ports, Tally(), DISPATCH)


# ---- Deletions


def one_in(status: ImageStatus) -> Callable[[Life], Awaitable[None]]:
    if status is ImageStatus.UPLOADED:
        return an_unpublished_one

    async def prepare(life: Life) -> None:
        life.upload = life.upload_of(b"good", idempotency_key="a key")
        life.image = image_of([await life.image_in(status)])
        life.promises.accepted[life.image.id] = b"bad" if status is ImageStatus.FAILED else b"good"
        await life.promises.read(life.image.id)

    return prepare


async def one_that_nobody_has_read(life: Life) -> None:
    await one_in(ImageStatus.COMPLETED)(life)
    life.let_pass(LONG)


async def one_that_is_left_to_be_deleted(life: Life) -> None:
    await one_in(ImageStatus.COMPLETED)(life)
    life.promises.doomed.add(life.image.id)
    with pytest.raises(Unavailable):
        await delete_image(Down(life.ports, 2).ports, ALICE, life.image.id)
    life.let_pass(LEASE)


async def delete(life: Life, ports: Ports) -> None:
    life.promises.doomed.add(life.image.id)
    await delete_image(ports, ALICE, life.image.id)
    life.promises.deleted.add(life.image.id)


async def one_with_another_rendition(life):
    await life.given()
    await add_another(life, life.ports)
    await life.promises.until_quiet()


async def delete_the_other_rendition(life, ports):
    await delete_rendition(ports, life.image.id, "another", RENDITIONS)


async def finish_deletions(_: Life, ports: Ports) -> None:
    await finish_due_deletions(ports)


# ---- Operators


async def one_that_failed(life: Life) -> None:
    await life.given_a_failed_one()


async def retry_all(life: Life, ports: Ports) -> None:
    life.promises.is_redriven = True
    async for image in find_failed(ports, FailedFilter()):
        await retry_failed(ports, image.id)


async def retry_one(life, ports):
    life.promises.is_redriven = True
    await retry_image(ports, ALICE, life.image.id, RENDITIONS)


# ---- Upkeep


async def litter(life: Life) -> None:
    await one_in(ImageStatus.COMPLETED)(life)
    await life.blobs.put(Bucket.RAW, str(uuid7()), life.upload.path, "image/jpeg")
    await life.blobs.put(Bucket.PROCESSED, f"{life.image.id}/7", life.upload.path, "image/jpeg")


async def clean(_: Life, ports: Ports) -> None:
    async def at_once(_: float) -> bool:
        return True

    await sweep(ports, timedelta(0), at_once)


EXPIRE_AT_ONCE = RetentionRule(Expiring.IMAGES, timedelta(0))


async def one_that_was_kept_for_long(life: Life) -> None:
    await one_in(ImageStatus.COMPLETED)(life)
    await life.images.record_rule(AnnouncedRule(EXPIRE_AT_ONCE, await life.images.now()))
    life.let_pass(timedelta(days=2))
    # another worker's turn
    await life.images.claim_chore("sweep", timedelta(days=1))


async def expire(life: Life, ports: Ports) -> None:
    async def never(_: float) -> bool:
        raise AssertionError

    life.promises.doomed.add(life.image.id)
    policy = UpkeepPolicy(
        sweep_every=timedelta(days=1),
        grace=timedelta(0),
        retention_rules=[EXPIRE_AT_ONCE],
        keep_events_for=timedelta(days=7),
    )
    await do_chores(ports, policy)
    await sweep_if_due(ports, policy, never)


async def one_in_the_trash(life):
    await one_in(ImageStatus.COMPLETED)(life)
    await change_image(life.ports, GatewayLimits(DEFAULTS), ALICE, life.image, Change(trashed=True))
    life.let_pass(timedelta(days=2))


async def purge(life, ports):
    life.promises.doomed.add(life.image.id)
    await empty_trash(ports, timedelta(0))


async def read(life: Life, ports: Ports) -> None:
    await get_image(ports, ALICE, life.image.id)


# Readers see all renditions of an image together.
SHOWN = "images.get cache.put"
EACH = "blobs.put jobs.complete images.get cache.put_and_notify"
CLAIMED = "jobs.claim blobs.read"
DIED = "jobs.fail cache.put_and_notify dead_letters.publish_dead jobs.finish"
RETRIED = "jobs.requeue cache.put"
GONE = "cache.put_and_notify"
FINISHING = "cache.put_deleted notifier.notify keys.trashed_with blobs.is_shared"
WALKED = f"{'blobs.keys ' * 5}upkeep.scan upkeep.scan_deletions blobs.keys"
REMOVED = "images.get images.job blobs.delete"
SET_ASIDE = "images.get images.job blobs.head blobs.owner_hash blobs.copy blobs.delete"

DEEDS = {
    "upload": Deed(nothing, upload, "blobs.put images.add queue.publish dispatch.mark_published"),
    "upload of several": Deed(nothing, upload_of_several, "blobs.put images.add queue.publish dispatch.mark_published"),
    "process several": Deed(several, process, f"jobs.claim jobs.claim_others blobs.read {EACH} {EACH} {EACH}"),
    "process several until told to stop": Deed(
        several,
        process_until_told_to_stop,
        f"jobs.claim jobs.claim_others blobs.read jobs.requeue {SHOWN} jobs.release {SHOWN}",
    ),
    "add a rendition": Deed(
        one_that_nobody_has_read,
        add_another,
        f"renditions.rendition renditions.add_rendition queue.publish dispatch.mark_queued {SHOWN} notifier.notify",
    ),
    "upload from the store": Deed(
        nothing, upload_from_the_store, "blobs.copy images.add queue.publish dispatch.mark_published"
    ),
    "change": Deed(Life.given, change, "images.change cache.put"),
    "upload again": Deed(Life.given, upload, "blobs.put images.add blobs.delete blobs.open catalog.failures"),
    "upload of another with its key": Deed(
        Life.given, upload_of_another_with_its_key, "blobs.put images.add blobs.delete"
    ),
    "upload whose object is refused": Deed(nothing, upload_whose_object_is_refused, "blobs.delete"),
    "upload whose row is refused": Deed(
        nothing, upload_whose_row_is_refused, "blobs.put images.resolve_add blobs.delete"
    ),
    "upload whose commit is not answered": Deed(
        nothing,
        upload_whose_commit_times_out,
        "blobs.put images.add images.resolve_add queue.publish dispatch.mark_published",
    ),
    "process": Deed(Life.given, process, f"{CLAIMED} blobs.put jobs.complete cache.put_and_notify"),
    "process a large file": Deed(
        a_large_one, process, "jobs.claim blobs.fetch blobs.put jobs.complete cache.put_and_notify"
    ),
    "process from the queue": Deed(
        one_in_a_backlog,
        process_from_the_queue,
        f"jobs.claim_batch {CLAIMED.partition(' ')[2]} blobs.put jobs.complete cache.put_and_notify",
    ),
    "process a bad one": Deed(a_bad_one, process, f"{CLAIMED} {DIED}"),
    "process a hard one": Deed(a_hard_one, process, f"{CLAIMED} {RETRIED}"),
    "process a hard one for the last time": Deed(a_hard_one_at_its_last_attempt, process, f"{CLAIMED} {DIED}"),
    "process without the store": Deed(Life.given, process_without_the_store, f"jobs.claim {RETRIED}"),
    "process until told to stop": Deed(Life.given, process_until_told_to_stop, f"{CLAIMED} {RETRIED}"),
    "process what is taken over": Deed(
        Life.given, process_what_is_taken_over, f"{CLAIMED} blobs.put jobs.complete blobs.delete"
    ),
    "process what is deleted": Deed(
        Life.given, process_what_is_deleted, f"{CLAIMED} blobs.put jobs.complete blobs.delete", delete
    ),
    "process without end what is deleted": Deed(
        Life.given,
        process_without_end_what_is_deleted,
        f"{CLAIMED} jobs.requeue images.job images.job blobs.delete",
        delete,
    ),
    "dispatch": Deed(an_unpublished_one, dispatch, "dispatch.take_due queue.publish dispatch.mark_queued cache.put"),
    "dispatch after a lease": Deed(
        one_whose_worker_died,
        dispatch,
        "dispatch.take_due queue.publish dispatch.mark_queued cache.put",
    ),
    "refill the queues": Deed(
        one_that_waits, lambda _, ports: refill_queues(ports, STALE), "gauge.depths dispatch.take_waiting queue.publish"
    ),
    "dispatch what is given up": Deed(one_whose_workers_all_died, dispatch, f"dispatch.take_due {DIED}"),
    "dispatch a dead letter": Deed(
        one_without_its_dead_letter, dispatch, "dispatch.take_due dead_letters.publish_dead jobs.finish"
    ),
    **{
        f"delete a {status} one": Deed(
            one_in(status), delete, f"images.mark_deleted {FINISHING} {results} blobs.delete images.remove"
        )
        for status, results in zip(ImageStatus, ("", "", "blobs.keys", "blobs.delete", "blobs.keys"), strict=True)
    },
    "delete a rendition": Deed(
        one_with_another_rendition, delete_the_other_rendition, f"images.get blobs.open remakes.edit {GONE}"
    ),
    "finish deletions": Deed(
        one_that_is_left_to_be_deleted,
        finish_deletions,
        f"images.take_due_deletions {FINISHING} blobs.delete blobs.delete images.remove",
    ),
    "retry failed ones": Deed(
        one_that_failed, retry_all, "upkeep.now catalog.failures jobs.retry_failed cache.put catalog.failures"
    ),
    "retry an image": Deed(
        one_that_failed,
        retry_one,
        (
            f"cache.get {SHOWN} catalog.all_jobs renditions.retry_renditions "
            f"cache.get {SHOWN} queue.publish dispatch.mark_queued"
        ),
    ),
    "sweep": Deed(
        litter,
        clean,
        "blobs.is_shared blobs.is_shared "
        f"blobs.keys upkeep.scan upkeep.scan_deletions upkeep.scan_variants {WALKED} upkeep.forget_expired_keys "
        f"blobs.owner_hash upkeep.deleted_images upkeep.now {REMOVED} {SET_ASIDE}",
    ),
    "expire": Deed(
        one_that_was_kept_for_long,
        expire,
        "upkeep.claim_chore upkeep.now retention.announced_rule "
        f"upkeep.now upkeep.scan images.mark_deleted {GONE} upkeep.scan upkeep.count_held "
        "upkeep.claim_chore retention.forget_rules upkeep.now upkeep.trashed_before upkeep.count_held upkeep.now "
        "upkeep.remove_rollback_files "
        "upkeep.claim_chore upkeep.forget_deliveries tickets.forget_tickets "
        "blobs.is_shared blobs.keys upkeep.scan upkeep.claim_chore",
    ),
    "empty the trash": Deed(
        one_in_the_trash,
        purge,
        f"upkeep.now upkeep.trashed_before upkeep.purge {GONE} upkeep.trashed_before upkeep.count_held",
    ),
    "read": Deed(one_that_nobody_has_read, read, "cache.get images.get cache.put"),
}


async def end_of(life: Life, do: Do, ports: Ports) -> BaseException | None:
    try:
        await do(life, ports)
    except (Unavailable, IdempotencyMismatch, ImageNotFound, asyncio.CancelledError, Killed) as error:
        return error
    except BaseExceptionGroup as group:
        if rest := group.split(Killed)[1]:
            raise rest from None
        return Killed()
    return None


def summary(life: Life) -> tuple[object, ...]:
    rows = sorted((row.job for row in life.images.rows.values()), key=lambda image: image.id)
    # Nothing tells the file of a failed upload from one that a restored database lacks, so it is set aside.
    objects = [key for _, key in life.blobs.objects if not parse_key(key)]
    return [row.rendition.status for row in rows], len(life.images.keys), len(objects)


def check_nothing_refused_is_there(life: Life, error: BaseException | None, disturbed: Disturbed) -> None:
    if not isinstance(error, Unavailable | IdempotencyMismatch):
        return
    # Neither the commit nor the query after it got a response. As in a crash, only the upload's key tells the outcome.
    in_doubt = disturbed.at == "images.resolve_add" or (isinstance(disturbed, Down) and disturbed.at == "images.add")
    uploads = {row.job.image_id for row in life.images.rows.values()}
    assert in_doubt or uploads <= life.promises.accepted.keys(), disturbed.at


async def undisturbed(life: Life, deed: Deed) -> tuple[tuple[object, ...], int]:
    await deed.prepare(life)
    await end_of(life, deed.do, life.ports)
    await life.promises.until_quiet()
    await life.promises.check_final_state()
    return summary(life), len(life.queue.dead_letters)


@pytest.fixture
def folder(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """For all temporary files.

    It is in memory where possible, because a disk takes much of these tests' time.
    """
    with tempfile.TemporaryDirectory(dir="/dev/shm" if os.access("/dev/shm", os.W_OK) else None) as name:
        monkeypatch.setattr(tempfile, "tempdir", name)
        yield Path(name)


# The outcome of each deed, which is the same for all endings.
UNDISTURBED: dict[str, tuple[tuple[object, ...], int]] = {}


@pytest.mark.parametrize(
    ("ending", "after"), [*ENDINGS, *(pytest.param(*ending, marks=pytest.mark.release) for ending in COMBINED_ENDINGS)]
)
@pytest.mark.parametrize("name", DEEDS)
@in_virtual_time
async def test_all_promises_are_kept(folder: Path, name: str, ending: type[Disturbed], *, after: bool) -> None:
    deed = DEEDS[name]
    if name not in UNDISTURBED:
        UNDISTURBED[name] = await undisturbed(Life(folder), deed)
    expected, messages = UNDISTURBED[name]
    names: list[str] = []
    for call in count(1):
        life = Life(folder)
        await deed.prepare(life)
        disturbed = ending(life.ports, call, after=after)  # type: ignore[call-arg]  # each ending knows what it does
        error = await end_of(life, deed.do, disturbed.ports)
        if disturbed.at is None:
            break
        names.append(disturbed.at)
        twice = disturbed.at == ("dead_letters.publish_dead" if after else "jobs.finish")

        await life.promises.until_quiet()
        await life.promises.check_final_state()
        check_nothing_refused_is_there(life, error, disturbed)

        # when whoever did it does it again, if they have to
        life.let_pass(LONG)
        await end_of(life, deed.again or deed.do, life.ports)
        await life.promises.until_quiet()
        await life.promises.check_final_state()
        assert summary(life) == expected, disturbed.at
        assert len(life.queue.dead_letters) == messages + twice, disturbed.at
    assert names == deed.calls.split()


PORTS: dict[str, type] = {
    "images": ImageStore,
    "renditions": RenditionStore,
    "keys": ImageKeyStore,
    "hidden_files": HiddenFileStore,
    "catalog": Catalog,
    "jobs": JobStore,
    "dispatch": DispatchStore,
    "upkeep": Upkeep,
    "retention": RetentionStore,
    "ownership": Ownership,
    "health": DatabaseHealth,
    "blobs": BlobStore,
    "queue": JobQueue,
    "gauge": QueueGauge,
    "dead_letters": DeadLetters,
    "cache": StatusCache,
    "notifier": StatusNotifier,
}
READ_ONLY = {
    *("upkeep.due_work", "upkeep.estimated_rows", "health.connection_usage", "images.oldest_snapshot"),
    "health.databases_with_changed_collation",
    "ownership.database_id",
    "ownership.has_claim",
    *("hidden_files.blocking", "images.bearing_marks", "images.takedown_traces", "renditions.linked"),
    "upkeep.known_images",
    "health.doubtful_search_index",
    "health.has_search_index",
    "upkeep.retention_clock",
    *("retention.count_due", "retention.queued_originals"),
    *("images.check", "blobs.check", "queue.check", "cache.check", "cache.version"),
    *("blobs.check_free_space", "blobs.write_fault"),
    *("health.backlog", "catalog.usage", "catalog.page", "blobs.link", "notifier.subscribe", "health.probe_standby"),
    *(
        "blobs.upload_link",
        "blobs.upload_origin",
        "catalog.tag_counts",
        "catalog.folders",
        "catalog.uploads_by_id",
        "images.upload",
        "images.viewed",
        "catalog.job_ids",
        "catalog.images_by_id",
        "jobs.next_lanes",
        "keys.by_key",
        "keys.versions",
        "keys.waiting_copies",
        "keys.waiting_uploads",
        "keys.earlier_versions",
        "catalog.candidate_ids",
        "catalog.bytes_under",
        "ownership.was_transferred",
        "keys.is_pinned",
        "upkeep.pinned",
    ),
}
# The job goes on whatever becomes of the first, see test_process_job.py; the second is done at a start, before anything
# else.
# The third is repeated until it succeeds, see test_dispatch_backlog.py. The last touches no image.
APART = {"jobs.renew", "dispatch.make_all_due", "dispatch.make_stranded_due", "blobs.allow_uploads_from"}
# If this is lost, the origin is only asked once more.
APART |= {"keys.discard_copy"}
# A first request by path is swept in test_new_copies.py.
APART |= {"images.add_source_copy"}
# If this is lost, the pauses end by themselves.
APART |= {"dispatch.end_outage_pauses", "dispatch.end_pauses", "dispatch.waiting_for_others"}
# This touches no file and leaves nothing to do, see test_cancellations.py.
APART |= {"jobs.cancel"}
# If this is lost, the caller gets no link.
APART |= {"keys.mark_linked"}
# Each is one statement that can be repeated: see tests/contract/test_hidden_files.py.
APART |= {"hidden_files.of_file"}
APART |= {"hidden_files.add_hidden_file", "hidden_files.hidden_file", "hidden_files.remove_hidden_file"}
APART |= {"hidden_files.list_hidden_files", "hidden_files.binds_all_sources", "hidden_files.filenames"}
# These only write rows, in transactions, and can be repeated: see tests/contract/test_takedowns.py.
APART |= {"images.record_takedown", "images.end_taken_down"}
# This changes nothing that a killed process could lose, see test_keep_copy.py.
APART |= {"blobs.sync"}
# If this is lost, the image's next new variant lends its placeholder.
APART |= {"images.lend_placeholders"}
# This touches no image. If it is lost, the next round of chores sets it.
APART |= {"upkeep.set_retention_clock", "retention.record_rule"}
# If one of these is lost, retention looks at the same images again.
APART |= {"retention.queue_originals", "retention.skip_originals", "retention.postpone_originals"}
# This touches no image. If it is lost, the operator repeats `claim-bucket`.
APART |= {"ownership.record_place", "ownership.record_claim"}
# These touch no image: see tests/unit/upkeep/test_sign_of_life.py.
APART |= {"blobs.deletion_hold", "blobs.renew_sign"}
APART |= {"ownership.instance", "ownership.sign_record", "ownership.replace_sign_record"}
# tests/chaos/test_process_faults.py kills workers before and after this.
APART |= {"jobs.complete_batch"}
# See tests/unit/jobs/test_documents.py.
APART |= {"dispatch.offer_next_page", "dispatch.has_many_unfinished"}


def test_no_call_is_forgotten() -> None:
    swept = {call for deed in DEEDS.values() for call in deed.calls.split()}
    promised = {
        f"{name}.{method}" for name, port in PORTS.items() for method in vars(port) if not method.startswith("_")
    }
    assert promised - swept == READ_ONLY | APART

"""The promises of RenderCalls: in one process, through Redis under the shipped account, and through the table."""

import asyncio
import hashlib
from contextlib import AsyncExitStack
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock
from uuid import uuid4

import pytest
from redis import Redis
from structlog.contextvars import bound_contextvars, get_contextvars
from structlog.testing import capture_logs

from common.adapters.files.store import FileBlobStore
from common.adapters.memory import MemoryRenderCalls
from common.adapters.redis import RedisClient
from common.adapters.redis.render_queue import RedisCallQueue
from common.adapters.render_calls import gateway_side, worker_side
from common.adapters.render_calls.gateway_side import RemoteRenderCalls
from common.adapters.render_calls.queue import FILE_BUDGET_BYTES, MAX_FILE_BYTES, NoReply
from common.adapters.sql.connections.database import Database
from common.adapters.sql.jobs.render_queue import SqlCallQueue
from common.config.settings import load
from common.domain.accounts.payer import Payer
from common.domain.images.image import RawObject
from common.domain.images.rendition import Failure, FailureCode, Measured, Rendered
from common.domain.jobs.job import Lane
from common.domain.processings.render_options import RenderOptions
from common.domain.sources.optimizations import Optimizations
from common.domain.sources.variant import TRAILER_BYTES, Variant
from common.errors import PassedOn, Unavailable
from common.ports.blob_store import Bucket
from common.ports.render_calls import MeasureRequest, RenderedPicture, RenderRequest
from gateway.admission import Limit, Shares
from gateway.images.call_worker import WorkerCall, measure_on_worker
from gateway.limits import GatewayLimits
from tests.support.polling import eventually
from tests.support.rows.reports import a_report
from tests.support.servers.brokers import running_valkey
from tests.support.servers.databases import execute

NO_REDIS = "redis://127.0.0.1:1"
# While this key exists, gateways believe that a worker reads calls from Redis.
SERVED = "image:calls:served"
MADE_AT = datetime(2026, 1, 2, tzinfo=UTC)
everywhere = pytest.mark.parametrize("stack", ["memory", "redis", "table"], indirect=True)
between_processes = pytest.mark.parametrize("stack", ["redis", "table"], indirect=True)


def request_for(name, owner="ann", original=b"pixels"):
    return RenderRequest(lane=Lane(owner), original=original, processing=name, large_key=f"large/{name}")


async def until_overdue(lines, count):
    async def is_logged():
        return sum("during a render call" in line["event"] for line in lines) >= count

    await eventually(is_logged, "a lease to end")


@pytest.fixture(scope="module")
def valkey(tmp_path_factory):
    with running_valkey(tmp_path_factory.mktemp("valkey")) as url, Redis.from_url(url) as admin:
        yield url.replace("//", "//image_processor_app:secret@"), admin


class Worker:
    """Replies with the original.

    It holds requests whose processing begins with `slow`, until `go` is set.
    """

    def __init__(self, calls, blobs):
        self.seen = []
        self.request_ids = []
        self.go = asyncio.Event()
        self.stop = asyncio.Event()
        self._blobs = blobs
        self.timings = {}
        self.task = asyncio.create_task(calls.serve(self._handle, 1, self.stop))

    @property
    def names(self):
        return [request.processing for request in self.seen]

    async def _handle(self, request):
        file = request.original
        if isinstance(file, RawObject):
            content = await self._blobs.read(Bucket.RAW, file.key, file.size_bytes)
            assert hashlib.sha256(content).hexdigest() == file.sha256
        else:
            content = file if isinstance(file, bytes) else file.read_bytes()
        self.seen.append(request)
        self.request_ids.append(get_contextvars().get("request_id"))
        if isinstance(request, MeasureRequest):
            return Measured(width=len(content), height=request.page, pages=9)
        if request.processing.startswith("slow"):
            await self.go.wait()
        if request.processing == "outage":
            raise Unavailable("object store", "it is stopped")
        if request.processing == "corrupt":
            return Failure(code=FailureCode.CORRUPT_IMAGE, detail="No\npicture.", cpu_seconds=2.5)
        rendered = Rendered(content_type="image/png", size_bytes=len(content), sha256="0" * 64, width=1, height=2)
        return RenderedPicture(rendered=rendered, made_at=MADE_AT, content=content, **self.timings)

    async def until_called(self):
        async def is_called():
            return self.seen

        await eventually(is_called, "the worker to get a request")

    async def kill(self):
        self.task.cancel()
        await asyncio.wait([self.task])


@pytest.fixture
async def stack(request, valkey, migrated, tmp_path):
    kind, (url, admin), blobs = getattr(request, "param", "redis"), valkey, FileBlobStore(tmp_path / "blobs")
    rules = (
        (Path(__file__).parents[2] / "accounts/redis.acl")
        .read_text()
        .replace("${app_redis_password}", "secret")
        .split()
    )
    admin.execute_command("ACL", "SETUSER", rules[1], "reset", *rules[2:])
    admin.flushall()
    # Otherwise calls move to the table, in any order, if a test takes half a second to start its worker.
    admin.set(SERVED, 1, ex=600)
    postgres = await migrated("postgres")
    await execute(postgres, "DELETE FROM render_calls")
    shared = MemoryRenderCalls() if kind == "memory" else None
    async with AsyncExitStack() as exits:

        def open_calls(redis_url=NO_REDIS if kind == "table" else url, timeout_seconds=60):
            if shared:
                return shared
            client = RedisClient(redis_url, 5)
            database = Database(postgres, 4, 20)
            calls = RemoteRenderCalls(RedisCallQueue(client), SqlCallQueue(database), blobs, timeout_seconds)
            exits.push_async_callback(client.aclose, close_connection_pool=True)
            exits.push_async_callback(database.close)
            exits.push_async_callback(calls.close)
            return calls

        def start_worker(*redis_url):
            worker = Worker(open_calls(*redis_url), blobs)
            exits.push_async_callback(worker.kill)
            return worker

        async def picture_of(request):
            reply = await gateway.call(request)
            if reply.content:
                return reply.content
            stored = await blobs.read(Bucket.PROCESSED, request.large_key, FILE_BUDGET_BYTES)
            assert Variant.from_trailer(request.large_key, stored[-TRAILER_BYTES:]).made_at == MADE_AT
            return stored[:-TRAILER_BYTES]

        async def until_waiting(count):
            async def is_so():
                return await gateway.waiting() == count

            await eventually(is_so, f"{count} calls to wait")

        gateway = open_calls()
        yield SimpleNamespace(
            gateway=gateway,
            open_calls=open_calls,
            start_worker=start_worker,
            picture_of=picture_of,
            until_waiting=until_waiting,
            blobs=blobs,
            admin=admin,
            postgres=postgres,
        )


@everywhere
async def test_a_reply_says_what_it_cost(stack):
    stack.start_worker().timings = {"cpu_seconds": 1.5}
    assert [(await stack.gateway.call(request_for(name))).cpu_seconds for name in ("a", "corrupt")] == [1.5, 2.5]


@everywhere
async def test_a_worker_gets_the_request_and_the_gateway_its_reply(stack, tmp_path):
    worker = stack.start_worker()
    (tmp_path / "file").write_bytes(b"two\nlines")
    marks = (RawObject("mark", 1, "1" * 64),)
    request = replace(
        request_for("a"),
        lane=Lane("änn", True, True),
        marks=marks,
        options=RenderOptions(is_quick=True, cpu_seconds=1.5, optimizations=Optimizations.ORIGINAL | Optimizations.PNG),
    )
    with bound_contextvars(request_id="r1"):
        assert await stack.picture_of(replace(request, original=tmp_path / "file")) == b"two\nlines"
    assert (replace(worker.seen[0], original=b"pixels"), worker.request_ids) == (request, ["r1"])
    assert (await stack.gateway.call(request)).made_at == MADE_AT
    assert await stack.gateway.call(request_for("corrupt")) == Failure(
        code=FailureCode.CORRUPT_IMAGE, detail="No\npicture."
    )
    with pytest.raises(Unavailable, match="object store"):
        await stack.gateway.call(request_for("outage"))
    assert await stack.gateway.waiting() == 0


@everywhere
async def test_a_worker_measures_a_file(stack):
    worker = stack.start_worker()
    request = MeasureRequest(lane=Lane("ann", True), original=b"%PDF-", page=3)
    assert await stack.gateway.call(request) == Measured(width=5, height=3, pages=9)
    assert worker.seen[0].lane == request.lane


@everywhere
async def test_a_worker_that_stops_finishes_its_requests(stack):
    worker = stack.start_worker()
    call = asyncio.create_task(stack.picture_of(request_for("slow")))
    await worker.until_called()
    assert await stack.gateway.waiting() == 1
    worker.stop.set()
    worker.go.set()
    await worker.task
    assert await call == b"pixels"


@everywhere
async def test_requests_that_queue_in_a_gateway_count_as_waiting(stack, monkeypatch):
    monkeypatch.setattr(gateway_side, "REPORT_SECONDS", 0.01)
    gateway = stack.open_calls()
    worker = stack.start_worker()
    gateway.report_queued(52)
    await stack.until_waiting(52)

    call = asyncio.create_task(stack.picture_of(request_for("slow")))
    await worker.until_called()
    gateway.report_queued(7)
    await stack.until_waiting(1 + 7)

    worker.go.set()
    await call
    gateway.report_queued(0)
    await stack.until_waiting(0)


async def test_the_queues_of_gateways_add_up_until_they_expire_and_are_no_calls(stack):
    database = Database(stack.postgres, 1, 20)
    queue = SqlCallQueue(database)
    assert await queue.take([]) is None  # the first one deletes expired rows
    for count, seconds in ((3, 60), (40, 60), (500, -1)):
        await queue.report_queued(uuid4(), count, seconds)
    assert (await queue.count(), await queue.take([])) == (43, None)
    await database.close()


@everywhere
async def test_a_flood_does_not_hold_up_another_account(stack):
    worker = stack.start_worker()
    flood = asyncio.gather(*(stack.picture_of(request_for(f"slow{n}")) for n in range(8)))
    await stack.until_waiting(8)
    assert await stack.picture_of(request_for("quick", "bob")) == b"pixels"
    worker.go.set()
    assert await flood == [b"pixels"] * 8


@pytest.mark.parametrize(
    ("stack", "fetch_seconds", "seconds", "is_stored", "expected"),
    [
        pytest.param("redis", 300, 100, True, 4, id="far store"),
        pytest.param("table", 900, 1, True, 8, id="bounded"),
        pytest.param("redis", 100, 900, True, 1, id="slow pictures"),
        pytest.param("redis", 3e-9, 1e-9, True, 1, id="slower than expected"),
        pytest.param("redis", 300, 100, False, 1, id="nothing to fetch"),
    ],
    indirect=["stack"],
)
async def test_a_worker_takes_ahead_as_much_as_one_fetch_lasts(stack, fetch_seconds, seconds, is_stored, expected):
    await stack.blobs.put(Bucket.RAW, "file", b"pixels", "image/png")
    original = RawObject("file", 6, hashlib.sha256(b"pixels").hexdigest()) if is_stored else b"pixels"
    worker = stack.start_worker()
    worker.timings = {"fetch_seconds": fetch_seconds, "seconds": seconds}
    await stack.picture_of(request_for("first"))
    page = asyncio.gather(*(stack.picture_of(request_for("slow", original=original)) for _ in range(10)))
    await stack.until_waiting(10)

    async def are_taken():
        return worker.names.count("slow") >= expected

    await eventually(are_taken, "the calls to overlap")
    assert await stack.picture_of(request_for("quick", "bob")) == b"pixels"
    assert worker.names.count("slow") == expected
    worker.go.set()
    await page


@between_processes
async def test_accounts_take_turns_and_a_cancelled_call_is_dropped(stack):
    calls = {}
    for name in ("a1", "a2", "a3", "b1", "b2", "c1"):
        calls[name] = asyncio.create_task(stack.gateway.call(request_for(name, name[0])))
        await stack.until_waiting(len(calls))
    calls.pop("c1").cancel()
    await stack.until_waiting(5)
    worker = stack.start_worker()
    await asyncio.gather(*calls.values())
    assert (sorted(worker.names), set(worker.names[:2])) == (list(calls), {"a1", "b1"})


@between_processes
@pytest.mark.slow
async def test_a_call_outlives_one_worker_but_not_two_and_a_slow_one_is_rendered_once(stack):
    first = stack.start_worker()
    poison = asyncio.create_task(stack.gateway.call(request_for("slow poison")))
    await first.until_called()
    steady = stack.start_worker()
    slow = asyncio.create_task(stack.picture_of(request_for("slow")))
    await steady.until_called()
    await first.kill()
    second = stack.start_worker()
    await second.until_called()
    with capture_logs() as lines:
        await second.kill()
        await until_overdue(lines, 1)
    steady.go.set()
    assert (await slow, await stack.picture_of(request_for("a"))) == (b"pixels", b"pixels")
    assert (steady.names, second.names, poison.done()) == (["slow", "a"], ["slow poison"], False)
    poison.cancel()
    await stack.until_waiting(0)


@between_processes
@pytest.mark.parametrize("workers", [1, 2])
async def test_a_reply_counts_although_its_lease_has_ended(stack, monkeypatch, workers):
    monkeypatch.setattr(worker_side, "LEASE_SECONDS", 3600)  # nobody renews a lease
    started = []
    with capture_logs() as lines:
        call = asyncio.create_task(stack.picture_of(request_for("slow")))
        for count in range(1, workers + 1):
            started.append(worker := stack.start_worker())
            await worker.until_called()
            worker.stop.set()  # it takes no other call
            await execute(stack.postgres, "UPDATE render_calls SET leased_until = now() WHERE leased_until IS NOT NULL")
            for key in [*stack.admin.scan_iter("*:lease"), SERVED]:
                stack.admin.delete(key)
            await until_overdue(lines, count)
    started[0].go.set()
    assert await asyncio.wait_for(call, 20) == b"pixels"
    await stack.until_waiting(0)


@between_processes
async def test_a_call_without_a_worker_ends(stack):
    with pytest.raises(Unavailable, match="worker"):
        await stack.open_calls(timeout_seconds=0.2).call(request_for("a"))
    await stack.until_waiting(0)


@between_processes
async def test_a_large_file_goes_through_the_store_and_is_deleted(stack):
    worker = stack.start_worker()
    large = bytes(MAX_FILE_BYTES + 1)
    assert await stack.picture_of(request_for("a", original=large)) == large
    assert worker.seen[0].original.key.startswith("uploads/")

    async def is_deleted():
        return not [key async for key in stack.blobs.keys(Bucket.RAW)]

    await eventually(is_deleted, "the file to be deleted")


async def test_files_in_redis_expire_and_have_a_limit(stack):
    worker = stack.start_worker()
    file = bytes(MAX_FILE_BYTES)
    calls = asyncio.gather(*(stack.picture_of(request_for(f"slow{n}", original=file)) for n in range(6)))
    await stack.until_waiting(6)
    assert all(stack.admin.pttl(key) != -1 for key in stack.admin.scan_iter())
    worker.go.set()
    assert await calls == [file] * 6
    assert sum(isinstance(request.original, bytes) for request in worker.seen) == FILE_BUDGET_BYTES // MAX_FILE_BYTES


async def test_replies_that_nobody_collects_have_a_limit(valkey, stack):
    async with RedisClient(valkey[0], 5) as client:
        queue = RedisCallQueue(client)
        stored = []
        for _ in range(5):
            await queue.add(call_id := uuid4(), "ann", b"request", 60)
            stored.append(await queue.reply(call_id, b"{}\n" + bytes(MAX_FILE_BYTES)))
        await queue.close()
        await client.connection_pool.disconnect()
    assert stored == [True] * 4 + [False]


async def test_a_call_that_moves_to_the_table_is_not_left_in_redis_for_a_late_worker(valkey, stack):
    stack.admin.delete(SERVED)
    async with RedisClient(valkey[0], 5) as client:
        queue = RedisCallQueue(client)
        await queue.add(call_id := uuid4(), "ann", b"request", 60)

        async def has_ended():
            return await queue.collect(call_id) is not NoReply.WAITING

        with pytest.raises(Unavailable) as refusal:
            await eventually(has_ended, "the gateway to give up on Redis")
        taken = await queue.take([])
        await queue.close()
        await client.connection_pool.disconnect()
    assert (refusal.value.reason, taken) == ("no worker reads calls from Redis", None)


@pytest.mark.parametrize(
    ("fault", "repair"),
    [
        ("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0"),
        ("REPLICAOF 127.0.0.1 1", "REPLICAOF NO ONE"),
        ("ACL SETUSER image_processor_app resetchannels", "ACL SETUSER image_processor_app &images:final"),
        ("FLUSHALL", "PING"),
    ],
)
@pytest.mark.slow
async def test_a_call_outlives_redis_and_later_ones_return_to_it(stack, monkeypatch, fault, repair):
    monkeypatch.setattr(gateway_side, "PROBE_SECONDS", 0.1)
    worker = stack.start_worker()
    call = asyncio.create_task(stack.picture_of(request_for("slow")))
    await worker.until_called()
    stack.admin.execute_command(*fault.split())
    try:
        worker.go.set()
        assert [await call, await stack.picture_of(request_for("a"))] == [b"pixels"] * 2
    finally:
        stack.admin.execute_command(*repair.split())

    async def is_in_the_reply():
        return (await stack.gateway.call(request_for("b"))).content

    await eventually(is_in_the_reply, "a call through Redis")


@pytest.mark.parametrize("without_redis", ["gateway", "worker"])
async def test_one_side_without_redis_warns_once(stack, without_redis):
    stack.admin.delete(SERVED)
    stack.start_worker(*[NO_REDIS] * (without_redis == "worker"))
    gateway = stack.open_calls(*[NO_REDIS] * (without_redis == "gateway"))
    with capture_logs() as lines:
        replies = [await gateway.call(request_for(name)) for name in "ab"]
    assert [reply.rendered.size_bytes for reply in replies] == [6, 6]
    assert [line["log_level"] for line in lines if "Redis" in line["event"]] == ["warning"]


async def test_a_worker_deletes_expired_rows(stack):
    database = Database(stack.postgres, 1, 20)
    queue = SqlCallQueue(database)
    await queue.add(call_id := uuid4(), "ann", b"request", -1)
    assert (await queue.count(), await queue.take([])) == (0, None)
    with pytest.raises(Unavailable):
        await queue.collect(call_id)
    await database.close()


@between_processes
async def test_the_worker_gets_the_key_and_the_optimizations(stack):
    worker = stack.start_worker()
    await stack.gateway.call(replace(request_for("a"), options=RenderOptions(optimizations=Optimizations.ORIGINAL)))
    assert [(each.large_key, each.options.optimizations) for each in worker.seen] == [
        ("large/a", Optimizations.ORIGINAL)
    ]


@between_processes
async def test_a_released_call_and_later_ones_go_to_another_worker(stack):
    has_failed = asyncio.Event()
    stop = asyncio.Event()

    async def should_release(_):
        health.defers_to_peers = True
        has_failed.set()
        return True

    health = SimpleNamespace(defers_to_peers=False, should_release=should_release)
    handle = AsyncMock(side_effect=Unavailable("object store", "no route"))
    serving = asyncio.create_task(stack.open_calls().serve(handle, 1, stop, health))
    healthy_calls = stack.open_calls()  # this blocks the event loop, which must not use up the lease
    with capture_logs() as lines:
        first = asyncio.create_task(stack.picture_of(request_for("a")))
        await asyncio.wait_for(has_failed.wait(), 20)
        healthy = Worker(healthy_calls, stack.blobs)
        assert [await first, await stack.picture_of(request_for("b"))] == [b"pixels"] * 2
    assert handle.call_count == 1
    assert not [line for line in lines if "was lost" in line["event"]]

    healthy.stop.set()
    await healthy.task
    health.defers_to_peers, handle.side_effect = (
        False,
        [failure := Failure(code=FailureCode.CORRUPT_IMAGE, detail="Cut.")],
    )
    assert await stack.gateway.call(request_for("c")) == failure
    stop.set()
    await serving


@between_processes
async def test_a_worker_that_defers_to_peers_releases_a_call_that_hangs(stack):
    health = SimpleNamespace(defers_to_peers=False)
    hangs = asyncio.Event()
    stop = asyncio.Event()

    async def hang(_):
        hangs.set()
        await stop.wait()

    serving = asyncio.create_task(stack.open_calls().serve(hang, 1, stop, health))
    call = asyncio.create_task(stack.picture_of(request_for("a")))
    await asyncio.wait_for(hangs.wait(), 20)
    health.defers_to_peers = True
    stack.start_worker()
    assert await asyncio.wait_for(call, 20) == b"pixels"
    stop.set()
    await serving


@between_processes
async def test_a_call_that_is_passed_on_waits_for_another_kind_and_delays_no_other(stack):
    stop = asyncio.Event()
    failure = Failure(code=FailureCode.CORRUPT_IMAGE, detail="Cut.")
    handle = AsyncMock(side_effect=[PassedOn("fonts", "kind-1 kind-2"), failure])
    serving = asyncio.create_task(stack.open_calls().serve(handle, 1, stop, kind=lambda: "kind-2"))
    passed = asyncio.create_task(stack.picture_of(request_for("a")))
    await stack.until_waiting(1)
    assert await asyncio.wait_for(stack.gateway.call(request_for("b")), 20) == failure

    other = stack.start_worker()

    assert await passed == b"pixels"
    assert [each.tried_by for each in other.seen] == ["kind-1 kind-2"]
    stop.set()
    await serving


@between_processes
async def test_passed_calls_free_the_gateways_slots_have_a_limit_and_end_when_their_worker_is_gone(stack):
    live = [a_report(abilities="the extra pdf")]
    stop = asyncio.Event()
    attempts = []
    measured = Measured(width=1, height=1, pages=1)
    failure = Failure(code=FailureCode.CORRUPT_IMAGE, detail="No extra.")
    ports = SimpleNamespace(renders=stack.gateway, reports=SimpleNamespace(live_reports=AsyncMock(return_value=live)))
    limits = GatewayLimits(load(worker_processes=1))
    limits.passed_calls = Limit("passed calls", Shares(9, 9, size_each=3, queue_each=2))

    async def handle(request):
        attempts.append(request.page)
        if request.page > 1 and live:
            raise PassedOn("the extra pdf", "kind-1")
        return measured if request.page == 1 else failure

    def measure(page):
        return asyncio.create_task(
            measure_on_worker(ports, limits, WorkerCall(Payer("ann"), Lane("ann")), b"%PDF-", page)
        )

    async def are_resent():
        return attempts.count(2) >= 6 + 3

    serving = asyncio.create_task(stack.open_calls().serve(handle, 1, stop, kind=lambda: "kind-1"))
    passed = [measure(2) for _ in range(6)]
    assert await asyncio.wait_for(measure(1), 20) == measured
    (refused,), waiting = await asyncio.wait(passed, timeout=20, return_when=asyncio.FIRST_COMPLETED)
    assert refused.exception().service == "gateway"
    await eventually(are_resent, "the first check of the workers")
    await stack.until_waiting(3)

    live.clear()

    assert await asyncio.wait_for(asyncio.gather(*waiting), 20) == [failure] * 5
    assert (limits.renders.running, limits.passed_calls.running) == (0, 0)
    stop.set()
    await serving

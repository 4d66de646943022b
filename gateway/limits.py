"""How much work one gateway process does at once.

docs/operations/limits.md lists the limits that clients meet.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import TypeVar

from common.config.settings import Settings
from common.domain.erasure import ErasingAccounts
from common.domain.ticket import MAX_UPLOADS
from common.observability.telemetry import RENDERS_SHED, UPLOADS_SHED
from gateway.admission import Demand, Limit, Losses, Meter, Shares, WorkBound
from gateway.http.spool import BudgetedSpool, MemoryBudget

MAX_DOWNLOADS = 1000
# The list of files of each takes up to a few megabytes.
MAX_ARCHIVES = 16
ARCHIVES_OF_AN_ACCOUNT = 4
MAX_FETCHES = 64
# Each holds a connection to its origin, or an open file.
MAX_FILES = 512
FILES_OF_A_CLIENT = 64
# While a render process works on one call, the next is on its way.
CALLS_PER_PROCESS = 2
# Each call in the workers' queue is polled, and slows that queue down. One that waits in the gateway may hold its
# original.
MAX_PASSED_CALLS = 32
PASSED_CALLS_QUEUE = 200
MIN_WORKING_UPLOADS = 16
# Nobody sees a client leave while its upload is queued. So after an overload, the oldest may have been abandoned for a
# while.
UPLOAD_LOSS_SECONDS = 10.0
MAX_STREAMS = 2000
# For work that takes milliseconds, and little memory while it waits.
LONG_QUEUE = 10_000
# As many as a browser sends at once over HTTP/1.1.
UPLOADS_OF_A_TICKET = 6
# For all uploaded files that are kept in memory. Further ones go to temporary files.
FILES_IN_MEMORY_BYTES = 32 * 1024 * 1024

T = TypeVar("T")


class GatewayLimits:
    """All limits of one process.

    Use cases get them as the port `WorkLimits`.
    """

    def __init__(self, settings: Settings, on_render_demand: Callable[[int], None] = lambda _: None) -> None:
        uploads = settings.max_concurrent_uploads
        waits = settings.max_concurrent_waits
        # The demand for new pictures counts in the backlog, by which workers are scaled.
        upload_meter = Meter(UPLOADS_SHED.inc)
        render_meter = Meter(RENDERS_SHED.inc, Demand(on_render_demand))
        # The client decides how long these take. A waiting upload has up to 0.8 MB of its body in buffers.
        working = WorkBound(max(MIN_WORKING_UPLOADS, uploads // 10))
        self.uploads = Limit(
            "uploads", Shares(uploads, 2 * uploads), Losses(UPLOAD_LOSS_SECONDS), working, upload_meter
        )
        # See gateway/sources/pace_lookups.py. More workers wouldn't shorten these queues, so they count as no demand.
        self.path_lookups, self.variant_lookups = (
            Limit(
                "requests by path", Shares(LONG_QUEUE, LONG_QUEUE, size_each=1), Losses(), meter=Meter(RENDERS_SHED.inc)
            )
            for _ in range(2)
        )
        # Each source is an account, so a slow origin takes nothing from uploads.
        self.fetches = Limit("fetches from origins", Shares(MAX_FETCHES, LONG_QUEUE))
        # A request passes one of these first. Unsigned ones leave some of their source's slots to signed ones.
        self.signed_fetches = Limit("fetches for signed URLs", Shares(MAX_FETCHES, LONG_QUEUE), Losses())
        self.unsigned_fetches = Limit("fetches for unsigned URLs", Shares(MAX_FETCHES * 3 // 4, LONG_QUEUE), Losses())
        # Each source is an account. A frame's cost is known only afterwards, so few may run before they have paid.
        videos = Shares(LONG_QUEUE, LONG_QUEUE, size_each=2, queue_each=1000)
        self.unsigned_videos = Limit("videos' frames for unsigned URLs", videos)
        # Each source is an account. Nothing waits, because a download may take hours.
        self.files = Limit("downloads of files", Shares(MAX_FILES, 0))
        self.files_of_client = Limit("downloads of files", Shares(LONG_QUEUE, 0, size_each=FILES_OF_A_CLIENT))
        calls = CALLS_PER_PROCESS * settings.worker_processes
        self.renders = Limit(
            "new pictures by path", Shares(LONG_QUEUE, LONG_QUEUE), Losses(), WorkBound(calls), render_meter
        )
        passed = Shares(MAX_PASSED_CALLS, PASSED_CALLS_QUEUE)
        self.passed_calls = Limit("pictures that only some workers can make", passed, Losses(), meter=render_meter)
        self.new_links = Limit(
            "new pictures by link", Shares(LONG_QUEUE, LONG_QUEUE), Losses(), WorkBound(calls), render_meter
        )
        self.erasing = ErasingAccounts()  # gateway/watch_erasures.py keeps it up to date
        self.memory = MemoryBudget(FILES_IN_MEMORY_BYTES)
        self.downloads = Limit("downloads", Shares(MAX_DOWNLOADS, 2 * MAX_DOWNLOADS))
        # A ZIP passes this before it asks for a download's slot. A request for its address passes only the second.
        archives = Shares(MAX_ARCHIVES, 2 * MAX_ARCHIVES, size_each=ARCHIVES_OF_AN_ACCOUNT, queue_each=8)
        self.archives = Limit("ZIP downloads", archives)
        self.new_archives = Limit("requests for a ZIP", Shares(MAX_ARCHIVES, 1000, size_each=2, queue_each=100))
        self.waits = Limit("waits", Shares(waits, 0))
        self.streams = Limit("event streams", Shares(MAX_STREAMS, 0))
        # Each ticket is an account of these two. Its request passes them before it asks for a slot above.
        each = max(1, min(UPLOADS_OF_A_TICKET, uploads // 4))
        tickets = Shares(LONG_QUEUE, 2 * MAX_UPLOADS, size_each=each, queue_each=MAX_UPLOADS)
        self.ticket_uploads = Limit("uploads by ticket", tickets, meter=upload_meter)
        self.ticket_waits = Limit("waits by ticket", Shares(waits, 0, size_each=MAX_UPLOADS))
        # These use threads and connections, whose own queues would put a newcomer behind another account's whole burst.
        self.parsing = Limit("checks of uploads", Shares(3, LONG_QUEUE))
        self.transfers = Limit("calls to the object store", Shares(32, LONG_QUEUE))
        self.reads = Limit("reads", Shares(16, LONG_QUEUE))
        self.changes = Limit("changes", Shares(6, 2000))
        self.searches = Limit("searches", Shares(4, 1000))
        self.scrapes = Limit("requests for metrics", Shares(1, 100))

    def set_render_processes(self, count: int) -> None:
        for limit in (self.renders, self.new_links):
            limit.set_min_work(CALLS_PER_PROCESS * count)

    def spool(self, account: str, expected_bytes: int | None) -> BudgetedSpool:
        return BudgetedSpool(self.memory, partial(self.in_thread, account), expected_bytes)

    async def in_thread(self, account: str, work: Callable[[], T]) -> T:
        with self.uploads.working():
            async with self.parsing.slot(account):
                return await asyncio.to_thread(work)

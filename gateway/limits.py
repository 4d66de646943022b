"""How much work one gateway process does at once.

Each kind of work has a `Limit`. A request holds one of its slots while it runs, and waits in its queue if none is free.
A limit is made of these parts:

- `Shares`: the number of slots and the length of the queue, in all and for each payer. No payer can take them all.
- `Losses`, optional: under overload, the newest request goes first, because its client is probably still there.
- `WorkBound`, optional: how many of the admitted requests may be working, as opposed to waiting for the network.
- `Meter`, optional: the metrics that count waiting and refused requests.

docs/operations/limits.md lists the limits that clients meet.
"""

import asyncio
from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import partial

from common.config.settings import Settings
from common.domain.accounts.erasure import ErasingAccounts
from common.domain.accounts.payer import Payer
from common.domain.accounts.ticket import MAX_UPLOADS
from common.observability.telemetry import RENDERS_SHED, UPLOADS_SHED
from common.ports.store_slots import Pool, charge_to
from gateway.admission import Demand, Limit, Losses, Meter, Shares, WorkBound
from gateway.http.spool import BudgetedSpool, MemoryBudget

# For work that takes milliseconds, and little memory while it waits.
LONG_QUEUE = 10_000

MIN_WORKING_UPLOADS = 16
# For how long a lost upload counts as a sign of overload. The gateway can't see a client leave while its upload is
# queued, so the oldest uploads may have been abandoned for a while.
UPLOAD_LOSS_SECONDS = 10.0
# As many as a browser sends at once over HTTP/1.1.
UPLOADS_OF_A_TICKET = 6
# For all uploaded files that are kept in memory. Further ones go to temporary files.
FILES_IN_MEMORY_BYTES = 32 * 1024 * 1024

MAX_DOWNLOADS = 1000
MAX_STREAMS = 2000
# Each ZIP download holds its list of files, which takes up to a few megabytes.
MAX_ARCHIVES = 16
ARCHIVES_OF_AN_ACCOUNT = 4

# While a render process works on one picture, the request for the next is on its way.
CALLS_PER_PROCESS = 2
# For pictures that the gateway passes on to the workers' queue. The gateway polls for each, which slows that queue
# down, and each that still waits in the gateway may hold its original image.
MAX_PASSED_CALLS = 32
PASSED_CALLS_QUEUE = 200

MAX_FETCHES = 64
# Each download of a source's file holds a connection to the origin, or an open file.
MAX_FILES = 512
FILES_OF_A_CLIENT = 64


class GatewayLimits:
    """All limits of one process. Use cases get them as the port `WorkLimits`.

    Args:
        on_render_demand: Is told the demand for new pictures, which counts in the backlog that workers are scaled by.
    """

    def __init__(self, settings: Settings, on_render_demand: Callable[[int], None] = lambda _: None) -> None:
        self.erasing = ErasingAccounts()  # gateway/watch_erasures.py keeps it up to date
        self.memory = MemoryBudget(FILES_IN_MEMORY_BYTES)

        self._limit_uploads(settings.max_concurrent_uploads)
        self._limit_waits(settings.max_concurrent_waits)
        self._limit_downloads()
        self._limit_renders(settings.worker_processes, Demand(on_render_demand))
        self._limit_sources()
        self._limit_threads_and_connections()

    def set_render_processes(self, count: int) -> None:
        """Lets in as many requests for new pictures as keep `count` render processes busy."""
        for limit in (self.renders, self.new_links):
            limit.set_min_work(CALLS_PER_PROCESS * count)

    def paid_by(self, payer: Payer) -> AbstractContextManager[object]:
        pools = {
            Pool.SEARCHES: self.searches,
            Pool.CHANGES: self.changes,
            Pool.READS: self.reads,
            Pool.TRANSFERS: self.transfers,
        }
        return charge_to(payer, pools)

    def spool(self, payer: Payer, expected_bytes: int | None) -> BudgetedSpool:
        """Returns a buffer for an uploaded file: in memory while the budget lasts, and otherwise on disk."""
        return BudgetedSpool(self.memory, partial(self.in_thread, payer), expected_bytes)

    async def in_thread[T](self, payer: Payer, work: Callable[[], T]) -> T:
        """Runs blocking work in one of the few threads that the payers share fairly."""
        with self.uploads.working():
            async with self.parsing.slot(payer):
                return await asyncio.to_thread(work)

    def _limit_uploads(self, max_uploads: int) -> None:
        meter = Meter(UPLOADS_SHED.inc)

        # The queue is short, because a waiting upload has up to 0.8 MB of its body in buffers.
        self.uploads = Limit(
            "uploads",
            Shares(max_uploads, queue=2 * max_uploads),
            Losses(UPLOAD_LOSS_SECONDS),
            WorkBound(max(MIN_WORKING_UPLOADS, max_uploads // 10)),
            meter,
        )

        # An upload by ticket passes this limit before `uploads`. Each ticket is a payer here.
        per_ticket = max(1, min(UPLOADS_OF_A_TICKET, max_uploads // 4))
        self.ticket_uploads = Limit(
            "uploads by ticket",
            Shares(LONG_QUEUE, queue=2 * MAX_UPLOADS, size_each=per_ticket, queue_each=MAX_UPLOADS),
            meter=meter,
        )

    def _limit_waits(self, max_waits: int) -> None:
        """Limits the requests that stay open until something happens to an image."""
        self.waits = Limit("waits", Shares(max_waits, queue=0))
        self.streams = Limit("event streams", Shares(MAX_STREAMS, queue=0))

        # A wait by ticket passes this limit before `waits`. Each ticket is a payer here.
        self.ticket_waits = Limit("waits by ticket", Shares(max_waits, queue=0, size_each=MAX_UPLOADS))

    def _limit_downloads(self) -> None:
        self.downloads = Limit("downloads", Shares(MAX_DOWNLOADS, queue=2 * MAX_DOWNLOADS))

        # A client first asks for the address of a ZIP. Its download then passes `archives` before `downloads`.
        self.new_archives = Limit("requests for a ZIP", Shares(MAX_ARCHIVES, queue=1000, size_each=2, queue_each=100))
        self.archives = Limit(
            "ZIP downloads",
            Shares(MAX_ARCHIVES, queue=2 * MAX_ARCHIVES, size_each=ARCHIVES_OF_AN_ACCOUNT, queue_each=8),
        )

    def _limit_renders(self, render_processes: int, demand: Demand) -> None:
        """Limits the requests for pictures that have yet to be made."""
        meter = Meter(RENDERS_SHED.inc, demand)
        calls = CALLS_PER_PROCESS * render_processes

        self.renders = Limit(
            "new pictures by path", Shares(LONG_QUEUE, queue=LONG_QUEUE), Losses(), WorkBound(calls), meter
        )
        self.new_links = Limit(
            "new pictures by link", Shares(LONG_QUEUE, queue=LONG_QUEUE), Losses(), WorkBound(calls), meter
        )
        self.passed_calls = Limit(
            "pictures that only some workers can make",
            Shares(MAX_PASSED_CALLS, queue=PASSED_CALLS_QUEUE),
            Losses(),
            meter=meter,
        )

    def _limit_sources(self) -> None:
        """Limits the requests for files that come from a source's origin, such as a web server or a bucket.

        Each source is a payer here, so a slow origin holds up nobody else.
        """
        self.path_lookups = _lookup_limit()
        self.variant_lookups = _lookup_limit()

        # A fetch passes the limit for its kind of URL before `fetches`. The limit for unsigned URLs is lower, so that
        # they always leave slots for signed ones.
        self.signed_fetches = Limit("fetches for signed URLs", Shares(MAX_FETCHES, queue=LONG_QUEUE), Losses())
        self.unsigned_fetches = Limit(
            "fetches for unsigned URLs", Shares(MAX_FETCHES * 3 // 4, queue=LONG_QUEUE), Losses()
        )
        self.fetches = Limit("fetches from origins", Shares(MAX_FETCHES, queue=LONG_QUEUE))

        # A video frame is charged to its source's budget only after it is made, so few may be made at once.
        self.unsigned_videos = Limit(
            "videos' frames for unsigned URLs", Shares(LONG_QUEUE, queue=LONG_QUEUE, size_each=2, queue_each=1000)
        )

        # These have no queue, because a download may take hours. The second counts by source and client address.
        self.files = Limit("downloads of files", Shares(MAX_FILES, queue=0))
        self.files_of_client = Limit("downloads of files", Shares(LONG_QUEUE, queue=0, size_each=FILES_OF_A_CLIENT))

    def _limit_threads_and_connections(self) -> None:
        """Limits the use of pools, whose own queues would put one payer behind another's whole burst."""
        self.parsing = Limit("checks of uploads", Shares(3, queue=LONG_QUEUE))
        self.transfers = Limit("calls to the object store", Shares(32, queue=LONG_QUEUE))
        self.reads = Limit("reads", Shares(16, queue=LONG_QUEUE))
        self.changes = Limit("changes", Shares(6, queue=2000))
        self.searches = Limit("searches", Shares(4, queue=1000))
        # Deletions, cancellations and retries take seconds, so they must not hold a slot that a list needs.
        self.bulk_changes = Limit("changes of many images", Shares(4, queue=1000, size_each=2))
        self.scrapes = Limit("requests for metrics", Shares(1, queue=100))


def _lookup_limit() -> Limit:
    """Returns a limit that lets a source's requests begin to look for their stored pictures one at a time.

    More workers wouldn't shorten its queue, so it reports no demand for them.
    """
    shares = Shares(LONG_QUEUE, queue=LONG_QUEUE, size_each=1)
    return Limit("requests by path", shares, Losses(), meter=Meter(RENDERS_SHED.inc))

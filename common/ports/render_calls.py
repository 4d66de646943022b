"""The port through which a gateway has a worker render one picture, or measure a file, while a client waits.

Nothing here survives a crash.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Protocol, overload

from common.domain.images.image import RawObject
from common.domain.images.rendition import Failure, Rendered
from common.domain.jobs.forecast import pictures_per_process
from common.domain.jobs.job import Lane
from common.domain.processings.render_options import DEFAULT_OPTIONS, RenderOptions
from common.errors import Unavailable
from common.formats import Size
from common.ports.renderer import Measured

# Measuring a PDF takes milliseconds, unless its table of objects has to be rebuilt.
MEASURE_SECONDS = 3.0
# Each call may have its original and its result in memory.
MAX_CALLS_PER_PROCESS = 8


class PassedCallPolicy(Protocol):
    """Decides in the gateway about a call that a worker has passed on.

    Its methods run in the task that makes the call.
    """

    async def may_stay(self) -> bool:
        """Returns whether the call stays queued.

        It is asked repeatedly until another worker takes the call. Raises nothing.
        """

    async def wait_to_resend(self) -> None:
        """Returns when a call that couldn't stay may be sent again, to workers of every kind.

        Raises Unavailable.
        """


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderRequest:
    """What to render, and for whom.

    The gateway has checked that the caller may use these files.

    `processing`: its canonical text. `marks`: the file of each of its watermarks.
    `large_key`: where in the processed bucket the worker stores a picture that is too large for a reply.
    `tried_by`: that of its last PassedOn.
    """

    lane: Lane
    original: bytes | Path | RawObject
    processing: str
    large_key: str
    marks: tuple[RawObject, ...] = ()
    options: RenderOptions = DEFAULT_OPTIONS
    tried_by: str = ""
    if_passed_on: PassedCallPolicy | None = field(default=None, compare=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderedPicture:
    """The picture that a render call has made.

    `content` has at most SMALL_BYTES (see common/domain/sources/variant.py).
    It is None if the picture is stored under `large_key`.

    `seconds`: how long it kept a render process busy. `fetch_seconds`: how long its original took to come from the
    store, if it did. Only the worker knows that.
    """

    rendered: Rendered
    made_at: datetime
    content: bytes | None
    seconds: float = 0
    fetch_seconds: float | None = None
    cpu_seconds: float | None = None


class CallPace:
    """Estimates from recent pictures how many calls keep one render process busy, if each has to fetch its original."""

    def __init__(self) -> None:
        self._fetch_seconds = self._render_seconds = 0.0

    def record(self, picture: RenderedPicture) -> None:
        if picture.fetch_seconds is not None:
            weight = 0.25 if self.call_seconds else 1
            self._fetch_seconds += weight * (picture.fetch_seconds - self._fetch_seconds)
            self._render_seconds += weight * (picture.seconds - self._render_seconds)

    @property
    def call_seconds(self) -> float:
        return self._fetch_seconds + self._render_seconds

    @property
    def calls_per_process(self) -> int:
        return min(MAX_CALLS_PER_PROCESS, round(pictures_per_process(self._fetch_seconds, self._render_seconds)))


@dataclass(frozen=True, slots=True, kw_only=True)
class MeasureRequest:
    """Asks for the measures of a file, or of a document's page. `original_size` is that of `RenderOptions`.

    Only a sandboxed process parses it, for a few seconds at most.
    """

    lane: Lane
    original: bytes | Path | RawObject
    page: int = 1
    original_size: Size | None = None
    tried_by: str = ""
    if_passed_on: PassedCallPolicy | None = field(default=None, compare=False)


RenderReply = RenderedPicture | Failure
MeasureReply = Measured | Failure
"""The Failure is `corrupt-image` for a file that is damaged or needs a password, and its detail says which.

It is `missing-extra` if no worker can read the format.
Any other code means that the file is over a limit, or that this page is damaged.
"""
AnyRequest = RenderRequest | MeasureRequest
AnyReply = RenderedPicture | Measured | Failure
"""A worker's reply to a call.

Its `cpu_seconds` say what the call cost. They are None if no render process ran.
A Failure concerns this request alone. If it blames a file, that is the watermark `mark_id`, or else the original.
"""
RenderHandler = Callable[[AnyRequest], Awaitable[AnyReply]]
"""Renders a request in a worker.

It may wait for a render process, and raises only Unavailable.
"""


class WorkerHealth(Protocol):
    """Decides when a worker leaves calls to others.

    While it `defers_to_peers`, it takes none, and releases those that it has.
    """

    @property
    def defers_to_peers(self) -> bool: ...

    async def should_release(self, error: Unavailable) -> bool:
        """Returns whether another worker should get the call that this error has ended.

        Raises nothing.
        """


class RenderCalls(Protocol):
    """Carries a gateway's request to one worker, and the reply back."""

    @overload
    async def call(self, request: RenderRequest) -> RenderReply: ...
    @overload
    async def call(self, request: MeasureRequest) -> MeasureReply: ...
    async def call(self, request: AnyRequest) -> AnyReply:
        """Sends the request to one worker, and returns its reply.

        If that worker dies or stalls, one more takes it.

        The first reply counts. Lanes are served round-robin. A file must stay as it is until this returns. Raises
        Unavailable if the handler raises it, or if no worker replies in time. A call that `if_passed_on` resends keeps
        its deadline.
        """

    async def serve(
        self,
        handle: RenderHandler,
        processes: int,
        stop: asyncio.Event,
        health: WorkerHealth | None = None,
        kind: Callable[[], str] = str,
    ) -> None:
        """Passes requests to `handle` until `stop` is set, and then finishes those that it has taken.

        Raises nothing.

        `processes`: how many pictures this worker renders at once. It takes ahead as much rendering as one fetch lasts
        (see CallPace), and leaves further requests to other workers. `health` has no effect if there can be no other
        worker.
        If `handle` raises PassedOn, the request goes to a worker whose `kind` hasn't tried it.
        """

    def report_queued(self, count: int) -> None:
        """Says how many requests wait in this process until they may `call`, or were just shed.

        Raises nothing.
        """

    async def waiting(self) -> int:
        """Returns how many requests of all gateways have no reply yet.

        It includes the queued ones, as of a few seconds ago.
        """

"""The queue of render calls, which Redis and a table both implement, and its messages.

A message is a line of JSON, and then a file.
"""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from enum import Enum
from typing import Any, Literal, NamedTuple, Protocol
from uuid import UUID

from pydantic import SerializerFunctionWrapHandler, TypeAdapter, model_serializer, model_validator

from common.domain.images.image import RawObject
from common.domain.images.rendition import Failure, Rendered
from common.domain.jobs.job import Lane
from common.domain.processings.render_options import RenderOptions
from common.domain.sources.optimizations import Optimizations
from common.formats import Size
from common.ports.renderer import Measured

# A worker that hasn't renewed a lease for this long may be dead, so its request is sent again. Its reply still counts.
LEASE_SECONDS = 3.0
MAX_JSON_BYTES = 64 * 1024
MAX_FILE_BYTES = 4 * 1024 * 1024
# How many bytes of files one process may have in Redis.
FILE_BUDGET_BYTES = 16 * 1024 * 1024


class NoReply(Enum):
    WAITING = "waiting"
    PASSED_ON = "passed on"  # and no other worker has taken it yet
    WORKER_DIED = "worker died"


class Taken(NamedTuple):
    call_id: UUID
    lane: str
    message: bytes
    tried_by: str = ""


class CallQueue(Protocol):
    """Holds calls until their gateway has the reply.

    Every method but `wait` raises Unavailable.
    """

    carries_files: bool

    async def add(self, call_id: UUID, lane: str, message: bytes, seconds: float) -> None:
        """Adds a call, which expires after `seconds`."""

    async def collect(self, call_id: UUID) -> bytes | NoReply:
        """Waits a moment for the reply.

        A call that has one is removed. Also raises Unavailable if the call is gone.
        """

    async def remove(self, call_id: UUID) -> None: ...

    async def count(self) -> int:
        """Returns how many calls have no reply."""

    async def wait(self) -> None:
        """Waits until it is time for a worker to try `take` again."""

    async def take(self, skipped: Collection[str]) -> Taken | None:
        """Leases a call of the lane with the fewest running calls.

        Ties are served round-robin.

        It leaves calls whose lane, or a word of whose `tried_by`, is among the `skipped`.
        """

    async def renew(self, call_id: UUID) -> None: ...

    async def release(self, call_id: UUID, tried_by: str) -> None:
        """Ends the lease, so that the call can be taken again.

        No other call is taken twice.
        """

    async def reply(self, call_id: UUID, message: bytes) -> bool:
        """Stores the reply to a call, unless the call is gone.

        Returns False if the reply's file exceeds this process's budget.
        """


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderMessage:
    """A RenderRequest as a message.

    If `original` isn't set, the original's bytes follow the JSON.

    In the JSON, the options stand beside the other fields, and `optimizations` is called `leeway`. Other releases write
    and read them there.
    """

    account: Lane  # the name that other releases read
    original: RawObject | None
    processing: str
    large_key: str
    marks: tuple[RawObject, ...]
    options: RenderOptions
    request_id: str | None
    traceparent: str | None

    @model_serializer(mode="wrap")
    def _spread_options(self, serialize: SerializerFunctionWrapHandler) -> dict[str, Any]:
        fields: dict[str, Any] = serialize(self)
        fields.update(fields.pop("options"))
        fields["leeway"] = fields.pop("optimizations")
        return fields

    @model_validator(mode="before")
    @classmethod
    def _gather_options(cls, fields: object) -> object:
        if not isinstance(fields, dict):
            return fields
        # The validation of RenderOptions ignores the fields that aren't its own.
        options = fields | {"optimizations": fields.get("leeway", Optimizations.NONE)}
        return fields | {"options": options}


@dataclass(frozen=True, slots=True, kw_only=True)
class MeasureMessage:
    """A MeasureRequest as a message.

    If `original` isn't set, the original's bytes follow the JSON.

    `asks` keeps a RenderMessage from being read as a MeasureMessage.
    """

    asks: Literal["measure"]
    account: Lane  # the name that other releases read
    original: RawObject | None
    page: int
    original_size: Size | None = None
    request_id: str | None
    traceparent: str | None


@dataclass(frozen=True, slots=True, kw_only=True)
class PictureMessage:
    """A RenderedPicture.

    Its content follows the JSON, unless it is in the store.
    """

    rendered: Rendered
    made_at: datetime
    seconds: float = 0
    cpu_seconds: float | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Outage:
    """A reply that says that the worker has raised Unavailable."""

    service: str
    reason: str


Message = RenderMessage | MeasureMessage | PictureMessage | Measured | Failure | Outage
_MESSAGE = TypeAdapter[Message](Message)


def encode(message: Message, file: bytes = b"") -> bytes:
    return b"\n".join((_MESSAGE.dump_json(message), file))


def file_size_in(data: bytes) -> int:
    """Returns the size in bytes of the file in an encoded message."""
    return len(data) - data.find(b"\n") - 1


def decode(data: bytes) -> tuple[Message, bytes]:
    """Returns the message and its file.

    An unreadable message becomes an Outage.
    """
    try:
        end = data.index(b"\n", 0, MAX_JSON_BYTES)
        if len(data) - end - 1 <= MAX_FILE_BYTES:
            return _MESSAGE.validate_json(data[:end]), data[end + 1 :]
    except ValueError:
        pass
    return Outage(service="workers", reason="a render call has an unreadable message"), b""

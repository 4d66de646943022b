"""Pauses between the reads of a connection whose bytes cost more time than they are worth.

These are very many chunks, long chunk extensions, a body that nobody needs, and requests that come a few bytes at a time.
"""

import asyncio
from typing import ClassVar, Protocol

from uvicorn.protocols.http.flow_control import FlowControl

from common.domain.image import Principal
from gateway.places import Turns

# A connection pauses for this time for every so many chunks of a request, and after each read of a body that nobody needs.
PAUSE_SECONDS = 0.001
CHUNKS_PER_PAUSE = 200
# The rest of the read waits for that pause. A client could leave instead, and come again. So until its token is checked, it pauses
# after so many chunks, and one more for each kilobyte in them.
CHUNKS_OF_A_STRANGER = 30
# The same pause for bytes that aren't part of a body. A chunk's extensions count towards no other limit.
OTHER_BYTES_PER_PAUSE = 32 * 1024
# And for each read that brings little of a body and leaves the request unfinished, after the first few. Thousands of connections
# can drip a byte at a time. An honest client loses nothing: its next read brings all that has come meanwhile.
SHORT_READ_BYTES = 8 * 1024
FREE_SHORT_READS = 4
# The first chunks arrive before the token is checked. A pause waits for that in these steps, so that it is the caller's own.
TOKEN_SECONDS = (0.01, 0.05, 0.2, 1.0)


class Sending(Protocol):
    @property
    def sender(self) -> str | None:
        """The group whose request waits for its answer or still sends its body."""

    @property
    def is_idle(self) -> bool:
        """Whether no request is waiting for its answer."""

    def go_on(self) -> None:
        """Parses what is left of the last read."""


class PausingFlow(FlowControl):
    """uvicorn's flow control, with pauses that uvicorn can't end. There is one for each connection."""

    # The connections of a caller pause one after the other, and so do all without a token. So it doesn't help to open more.
    _turns: ClassVar[Turns] = Turns()
    pausing: asyncio.Task[None] | None = None
    # What is left of the last read. Nothing more is read until it has been parsed.
    held = b""
    # Of the current request.
    _short_reads = 0
    _is_body_wanted = False
    # The part of a pause that its reads have earned so far.
    _owed = 0.0
    # Of the current read.
    _chunks = 0
    _body_bytes = 0

    def begin_request(self) -> None:
        self._short_reads, self._owed, self._is_body_wanted = 0, 0.0, False

    @property
    def is_stalled(self) -> bool:
        """Whether it may be long until the next read."""
        return bool(self.pausing or self.held or (self.read_paused and not self._is_body_wanted))

    def count_chunk(self, size_bytes: int) -> None:
        self._chunks += 1
        self._body_bytes += size_bytes

    def has_had_enough(self, connection: Sending) -> bool:
        """Returns whether the rest of the current read has to wait."""
        are_small = self._chunks >= CHUNKS_OF_A_STRANGER + self._body_bytes // 1024
        return self._chunks >= CHUNKS_PER_PAUSE or (are_small and not connection.sender)

    def end_read(self, size_bytes: int, connection: Sending, *, drops_body: bool, is_unfinished: bool) -> None:
        """Pauses if the read has earned that. `is_unfinished`: more of its last request has to come."""
        earned = self._chunks / CHUNKS_PER_PAUSE + (size_bytes - self._body_bytes) / OTHER_BYTES_PER_PAUSE
        pauses, self._owed = divmod(self._owed + earned, 1)
        pauses = max(pauses, self.has_had_enough(connection)) + (drops_body and self._chunks > 0)
        if is_unfinished and self._body_bytes < SHORT_READ_BYTES:
            self._short_reads += 1
            pauses += self._short_reads > FREE_SHORT_READS
        self._chunks = self._body_bytes = 0
        if pauses and not self._transport.is_closing():
            self.pause_for(pauses * PAUSE_SECONDS, connection)

    def pause_for(self, seconds: float, connection: Sending) -> None:
        async def pause() -> None:
            for patience in TOKEN_SECONDS:
                if not connection.sender and not connection.is_idle:
                    await asyncio.sleep(patience)
            async with self._turns.of(Principal(subject=connection.sender or "")):
                await asyncio.sleep(seconds)
            self.pausing = None
            connection.go_on()
            self._read_if_free()

        self._transport.pause_reading()
        self.pausing = asyncio.create_task(pause())

    def hold(self, rest: bytes) -> None:
        had_rest, self.held = bool(self.held), rest
        if rest:
            self._transport.pause_reading()
        elif had_rest:
            self._read_if_free()

    def resume_reading(self) -> None:
        """uvicorn calls this whenever the application asks for more of the body."""
        was_paused, self.read_paused, self._is_body_wanted = self.read_paused, False, True
        if was_paused:
            self._read_if_free()

    def _read_if_free(self) -> None:
        if not (self.pausing or self.held or self.read_paused or self._transport.is_closing()):
            self._transport.resume_reading()

"""The system's buffers of a connection. Linux counts them as the memory of the gateway's container, even after the connection is
closed. Other systems don't tell their size."""

import socket
import struct
import sys
import time
from contextlib import suppress
from typing import Any, NamedTuple

from gateway.room import Connection

_SO_MEMINFO = 55
# SK_MEMINFO_RMEM_ALLOC and SK_MEMINFO_WMEM_QUEUED. FIONREAD would leave out what comes out of order, or after urgent data.
# Source: sock_diag(7).
_MEMINFO = struct.Struct("I16xI")
_NO_LINGERING = struct.pack("ii", 1, 0)
# The memory of a closed connection, beside its buffers.
CLOSED_BYTES = 4 * 1024


class Buffers(NamedTuple):
    unread_bytes: int = 0
    unsent_bytes: int = 0
    """With what is sent, but not yet acknowledged."""


def buffers_of(connection: socket.socket) -> Buffers:
    """Returns the memory that they take, or zeros if the system doesn't tell."""
    if sys.platform == "linux":
        with suppress(OSError, struct.error):  # an emulated Linux may not know it
            return Buffers(*_MEMINFO.unpack(connection.getsockopt(socket.SOL_SOCKET, _SO_MEMINFO, _MEMINFO.size)))
    return Buffers()


def empty_on_close(connection: socket.socket) -> None:
    """If anything is in the buffers, closing will drop it and reset the connection."""
    if any(buffers_of(connection)):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGERING)


class ClosedConnection:
    """Takes the place of a closed connection among `connections` until the system has sent the end of its answer, for `seconds` at
    most. Raises OSError if no file can be opened."""

    is_new = False

    def __init__(self, its_socket: socket.socket, like: Connection, connections: set[Any], seconds: float) -> None:
        self._socket = its_socket.dup()
        # From now on, the system resets the connection if more arrives. So the buffers can't grow.
        with suppress(OSError):  # the client has just left
            self._socket.shutdown(socket.SHUT_RDWR)
        self._deadline = time.monotonic() + seconds
        self._connections = connections
        connections.add(self)
        self.group, self.subgroup, self.used_at = like.group, like.group and like.subgroup, like.used_at
        self.is_at_work = self.group is not None
        self.memory_bytes = CLOSED_BYTES + sys.getsizeof(self.subgroup) + sum(buffers_of(self._socket))

    @property
    def is_alive(self) -> bool:
        return self in self._connections

    def measure_buffers(self) -> None:
        """Ends this connection when all is sent, or when its time is over."""
        if not buffers_of(self._socket).unsent_bytes or time.monotonic() > self._deadline:
            self.abort()

    def abort(self) -> None:
        empty_on_close(self._socket)
        self.shutdown()

    def shutdown(self) -> None:
        """uvicorn calls this when the server stops. The system then sends the rest on its own."""
        self._socket.close()
        self._connections.discard(self)

"""Sends a response's head together with its body. That saves a system call and a packet, and wakes the client only once."""

import asyncio


class JoinedWrites:
    """What uvicorn needs of a transport to send one response.

    The first write waits for the second, but only until the event loop's next iteration: a stream's head isn't delayed."""

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        self._head = b""
        self._has_begun = False

    def write(self, data: bytes) -> None:
        if not self._has_begun:
            self._head, self._has_begun = data, True
            asyncio.get_running_loop().call_soon(self._send_head)
        elif self._head:
            self._send_head(data)
        else:
            self._transport.write(data)

    def is_closing(self) -> bool:
        return self._transport.is_closing()

    def close(self) -> None:
        self._send_head()
        self._transport.close()

    def _send_head(self, body: bytes = b"") -> None:
        head, self._head = self._head, b""
        if head and not self._transport.is_closing():
            self._transport.writelines([head, body] if body else [head])

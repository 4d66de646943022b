"""Floods port 443 from one address.

It prints as JSON how many connections got through, and whether another address then does.

Run it in a network namespace of its own. With `held`, connections stay open and come slowly. With `closed`, they come
fast.
With `reset`, they come fast from one port, and the server resets each.
"""

import fcntl
import json
import socket
import struct
import sys
import time
from contextlib import ExitStack

# Source: netdevice(7).
_SIOCSIFFLAGS = 0x8914
_IFF_UP = 1


def _gets_through(source: tuple[str, int], connections: ExitStack, seconds: float) -> bool:
    try:
        connections.enter_context(socket.create_connection(("127.0.0.1", 443), seconds, source))
    except TimeoutError:
        return False
    return True


def start_loopback() -> None:
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))


def main(flood: str) -> None:
    start_loopback()
    with socket.create_server(("127.0.0.1", 443), backlog=1000) as server, ExitStack() as connections:
        count, began = 0, time.monotonic()
        for _ in range(350):
            is_through = _gets_through(("127.0.0.2", 20_000 if flood == "reset" else 0), connections, 0.005)
            count += is_through
            if flood == "reset" and is_through:
                with server.accept()[0] as accepted:
                    accepted.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            if flood != "held":
                connections.close()
            elif count >= 150:
                time.sleep(0.02)
        seen = {"connected": count, "seconds": time.monotonic() - began}
        json.dump(seen | {"another_address": _gets_through(("127.0.0.3", 0), connections, 0.5)}, sys.stdout)


if __name__ == "__main__":
    main(sys.argv[1])

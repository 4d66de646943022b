"""A machine that is switched off, and a name with several addresses, both on loopback."""

import ctypes
import socket
import struct
from contextlib import contextmanager

from common.adapters import addresses


@contextmanager
def silent_address(ip="127.0.0.1", port=0):
    """Yields the port of a listener whose backlog is full, so that Linux ignores attempts to connect."""
    with socket.create_server((ip, port), backlog=0) as listener, socket.create_connection(listener.getsockname()):
        yield listener.getsockname()[1]


def drop_incoming_packets(connected):
    """Unlike a silent proxy, the socket then acknowledges nothing.

    Source: socket(7) of Linux.
    """
    so_attach_filter = 26
    bpf_ret = 6
    keep_nothing = ctypes.create_string_buffer(struct.pack("HBBI", bpf_ret, 0, 0, 0))
    connected.setsockopt(socket.SOL_SOCKET, so_attach_filter, struct.pack("HP", 1, ctypes.addressof(keep_nothing)))


def give_addresses(monkeypatch, name, *ips):
    """Resolves `name` to these addresses in this process.

    uvloop has its own resolver, so there it holds only for `Addresses`.
    """
    getaddrinfo = socket.getaddrinfo
    look_up = addresses.look_up

    def resolve(host, *arguments, **named):
        return [
            each
            for ip in (ips if host in (name, name.encode()) else [host])
            for each in getaddrinfo(ip, *arguments, **named)
        ]

    async def look_up_name(host, port):
        return list(ips) if host == name else await look_up(host, port)

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    monkeypatch.setattr(addresses, "look_up", look_up_name)

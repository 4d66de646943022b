"""Makes every host but loopback fail in Python, before a name is looked up or a socket connects."""

import socket

LOOPBACK = ("localhost", "127.0.0.1", "::1")


class NotLoopback(Exception):
    """Not an OSError, so that no client retries it or takes it for a broken network."""


def allow_only_loopback(patch=setattr):
    """Makes sockets refuse every host but loopback.

    `patch` may be `monkeypatch.setattr`, which ends the guard with the test.
    """
    for name in ("getaddrinfo", "gethostbyname", "gethostbyname_ex"):
        patch(socket, name, _guarded(getattr(socket, name), lambda host, *_, **__: host))
    for name in ("connect", "connect_ex"):
        patch(socket.socket, name, _guarded(getattr(socket.socket, name), lambda _, address: address[0]))


def _guarded(function, host_of):
    def call(*arguments, **options):
        if (host := host_of(*arguments, **options)) not in LOOPBACK:
            raise NotLoopback(f"{host} is not loopback")
        return function(*arguments, **options)

    return call

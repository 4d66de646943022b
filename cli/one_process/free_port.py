"""`--port 0`: takes a free port before the settings are made, because they name it."""

import socket

import typer

from common.runtime.http_server import listen


def announce_free_port(host: str) -> socket.socket:
    """Listens on a free port, and prints its address.

    Clients that connect now wait until the service is ready. Raises WrongConfiguration.
    """
    listener = listen(host, 0, "--port")
    typer.echo(url_of(listener))
    return listener


def port_of(listener: socket.socket) -> int:
    return int(listener.getsockname()[1])


def url_of(listener: socket.socket) -> str:
    """Returns the address at which this machine reaches the listener."""
    host = listener.getsockname()[0]
    if host in ("127.0.0.1", "0.0.0.0", "::"):  # noqa: S104 - this only compares
        host = "localhost"
    return f"http://[{host}]:{port_of(listener)}" if ":" in host else f"http://{host}:{port_of(listener)}"

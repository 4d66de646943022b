"""The gateway's real server doesn't name its software."""

import asyncio

import pytest

from common.runtime.http_server import listen, serve
from gateway.server import LimitedProtocol
from tests.support.api.gateway import World


@pytest.fixture
def world() -> World:
    return World()


@pytest.mark.parametrize("request_head", ["GET /health HTTP/1.1", "GET /status/seven HTTP/1.1", "no request at all"])
async def test_the_server_does_not_say_what_it_is(world: World, request_head: str) -> None:
    # given the gateway on its real server
    stop = asyncio.Event()
    listener = listen("127.0.0.1", 0, "PORT")
    port = listener.getsockname()[1]
    serving = asyncio.create_task(serve(world.app, listener, stop, 1, LimitedProtocol))

    # when
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(f"{request_head}\r\nHost: gateway\r\nConnection: close\r\n\r\n".encode())
    head, _, _ = (await reader.read()).decode().lower().partition("\r\n\r\n")
    writer.close()
    await writer.wait_closed()
    stop.set()
    await serving

    # then
    names = [line.partition(":")[0] for line in head.split("\r\n")[1:]]
    assert "x-content-type-options" in names
    assert not {"server", "x-powered-by", "via"} & set(names)
    assert "uvicorn" not in head

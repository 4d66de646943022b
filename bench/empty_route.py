"""What the gateway's status reads are compared with: a FastAPI route that returns `{}` behind the same token check, served in the
same way. No log line, metrics, request id, cache or rate is around it.

With a file, the only route is a bare one that returns the file's bytes from memory and checks nothing. Links are compared with it.

    python -m bench.empty_route PORT [FILE]
"""

import asyncio
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import httpx
import uvloop
from fastapi import Depends, FastAPI, Request, Response

from common.adapters.keycloak import KeycloakTokenVerifier, RemoteJwks
from common.config.settings import Settings, load
from common.domain.principal import Principal
from common.runtime.http_server import listen, serve
from gateway.server import LimitedProtocol
from tests.support.polling import wait_until
from tests.support.stack import Process, free_port

if TYPE_CHECKING:
    from bench.running import Running

PATH = "/empty"


def create_app(settings: Settings, keys: RemoteJwks) -> FastAPI:
    app = FastAPI(openapi_url=None)
    verifier = KeycloakTokenVerifier(settings.issuer, settings.keycloak_client_id, keys)

    async def caller(request: Request) -> Principal:
        return await verifier.verify(request.headers["Authorization"].removeprefix("Bearer "))

    @app.get(PATH)
    async def empty(principal: Annotated[Principal, Depends(caller)]) -> dict[str, str]:
        return {}

    return app


def create_bare_app(picture: bytes) -> FastAPI:
    app = FastAPI(openapi_url=None, telemetry={"tracing": False, "metrics": False, "logs": False})

    @app.get(PATH)
    async def bare() -> Response:
        return Response(picture, media_type="image/jpeg")

    return app


class EmptyRoute(Process):
    def __init__(self, system: "Running", *files: Path) -> None:
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        environment = system.environment | {"PYTHONPATH": str(Path(__file__).parents[1])}
        program = (sys.executable, "-m", "bench.empty_route")
        super().__init__([str(port), *map(str, files)], environment, system.folder / "empty-route.log", program)

    def responds(self) -> bool:
        try:
            return httpx.get(self.url, trust_env=False).status_code == 404
        except httpx.TransportError:
            return False


@contextmanager
def empty_route(system: "Running", picture: Path | None = None) -> Iterator[EmptyRoute]:
    """Runs this module in a process of its own."""
    process = EmptyRoute(system, picture) if picture else EmptyRoute(system)
    try:
        wait_until(process.responds, "the empty route")
        yield process
    finally:
        process.send(signal.SIGTERM)
        process.wait(15)


async def _run(port: int, picture: bytes | None) -> None:
    settings, stop = load(), asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    keys = RemoteJwks(settings.jwks_url, settings.jwks_refresh_seconds, settings.jwks_cooldown_seconds, 10)
    app = create_app(settings, keys) if picture is None else create_bare_app(picture)
    await serve(app, listen("127.0.0.1", port, "PORT"), stop, 1, LimitedProtocol)
    await keys.close()


if __name__ == "__main__":
    uvloop.run(_run(int(sys.argv[1]), Path(sys.argv[2]).read_bytes() if sys.argv[2:] else None))

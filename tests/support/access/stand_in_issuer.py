"""The standalone mode's token issuer as a server of its own, for runs without Keycloak.

It has Keycloak's URLs and demo users.
"""

import socket
import threading
from contextlib import contextmanager

import uvicorn
from fastapi import FastAPI

from common.adapters.dev_issuer import DevIssuer
from gateway.pages.dev_issuer import router


@contextmanager
def running_stand_in(settings, folder):
    """Yields the address for KEYCLOAK_URL."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        app = FastAPI()
        app.include_router(
            router(DevIssuer(url, settings.keycloak_realm, settings.keycloak_client_id, folder / "issuer.pem"))
        )
        server = uvicorn.Server(uvicorn.Config(app, log_config=None, loop="asyncio", ws="none", lifespan="off"))
        thread = threading.Thread(target=server.run, args=([listener],), daemon=True)
        thread.start()
        try:
            yield url
        finally:
            server.should_exit = True
            thread.join()

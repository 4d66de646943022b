"""Prepares a scenario's own database, virtual host, Redis server and part of the store."""

import io
import json
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stdout
from dataclasses import dataclass
from pathlib import Path

from bench.running import FOR_BENCHMARKS, run_command
from bench.services import addresses, own_names, own_redis
from common.config.settings import load
from tests.support.chaos.proxy import Proxy
from tests.support.files.pictures import jpeg, photo

UPLOADER = "shop"
SOURCE = "pictures"


@dataclass(frozen=True)
class Site:
    """One scenario's share of the services.

    `sources`: a value for SOURCES, which needs the plugin. `store`: the proxy before the object store.
    """

    namespace: str
    folder: Path
    environment: dict[str, str]
    sources: str
    api_key: str
    picture: bytes
    store: Proxy


@contextmanager
def prepared(folder: Path, postgres_url: str) -> Iterator[Site]:
    """The folder's name is the namespace.

    Raises NotRunning. Not for use in a running event loop.
    """
    (origin := folder / SOURCE).mkdir(parents=True)
    (origin / "0.jpg").write_bytes(picture := jpeg(photo(96, 64)))
    source = {"origin": str(origin), "owner": "site", "public": True, "unsigned": ["pause"], "new_per_minute": 100_000}
    with ExitStack() as cleanup:
        settings = load(
            api_keys_only=True, postgres_url=postgres_url, redis_url=cleanup.enter_context(own_redis(folder))
        )
        host, port = addresses(settings)["minio"]
        store = cleanup.enter_context(Proxy(port, host))
        with redirect_stdout(io.StringIO()):  # each migration prints a line
            environment = FOR_BENCHMARKS | cleanup.enter_context(own_names(settings))
        environment |= {
            "API_KEYS_ONLY": "true",
            "LINK_KEYS": os.urandom(32).hex(),
            "MINIO_ENDPOINT": f"127.0.0.1:{store.port}",
        }
        api_key = run_command(folder, "keys", "add", UPLOADER, environment=environment)
        yield Site(folder.name, folder, environment, json.dumps({SOURCE: source}), api_key, picture, store)

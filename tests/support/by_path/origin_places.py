"""Fixtures for an origin of each kind, opened as the settings ask for it."""

import io
import shutil
from contextlib import AsyncExitStack, asynccontextmanager
from types import SimpleNamespace
from uuid import uuid4

import pytest

from common.adapters.origins.folder import PIECE_BYTES
from common.config.settings import load
from common.wiring.sources import open_origins
from gateway.url_settings import served_sources
from tests.support.by_path.origins import FakeOrigin, WebSite
from tests.support.released.record import object_store
from tests.support.servers.sockets import Server

LARGE = bytes(range(251)) * (2 * PIECE_BYTES // 251 + 9)


@asynccontextmanager
async def origin_at(source, beside=None, **settings):
    async with AsyncExitStack() as stack:
        loaded = load(sources={"shop": source, **(beside or {})}, **settings)
        yield open_origins(loaded, served_sources(loaded).values(), stack)["shop"]


def write(path, content):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)


@pytest.fixture
async def site():
    site = WebSite()
    async with Server(site) as server:
        site.url = f"http://{server.address}"
        yield site


@pytest.fixture
def bucket(settings, minio_endpoint):
    store = object_store(settings)
    name = f"origin-{uuid4()}"
    store.make_bucket(name)

    def remove():
        if store.bucket_exists(name):
            for each in store.list_objects(name, recursive=True, include_version=True):
                store.remove_object(name, each.object_name, version_id=each.version_id)
            store.remove_bucket(name)

    yield SimpleNamespace(
        name=name, remove=remove, put=lambda key, data: store.put_object(name, key, io.BytesIO(data), len(data))
    )
    remove()


@pytest.fixture(params=["fake", "folder", "etag", "last-modified", "bucket"])
async def place(request, tmp_path, site):
    """An origin, how to `put` a file there, and how to make it `fail`."""
    if request.param == "fake":
        fake = FakeOrigin()
        yield SimpleNamespace(origin=fake, put=fake.files.__setitem__, fail=lambda: setattr(fake, "failing", True))
        return
    if request.param == "folder":
        address = tmp_path / "my media"

        def put(path, content):
            write(address / path, content)

        def fail():
            shutil.rmtree(address)
    elif request.param == "bucket":
        bucket = request.getfixturevalue("bucket")
        address = f"s3://{bucket.name}/my%20media"

        def put(path, content):
            bucket.put(f"my media/{path}", content)

        fail = bucket.remove
    else:
        address, site.validator = f"{site.url}/my media", request.param

        def put(path, data):
            site.files.update({f"/my media/{path}": data})

        def fail():
            site.status = 503

    async with origin_at(address) as origin:
        yield SimpleNamespace(origin=origin, put=put, fail=fail)


def at_server(kind, address):
    return f"http://{address}/" if kind == "web" else {"origin": "s3://bucket", "endpoint": address}

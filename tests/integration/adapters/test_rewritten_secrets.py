"""A program starts with a password that its service no longer takes, and finds the new one in the rewritten file."""

import asyncio
import io
import logging
from contextlib import ExitStack, aclosing, asynccontextmanager
from uuid import uuid4

import asyncpg
import httpx
import pytest
from sqlalchemy import select

from common.adapters.rabbitmq.queue import RETRY_SECONDS
from common.adapters.redis import client
from common.adapters.sql.connections.database import Database
from common.config.settings import Settings
from common.errors import BlobNotFound, Unavailable
from common.ports.blob_store import Bucket
from common.wiring import database_url, open_blobs, open_broker
from tests.conftest import require_services
from tests.support.polling import eventually
from tests.support.servers.service_accounts import (
    PASSWORD,
    make_minio_user,
    make_rabbitmq_user,
    make_redis_user,
    make_roles,
)

pytestmark = pytest.mark.slow


@asynccontextmanager
async def postgres(settings):
    database = Database(database_url(settings), 1, 10)
    yield lambda: database.execute(select(1))
    await database.close()


@asynccontextmanager
async def redis(settings):
    async with aclosing(client.RedisClient(settings.redis_url.get_secret_value(), 10)) as cache:
        yield cache.ping
        await cache.connection_pool.aclose()


@asynccontextmanager
async def rabbitmq(settings):
    queue = open_broker(settings)
    yield queue.check
    await queue.close()


@asynccontextmanager
async def store_transfers(settings):
    async def read():
        with pytest.raises(BlobNotFound):
            await blobs.read(next(iter(Bucket)), str(uuid4()), 1)

    async with open_blobs(settings) as blobs:
        yield read


@asynccontextmanager
async def store_check(settings):
    async with open_blobs(settings) as blobs:
        yield blobs.check


@pytest.mark.parametrize(
    ("variable", "make", "service"),
    [
        ("POSTGRES_URL", lambda *given: make_roles(*given)[1], postgres),
        ("REDIS_URL", make_redis_user, redis),
        ("RABBITMQ_URL", make_rabbitmq_user, rabbitmq),
        ("MINIO_SECRET_KEY", make_minio_user, store_transfers),
        ("MINIO_SECRET_KEY", make_minio_user, store_check),
    ],
)
def test_refused_login_is_read_again(settings, tmp_path, monkeypatch, variable, make, service):
    require_services(settings)
    file = tmp_path / "secret"
    log = io.StringIO()
    monkeypatch.setattr(logging.root, "handlers", [logging.StreamHandler(log)])
    monkeypatch.setattr(client, "PAUSE_SECONDS", 0)
    monkeypatch.delenv(variable, raising=False)
    monkeypatch.setenv(f"{variable}_FILE", str(file))

    async def rotate(secret):
        file.write_text(secret.replace(PASSWORD, "the-former-one"))
        async with service(Settings()) as call:
            file.unlink()
            half = secret[: secret.index(PASSWORD) + 8].encode()
            # Only the login is taken from the last one, and not its database or virtual host.
            right = secret + "99" if "://" in secret else secret
            for content in (
                b"",
                b"\xff\xfe\x00",
                half,
                secret.replace(PASSWORD, "a-wrong-one").encode(),
                f"{right}\n".encode(),
            ):
                with pytest.raises(Unavailable):
                    await call()
                file.write_bytes(content)
            await asyncio.sleep(RETRY_SECONDS if service is rabbitmq else 0)
            await call()

    with ExitStack() as removed:
        made = make(settings, f"rewritten_{uuid4().hex[:12]}", removed)
        if make is make_minio_user:
            monkeypatch.setenv("MINIO_ACCESS_KEY", made)
            made = PASSWORD
        asyncio.run(rotate(made))
    assert f"{variable}_FILE" in log.getvalue()
    assert not [each for each in (PASSWORD[:8], "the-former-one", "a-wrong-one") if each in log.getvalue()]


async def test_a_refusal_by_pgpool_has_the_file_read_again(tmp_path, monkeypatch):
    passwords = []

    async def refuse(*_, password, **__):
        passwords.append(password)
        raise asyncpg.PostgresError.new({"C": "XX000", "M": "any wording"})

    file = tmp_path / "secret"
    file.write_text("postgresql://app:former@127.0.0.1/images")
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    monkeypatch.setenv("POSTGRES_URL_FILE", str(file))
    monkeypatch.setattr(asyncpg, "connect", refuse)
    async with postgres(Settings()) as call:
        file.write_text("postgresql://app:new@127.0.0.1/images")
        with pytest.raises(Unavailable):
            await call()

    assert passwords[-1] == "new"


async def test_links_get_a_rewritten_key_without_any_other_request(settings, tmp_path, monkeypatch):
    file = tmp_path / "secret"
    file.write_text("the-former-one")
    monkeypatch.delenv("MINIO_SECRET_KEY", raising=False)
    monkeypatch.setenv("MINIO_SECRET_KEY_FILE", str(file))
    public = Settings(minio_public_endpoint=f"http://{settings.minio_endpoint}")
    async with open_blobs(public) as blobs, httpx.AsyncClient(trust_env=False) as http:
        file.write_text(settings.minio_secret_key.get_secret_value())

        async def is_accepted():
            return (
                await http.get(blobs.link(Bucket.PROCESSED, f"{uuid4()}/1", "image/png", "inline"))
            ).status_code == 404

        await eventually(is_accepted, "a link with the new key")

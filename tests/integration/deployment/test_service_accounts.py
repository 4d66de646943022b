"""The files in accounts/, applied to the real services.

The programs can do their work with these rights, and nothing else.

All names are a test's own, so that they don't touch what else is on the services.
"""

import asyncio
import io
import re
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

import aio_pika
import asyncpg
import pytest
from minio import Minio
from minio.error import S3Error
from redis import Redis
from redis.exceptions import NoPermissionError, ResponseError

from common.adapters.sql.schema.migrate import upgrade
from common.config.settings import Settings
from tests.conftest import require_services
from tests.support.files.pictures import photo_jpeg
from tests.support.running.forked import ForkedStack
from tests.support.servers.databases import execute
from tests.support.servers.service_accounts import (
    PASSWORD,
    make_minio_user,
    make_rabbitmq_user,
    make_redis_user,
    make_roles,
)

pytestmark = pytest.mark.slow

WHOLE = photo_jpeg(900, 600)
DAMAGED = WHOLE[: len(WHOLE) // 2] + WHOLE[-2:]


@dataclass
class Installation:
    name: str
    programs: dict[str, str]
    """The environment of gateways and workers."""
    owner_url: str


@pytest.fixture(scope="module")
def made(settings: Settings) -> Iterator[Installation]:
    require_services(settings)
    name = f"accounts_{uuid4().hex[:12]}"
    with ExitStack() as removed:
        owner_url, app_url = make_roles(settings, name, removed)
        programs = {
            "POSTGRES_URL": app_url,
            "REDIS_URL": make_redis_user(settings, name, removed),
            "RABBITMQ_URL": make_rabbitmq_user(settings, name, removed),
            "MINIO_ACCESS_KEY": make_minio_user(settings, name, removed),
            "MINIO_SECRET_KEY": PASSWORD,
            "S3_PREFIX": name,
        }
        upgrade(owner_url)
        yield Installation(name, programs, owner_url)


def test_the_programs_can_do_all_their_work(made: Installation, settings: Settings, tmp_path: Path) -> None:
    with Redis.from_url(settings.redis_url.get_secret_value(), decode_responses=True) as redis:
        stack = ForkedStack(tmp_path, made.programs, settings.issuer)
        try:
            stack.start()
            user = stack.as_user()

            picture = stack.upload(user, WHOLE).json()["id"]
            stack.http.get(f"/api/v1/images/{picture}", headers=user | {"Prefer": "wait=20"})  # It subscribes at Redis.
            completed = stack.final(user, picture)
            failed = stack.final(user, stack.upload(user, DAMAGED).json()["id"])
            deleted = stack.http.delete(f"/api/v1/images/{picture}", headers=user)
            ready = stack.http.get("/health/ready").json()
        finally:
            stack.close()
        refused = [entry for entry in redis.acl_log() if entry["username"] == f"{made.name}_app"]

    assert (completed["status"], failed["status"], deleted.status_code) == ("completed", "failed", 200)
    assert ready["status"] == "ok"
    # The programs go on without Redis, so a command that it refuses shows only there.
    assert refused == []


@pytest.mark.parametrize(
    "statement",
    [
        "CREATE TABLE more (id int)",
        "CREATE TEMPORARY TABLE more (id int)",
        "CREATE SCHEMA more",
        "DROP TABLE images",
        "TRUNCATE images",
        "ALTER TABLE images ADD COLUMN more int",
        "UPDATE alembic_version SET version_num = '0001'",
        "CREATE ROLE more",
    ],
)
def test_postgresql_refuses_what_the_programs_do_not_need(made: Installation, statement: str) -> None:
    with pytest.raises(asyncpg.InsufficientPrivilegeError):
        asyncio.run(execute(made.programs["POSTGRES_URL"], statement))


def test_the_programs_read_and_write_the_tables_of_later_migrations(made: Installation) -> None:
    asyncio.run(execute(made.owner_url, "CREATE TABLE later (id int)"))

    asyncio.run(execute(made.programs["POSTGRES_URL"], "INSERT INTO later VALUES (1)"))

    with pytest.raises(asyncpg.InsufficientPrivilegeError):
        asyncio.run(execute(made.programs["POSTGRES_URL"], "DROP TABLE later"))


@pytest.mark.parametrize(
    "use",
    [
        lambda redis: redis.get("other:key"),
        lambda redis: redis.set("other:key", 1),
        lambda redis: redis.keys("*"),
        lambda redis: redis.flushall(),
        lambda redis: redis.config_get("*"),
        lambda redis: redis.acl_list(),
        lambda redis: redis.publish("other", "1"),
        lambda redis: redis.eval("return redis.call('GET', 'other:key')", 0),
    ],
)
def test_redis_refuses_what_the_programs_do_not_need(made: Installation, use: Callable[..., object]) -> None:
    with (
        Redis.from_url(made.programs["REDIS_URL"]) as redis,
        pytest.raises((NoPermissionError, ResponseError)) as refused,
    ):
        use(redis)
    # Redis 7 and 8 have words of their own for what a script may not do.
    assert isinstance(refused.value, NoPermissionError) or re.search("can't access|No permissions", str(refused.value))


@pytest.mark.parametrize(
    "use",
    [
        lambda minio: minio.make_bucket("other-bucket"),
        lambda minio: minio.remove_bucket("raw-images"),
        lambda minio: minio.put_object("other-bucket", "key", io.BytesIO(b"1"), 1),
        lambda minio: list(minio.list_objects("other-bucket")),
        lambda minio: minio.set_bucket_policy("raw-images", "{}"),
    ],
)
def test_minio_refuses_what_the_programs_do_not_need(
    made: Installation, settings: Settings, use: Callable[..., object]
) -> None:
    keys = made.programs["MINIO_ACCESS_KEY"], made.programs["MINIO_SECRET_KEY"]
    with pytest.raises(S3Error) as refused:
        use(Minio(settings.minio_endpoint, *keys, secure=False, region=settings.minio_region))
    assert refused.value.code == "AccessDenied"


@pytest.mark.parametrize(
    "use",
    [
        lambda channel: channel.declare_queue("other"),
        lambda channel: channel.declare_exchange("other"),
        lambda channel: channel.default_exchange.publish(aio_pika.Message(b""), "images.low"),
    ],
)
async def test_rabbitmq_refuses_what_the_programs_do_not_need(made: Installation, use: Callable[..., object]) -> None:
    async with await aio_pika.connect(made.programs["RABBITMQ_URL"]) as connection:
        with pytest.raises(Exception, match="ACCESS_REFUSED"):
            await use(await connection.channel())  # type: ignore[misc]  # whatever it is, it is awaited

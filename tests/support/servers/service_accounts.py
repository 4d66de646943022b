"""Makes accounts of a test's own on the real services, from the files in accounts/."""

import asyncio
import json
import re
import subprocess
from contextlib import ExitStack, suppress
from pathlib import Path
from urllib.parse import quote, urlsplit

import httpx
from minio import Minio
from minio.credentials.providers import StaticProvider
from minio.error import S3Error
from minio.minioadmin import MinioAdmin
from redis import Redis

from common.config.settings import Settings
from tests.support.servers.broker import management_url
from tests.support.servers.databases import execute
from tests.support.servers.programs import service_program

ACCOUNTS = Path(__file__).parents[3] / "accounts"
PASSWORD = "of-the-account"


def text_of(file: str, name: str) -> str:
    """One of the files, with passwords, and with `name` for image_processor."""
    text = re.sub(r"\$\{\w+_password\}", PASSWORD, (ACCOUNTS / file).read_text())
    return text.replace("image_processor", name)


def make_roles(settings: Settings, name: str, removed: ExitStack) -> tuple[str, str]:
    """Returns the URLs of the owner and of the programs."""
    administrator = settings.postgres_url.get_secret_value()
    for role in (name, f"{name}_app"):
        removed.callback(asyncio.run, execute(administrator, f"DROP ROLE IF EXISTS {role}"))
    removed.callback(asyncio.run, execute(administrator, f"DROP DATABASE IF EXISTS {name} WITH (FORCE)"))
    for _ in range(2):  # Running it again is safe.
        command = [service_program("psql"), "--quiet", "--no-psqlrc", "--set=ON_ERROR_STOP=1", administrator]
        subprocess.run(command, input=text_of("postgres.sql", name), text=True, check=True, timeout=60)
    parts = urlsplit(administrator)
    place = f"{parts.hostname}:{parts.port or 5432}/{name}"
    return f"postgresql://{name}:{PASSWORD}@{place}", f"postgresql://{name}_app:{PASSWORD}@{place}"


def make_redis_user(settings: Settings, name: str, removed: ExitStack) -> str:
    administrator = urlsplit(settings.redis_url.get_secret_value())
    redis = removed.enter_context(Redis.from_url(administrator.geturl()))
    _, user, *rules = text_of("redis.acl", name).split()
    redis.execute_command("ACL", "SETUSER", user, *rules)
    removed.callback(redis.execute_command, "ACL", "DELUSER", user)
    return f"redis://{user}:{PASSWORD}@{administrator.hostname}:{administrator.port or 6379}/0"


def make_rabbitmq_user(settings: Settings, name: str, removed: ExitStack) -> str:
    """In a virtual host of its own."""
    administrator = urlsplit(settings.rabbitmq_url.get_secret_value())
    auth = (administrator.username or "guest", administrator.password or "guest")
    url = f"{management_url(administrator.geturl())}/api/"
    api = removed.enter_context(httpx.Client(base_url=url, auth=auth, timeout=30, trust_env=False))
    definitions = json.loads(text_of("rabbitmq.json", name).replace('"/"', json.dumps(name)))
    api.post("definitions", json=definitions).raise_for_status()
    removed.callback(api.delete, f"vhosts/{name}")
    removed.callback(api.delete, f"users/{name}_app")
    return f"amqp://{name}_app:{PASSWORD}@{administrator.hostname}:{administrator.port or 5672}/{quote(name, safe='')}"


def make_minio_user(settings: Settings, name: str, removed: ExitStack) -> str:
    """As minio.sh does with MinIO's own client, which is not on every machine."""
    keys = settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value()
    admin = MinioAdmin(
        endpoint=settings.minio_endpoint, credentials=StaticProvider(*keys), region=settings.minio_region, secure=False
    )
    for bucket in ("raw-images", "processed-images"):
        with suppress(S3Error):  # it usually exists
            Minio(settings.minio_endpoint, *keys, secure=False, region=settings.minio_region).make_bucket(bucket)
    admin.policy_add(name, ACCOUNTS / "minio-policy.json")
    removed.callback(admin.policy_remove, name)
    admin.user_add(f"{name}_app", PASSWORD)
    removed.callback(admin.user_remove, f"{name}_app")
    admin.policy_set(name, user=f"{name}_app")
    return f"{name}_app"

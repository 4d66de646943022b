"""`dead …` and `accounts`, as scripts for the first release call them."""

import asyncio
import json
from contextlib import ExitStack
from urllib.parse import quote, urlsplit
from uuid import uuid4

import asyncpg
import pytest
from minio.credentials.providers import StaticProvider
from minio.minioadmin import MinioAdmin

from common.adapters.rabbitmq import RabbitMqQueue
from tests.conftest import require_services
from tests.e2e.conftest import management, migrate, own_services
from tests.support.commands import run_command
from tests.support.databases import execute, opened
from tests.support.image_stores import failed
from tests.support.polling import wait_until
from tests.support.released.record import object_store
from tests.support.sockets import free_port


def does(command, environment):
    ended = run_command(*command.split(), environment=environment)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout


async def three_failures(services):
    """The first one failed two days ago."""
    queue = RabbitMqQueue(services["RABBITMQ_URL"], 30)
    async with opened(services["POSTGRES_URL"]) as store:
        ids = [(await failed(store)).id for _ in range(3)]
        # a UUID
        await execute(
            services["POSTGRES_URL"],
            f"UPDATE images SET updated_at = now() - interval '2d' WHERE id = '{ids[0]}'",  # noqa: S608
        )
        for each in ids:
            await queue.publish_dead(await store.job(each))
    await queue.close()
    return [str(each) for each in ids]


@pytest.mark.slow
def test_dead_lists_shows_purges_and_redrives(settings):
    def listed(options=""):
        return [json.loads(line)["image_id"] for line in does(f"dead list {options}", services).splitlines()]

    with own_services(settings) as services:
        migrate(services)
        old, *new = ids = asyncio.run(three_failures(services))

        assert listed() == listed("--reason corrupt-image") == ids
        assert listed("--rows") == ids[::-1]
        assert listed("--older-than 1d") == listed(f"--image {old}") == listed("--limit 1") == [old]
        assert (listed("--newer-than 1d"), listed("--reason rejected")) == (new, [])
        shown = json.loads(does(f"dead show {old} --json", services))
        assert (shown["image"]["id"], shown["image"]["status"]) == (old, "failed")
        assert [message["headers"]["x-failure-code"] for message in shown["letters"]] == ["corrupt-image"]

        assert does("dead purge --older-than 1d -y", services) == "1 dead letter removed (1 corrupt-image).\n"
        wait_until(
            lambda: does("dead purge --all --dry-run", services).startswith("2 dead letters would"),
            "the others to stay",
        )

        assert does("dead redrive --all --dry-run -y", services) == "3 images would be sent again (3 corrupt-image).\n"
        assert does("dead redrive --all --limit 2 -y", services) == "2 images sent again (2 corrupt-image).\n"
        assert listed() == ids[2:]


@pytest.mark.parametrize(
    ("command", "environment", "message"),
    [
        ("dead redrive -y", {}, "Say which"),
        ("dead purge --all --older-than 0s --dry-run", {}, "Say which"),
        ("dead list --reason luck", {}, "corrupt-image"),
        ("accounts", {}, "set POSTGRES_ADMIN_URL"),
        ("accounts", {"POSTGRES_ADMIN_URL": "postgresql://a:b@localhost/c"}, "POSTGRES_OWNER_URL"),
        (
            "accounts",
            {"REDIS_ADMIN_URL": "redis://a:b@localhost", "REDIS_URL": "redis://a:c@localhost"},
            "an administrator",
        ),
        (
            "accounts --remove b",
            {"REDIS_ADMIN_URL": "redis://a:b@localhost", "REDIS_URL": "redis://b:c@localhost"},
            "in use",
        ),
    ],
)
def test_wrong_usage_exits_with_2(command, environment, message):
    ended = run_command(*command.split(), environment=environment)

    assert (ended.returncode, message in ended.stderr) == (2, True), ended


def test_accounts_says_which_service_is_unavailable(tmp_path):
    (tmp_path / "admin").write_text(f"redis://127.0.0.1:{free_port()}\n")
    (tmp_path / ".env").write_text("REDIS_ADMIN_URL_FILE=admin")

    ended = run_command("accounts", environment={"REDIS_URL": "redis://a:b@localhost"}, cwd=tmp_path)

    assert (ended.returncode, "Redis: not done" in ended.stderr) == (1, True), ended


@pytest.mark.slow
def test_accounts_makes_accounts_that_work_and_removes_them(settings):
    require_services(settings)
    name = f"made{uuid4().hex[:12]}"
    password = "it's %s/secret"
    postgres, redis, rabbitmq = (
        getattr(settings, f"{each}_url").get_secret_value() for each in ("postgres", "redis", "rabbitmq")
    )

    def url(of, user, path=name):
        return (
            f"{urlsplit(of).scheme}://{user}:{quote(password, safe='')}@{urlsplit(of).netloc.rpartition('@')[2]}/{path}"
        )

    def programs(user):
        urls = {
            "POSTGRES_URL": url(postgres, user),
            "REDIS_URL": url(redis, user, "0"),
            "RABBITMQ_URL": url(rabbitmq, user),
        }
        return urls | {"MINIO_ACCESS_KEY": user, "MINIO_SECRET_KEY": password, "S3_BUCKET_NAME": name}

    admins = {
        "POSTGRES_ADMIN_URL": postgres,
        "POSTGRES_OWNER_URL": url(postgres, f"{name}_owner"),
        "REDIS_ADMIN_URL": redis,
        "RABBITMQ_ADMIN_URL": f"http://guest:guest@{urlsplit(rabbitmq).hostname}:15672",
        "MINIO_ADMIN_ACCESS_KEY": "minioadmin",
        "MINIO_ADMIN_SECRET_KEY": "minioadmin",
    }
    minio = MinioAdmin(
        endpoint=settings.minio_endpoint, credentials=StaticProvider("minioadmin", "minioadmin"), secure=False
    )
    with ExitStack() as cleanup:
        cleanup.callback(asyncio.run, execute(postgres, f"DROP ROLE IF EXISTS {name}, {name}_owner"))
        cleanup.callback(asyncio.run, execute(postgres, f"DROP DATABASE IF EXISTS {name} WITH (FORCE)"))
        does("accounts", admins | programs(name))
        cleanup.callback(management, settings, "DELETE", f"vhosts/{name}")
        cleanup.callback(object_store(settings).remove_bucket, name)
        cleanup.callback(minio.policy_remove, f"image-processor-{name}")
        try:
            migrate({"POSTGRES_URL": admins["POSTGRES_OWNER_URL"]})
            does("accounts", admins | programs(name))

            does("doctor", programs(name) | {"KEYCLOAK_URL": settings.keycloak_url})
            with pytest.raises(asyncpg.InsufficientPrivilegeError):
                asyncio.run(execute(url(postgres, name), "DELETE FROM alembic_version"))
        finally:
            removed = does(f"accounts --remove {name}", admins | programs("next"))
        assert removed.count(f"{name} is gone") == 4

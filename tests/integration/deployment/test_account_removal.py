"""The manual's commands that make and remove the programs' account, on servers of the test's own."""

import re
import subprocess

import httpx
import pytest
from minio import Minio
from minio.error import S3Error
from redis import AuthenticationError, Redis

from tests.support.chaos.servers import running_servers
from tests.support.servers.programs import from_conda_forge, services_path
from tests.support.servers.service_accounts import ACCOUNTS, PASSWORD

pytestmark = pytest.mark.slow
ACCOUNT = "image_processor_app"


def commands_with(word):
    """The manual's block that has this word, without the lines for PostgreSQL and the variables."""
    manual = (ACCOUNTS.parent / "docs/operations/security.md").read_text()
    [block] = re.findall(rf"```sh\n([^`]*{word}[^`]*)```", manual)
    return "\n".join(line for line in block.splitlines() if not re.search("^export|psql", line))


def test_the_account_is_removed_from_redis_rabbitmq_and_minio(tmp_path):
    mc = from_conda_forge("minio-client", "2025.08.13.08.35.41")
    with running_servers(only=("redis", "rabbitmq", "minio")) as servers:
        environment = {f"app_{service}_password": PASSWORD for service in ("redis", "rabbitmq", "minio")} | {
            "PATH": f"{mc}:{services_path()}",
            "HOME": str(tmp_path),
            "MC_UPDATE": "off",
            "MC_HOST_minio": f"http://minioadmin:minioadmin@{servers.minio.url}",
        }

        def run(commands):
            commands = commands.replace("--tls -h redis.example.com", f"-h 127.0.0.1 -p {servers.redis.port}")
            commands = commands.replace("https://rabbitmq.example.com:15671", servers.rabbitmq.console_url)
            commands = commands.replace("-u ADMIN", "-u guest:guest")
            assert "example.com" not in commands
            subprocess.run(["sh", "-ec", commands], cwd=ACCOUNTS.parent, env=environment, check=True, timeout=120)

        def redis_responds():
            with Redis("127.0.0.1", servers.redis.port, username=ACCOUNT, password=PASSWORD) as redis:
                return redis.ping()

        def rabbitmq_status():
            url = f"{servers.rabbitmq.console_url}/api/users/{ACCOUNT}"
            return httpx.get(url, auth=("guest", "guest"), timeout=30, trust_env=False).status_code

        store = Minio(servers.minio.url, ACCOUNT, PASSWORD, secure=False, region="us-east-1")
        run(commands_with("minio.sh"))
        assert (redis_responds(), rabbitmq_status(), list(store.list_objects("raw-images"))) == (True, 200, [])

        run(commands_with("DELUSER"))

        assert rabbitmq_status() == 404
        with pytest.raises(AuthenticationError):
            redis_responds()
        with pytest.raises(S3Error, match="InvalidAccessKeyId"):
            list(store.list_objects("raw-images"))

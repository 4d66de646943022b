"""Which versions of what a chaos run was made with."""

import asyncio
import platform
import sqlite3
import subprocess
from pathlib import Path

import asyncpg
import httpx
import redis

from tests.support.chaos.servers import ROOT, Server, Servers
from tests.support.chaos.system import System


def versions(system: System) -> dict[str, str]:
    servers = system.servers
    with redis.Redis.from_url(servers.redis.url) as cache:
        redis_version = str(cache.info("server")["redis_version"])
    return {
        "revision": _revision(),
        "Python": platform.python_version(),
        "PostgreSQL": asyncio.run(_postgres(servers.postgres.url)),
        **_broker(servers),
        "Redis": redis_version,
        "MinIO": _minio(servers.minio),
        "Keycloak": _keycloak(system.settings.keycloak_url),
    }


def versions_of_serve(servers: Servers) -> dict[str, str]:
    minio = {"MinIO": _minio(servers.minio)} if servers.all else {}
    return {"revision": _revision(), "Python": platform.python_version(), "SQLite": sqlite3.sqlite_version, **minio}


def _broker(servers: Servers) -> dict[str, str]:
    if servers.broker == "kafka":
        return {"Kafka": servers.kafka.log.read_text().partition("Kafka version: ")[2].split()[0]}
    return {"RabbitMQ": servers.rabbitmq.ctl("version").strip()} if servers.broker == "rabbitmq" else {}


def _revision() -> str:
    def git(*arguments: str) -> str:
        return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()

    return git("describe", "--always", "--dirty") or "unknown"


async def _postgres(url: str) -> str:
    connection = await asyncpg.connect(url)
    try:
        return str(await connection.fetchval("SHOW server_version")).split()[0]
    finally:
        await connection.close()


def _minio(server: Server) -> str:
    """Its folder is named by its version; the program itself, built from source, doesn't know it."""
    return (
        str(Path(f"/proc/{server.pid}/exe").readlink()).rpartition("/minio-")[2].split("/")[0].removeprefix("server-")
    )


def _keycloak(url: str) -> str:
    form = {"grant_type": "password", "client_id": "admin-cli", "username": "admin", "password": "admin"}
    with httpx.Client(base_url=url, timeout=30, trust_env=False) as http:
        token = http.post("/realms/master/protocol/openid-connect/token", data=form).json().get("access_token", "")
        response = http.get("/admin/serverinfo", headers={"Authorization": f"Bearer {token}"})
    return str(response.json()["systemInfo"]["version"]) if response.is_success else "unknown"

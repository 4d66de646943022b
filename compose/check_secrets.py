"""Checks that the services accept each new secret and refuse the old one, and ends Grafana's sessions.

scripts/rotate runs this in the network of a gateway, or of Grafana. The arguments name the secrets. The standard input
has their values, as `compose/secrets.sh json` prints them. Only a refused login counts as a refusal: any other failure
fails the check.
"""

import asyncio
import json
import logging
import sys
from collections.abc import Callable
from functools import partial
from uuid import uuid4

import aio_pika
import asyncpg
import httpx
import minio
import redis

from common.domain.delivery.link import link_path

# The gateway and Grafana both have this port.
LOCAL = "http://127.0.0.1:3000"
TIMEOUT_SECONDS = 30


def postgres_accepts(user: str, password: str) -> bool:
    async def connect() -> None:
        connection = await asyncpg.connect(
            host="postgres", user=user, password=password, database=user.removesuffix("_app")
        )
        await connection.close()

    try:
        asyncio.run(connect())
    except asyncpg.InvalidPasswordError:
        return False
    return True


def redis_accepts(user: str, password: str) -> bool:
    try:
        with redis.Redis.from_url(
            "redis://redis", username=user, password=password, socket_timeout=TIMEOUT_SECONDS
        ) as client:
            client.ping()
    except redis.AuthenticationError:
        return False
    return True


def rabbitmq_accepts(user: str, password: str) -> bool:
    async def connect() -> None:
        connection = await aio_pika.connect(host="rabbitmq", login=user, password=password, timeout=TIMEOUT_SECONDS)
        await connection.close()

    try:
        asyncio.run(connect())
    except (aio_pika.exceptions.AuthenticationError, aio_pika.exceptions.ProbableAuthenticationError):
        return False
    return True


def minio_accepts(user: str, password: str) -> bool:
    try:
        minio.Minio("minio:9000", access_key=user, secret_key=password, secure=False).list_buckets()
    except minio.S3Error as error:
        if error.code == "SignatureDoesNotMatch":
            return False
        # MinIO checks the rights after the password.
        if error.code != "AccessDenied":
            raise
    return True


def grafana_accepts(password: str) -> bool:
    response = httpx.get(f"{LOCAL}/api/user", auth=("admin", password), timeout=TIMEOUT_SECONDS)
    return response.status_code != 401 and response.raise_for_status().is_success


def end_grafana_sessions(password: str) -> None:
    with httpx.Client(base_url=LOCAL, auth=("admin", password), timeout=TIMEOUT_SECONDS) as grafana:
        for session in grafana.get("/api/user/auth-tokens").raise_for_status().json():
            grafana.post("/api/user/revoke-auth-token", json={"authTokenId": session["id"]}).raise_for_status()


def gateway_accepts(key: str) -> bool:
    """Asks for an image that doesn't exist.

    The gateway looks for it only if the signature is right.
    """
    response = httpx.get(LOCAL + link_path(bytes.fromhex(key), uuid4(), "resize:100"), timeout=TIMEOUT_SECONDS)
    if response.status_code not in (403, 404):
        response.raise_for_status()
    return response.status_code == 404


ACCEPTS: dict[str, Callable[[str], bool]] = {
    "postgres_password": partial(postgres_accepts, "postgres"),
    "owner_database_password": partial(postgres_accepts, "image_processor"),
    "app_database_password": partial(postgres_accepts, "image_processor_app"),
    "keycloak_database_password": partial(postgres_accepts, "keycloak"),
    "redis_password": partial(redis_accepts, "default"),
    "app_redis_password": partial(redis_accepts, "image_processor_app"),
    "rabbitmq_password": partial(rabbitmq_accepts, "image_processor"),
    "app_rabbitmq_password": partial(rabbitmq_accepts, "image_processor_app"),
    "minio_password": partial(minio_accepts, "image_processor"),
    "app_minio_password": partial(minio_accepts, "image_processor_app"),
    "grafana_password": grafana_accepts,
    "link_keys": gateway_accepts,
}


def check(name: str, secrets: dict[str, str]) -> tuple[bool, str]:
    """Returns whether the change is finished, and what to tell the operator."""
    if name == "link_keys":
        new = secrets[name].partition(",")[0]
        old = {*secrets.get("dropped_keys.retiring", "").split(",")} - {"", *secrets[name].split(",")}
    else:
        new = secrets[name]
        old = {secrets[f"{name}.retiring"]}
    works = ACCEPTS[name](new)
    if any(map(ACCEPTS[name], old)):
        return False, "the old value still works"
    if name == "grafana_password":
        if not works:
            return (
                True,
                "changed, but not checked, because admin can't log in. If it was renamed, end its sessions in Grafana",
            )
        end_grafana_sessions(new)
    if not works:
        return False, "the new value is refused"
    return True, "the new value works, and the old one is refused" if old else "the new value works"


def main(names: list[str]) -> int:
    secrets = json.load(sys.stdin)
    status = 0
    for name in names:
        try:
            is_finished, result = check(name, secrets)
        except Exception as error:  # noqa: BLE001 - a library's message may have the password
            is_finished, result = False, f"the check failed with {type(error).__name__}"
        sys.stdout.write(f"{name}: {result}.\n")
        if not is_finished:
            status = 1
    return status


if __name__ == "__main__":
    logging.disable()  # The libraries would log each expected refusal.
    sys.exit(main(sys.argv[1:]))

"""Writes, checks and unpacks workers.env.

`scripts/share` and `scripts/join` run this in a worker's container.

Each line is NAME="VALUE". Compose reads a JSON string as it was meant, once each $ is doubled.
"""

import asyncio
import json
import os
import re
import socket
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

from common.config.settings import Settings, load
from common.errors import ImageProcessorError, NotMigrated, Unavailable
from common.observability.log_output import configure_logging
from common.runtime.distribution import installed_version
from common.wiring import open_ports
from gateway.overview.summarize import running_workers

# The last is Tailscale's.
PRIVATE = [IPv4Network(each) for each in ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10")]
SECRETS = ("POSTGRES_URL", "REDIS_URL", "RABBITMQ_URL", "MINIO_ACCESS_KEY", "MINIO_SECRET_KEY", "LINK_KEYS")
# Besides these, only settings are copied, because `.env` may hold an administrator's password.
COPIED = re.compile("PILLOW|EXTRAS|WORKER_(MEMORY|CPUS)|CONFIG_FILE|OTEL_.*|AWS_(DEFAULT_)?REGION")
# A worker checks no tokens, and its `doctor` couldn't reach Keycloak.
OF_LOGINS = re.compile("(KEYCLOAK|OIDC|JWKS)_.*")
WRONG_PASSWORD = re.compile(
    "password|ACCESS_REFUSED|Authentication|SignatureDoesNotMatch|InvalidAccessKeyId|AccessDenied"
)
CONNECT_SECONDS = 5
AGAIN = "Run scripts/share on the first machine, and copy workers.env again."


def refusal_of(address: str) -> str | None:
    with suppress(ValueError):
        if any(IPv4Address(address) in network for network in PRIVATE):
            return None
    return (
        f"{address} is not an IPv4 address of a private network. "
        "The traffic isn't encrypted, and Docker's ports bypass ufw. "
        "Connect the machines with WireGuard or Tailscale, and name this one's address there, "
        "as `tailscale ip -4` prints it."
    )


def write(address: str) -> None:
    """Prints workers.env, with the settings of this container."""
    if refusal := refusal_of(address):
        sys.exit(refusal)
    settings = load()
    if settings.broker == "kafka":
        sys.exit(
            "Kafka asks for no password, so it can't be published. "
            "Use RabbitMQ or Redis: see docs/operations/brokers.md."
        )
    if settings.files_are_on_this_disk:
        sys.exit("Other machines can't read this one's STORAGE_PATH. Use an object store.")
    values = {
        name: value
        for name, value in os.environ.items()
        if name.lower() in Settings.model_fields or COPIED.fullmatch(name)
    }
    for name in map(str.upper, Settings.model_fields):
        if path := os.getenv(f"{name}_FILE"):
            values[name] = Path(path).read_text(encoding="utf-8-sig").rstrip("\r\n")
    for mounted in Path.cwd().glob("config.y*ml"):
        values.setdefault("CONFIG_FILE", str(mounted))  # so that no worker starts without it
    # The version comes last, and shows that a copy is complete.
    own = {"API_KEYS_ONLY": "true", "SHARED_ADDRESS": address, "SHARED_VERSION": installed_version()}
    sys.stdout.write("# Written by scripts/share, for scripts/join. It gives access to all images.\n")
    for name, value in (dict(sorted(values.items())) | own).items():
        if value and not OF_LOGINS.fullmatch(name):
            sys.stdout.write(f"{name}={json.dumps(value, ensure_ascii=False).replace('$', '$$')}\n")


def read_secrets() -> dict[str, str]:
    lines = (line.strip().partition("=") for line in sys.stdin)
    return {name: secret_in(text.lstrip(), name) for name, _, text in lines if name in SECRETS}


def secret_in(text: str, name: str) -> str:
    """Returns a value without its quotes and its comment."""
    try:
        if text.startswith('"'):
            return str(json.JSONDecoder().raw_decode(text.replace("$$", "$"))[0])
        return text[1 : text.index("'", 1)] if text.startswith("'") else text.partition(" #")[0].rstrip()
    except ValueError:
        sys.exit(f"{name} in workers.env can't be read. {AGAIN}")


def store() -> None:
    for name, value in read_secrets().items():
        Path("/run/secrets", name.lower()).write_text(value, encoding="utf-8")


def check() -> None:
    """Tries the file's secrets on the services, before they replace those of running workers."""
    os.environ.update({f"{name}_FILE": "" for name in SECRETS} | read_secrets())
    address = os.environ["SHARED_ADDRESS"]
    if fault := refusal_of(address) or network_fault(address) or asyncio.run(service_faults(load())):
        sys.exit(fault)


def network_fault(address: str) -> str | None:
    for port in (5432, 6379, 9000, *([5672] if os.getenv("RABBITMQ_URL") else [])):
        try:
            socket.create_connection((address, port), CONNECT_SECONDS).close()
        except ConnectionRefusedError:
            return f"Port {port} of {address} is closed. {AGAIN}"
        except OSError as error:
            return (
                f"Port {port} of {address} doesn't respond ({error}). "
                "Check that the private network is up, and that no firewall "
                "blocks the port. If the first machine has another address, run scripts/share with it, "
                "and copy workers.env again."
            )
    return None


async def service_faults(settings: Settings) -> str:
    """Returns a line for each service that can't be used, and warns of other versions."""
    async with open_ports(settings) as ports:
        checks = (ports.images.check, ports.cache.check, ports.queue.check, ports.blobs.check)
        faults = [fault for each in checks if (fault := await fault_of(each))]
        workers = [] if faults else running_workers(await ports.reports.figures())
    versions = {os.environ["SHARED_VERSION"], *(each.version for each in workers if each.host != socket.gethostname())}
    if others := ", ".join(sorted(versions - {installed_version()})):
        sys.stderr.write(
            f"Warning: this checkout has version {installed_version()}, "
            f"but workers.env or other workers have {others}. "
            "Check out the same version on all machines.\n"
        )
    return "\n".join(faults)


async def fault_of(check_service: Callable[[], Awaitable[None]]) -> str | None:
    try:
        await check_service()
    except NotMigrated:
        return (
            "The database is older than this checkout. "
            "Run scripts/upgrade on the first machine, or check out its version here."
        )
    except ImageProcessorError as error:
        what = (
            f"The {error.service} can't be used ({error.reason:.200})"
            if isinstance(error, Unavailable)
            else error.detail
        )
        if WRONG_PASSWORD.search(what):
            return f"{what}. The secrets in workers.env may be old. {AGAIN}"
        return f"{what}. On the first machine, run: docker compose exec gateway image-processor doctor"
    return None


if __name__ == "__main__":
    configure_logging("error", "text")
    commands: dict[str, Callable[..., None]] = {"write": write, "check": check, "store": store}
    try:
        commands[sys.argv[1]](*sys.argv[2:])
    except ImageProcessorError as wrong:
        sys.exit(f"{wrong.detail}. For plugins and mounted files, see docs/operations/more-workers.md.")

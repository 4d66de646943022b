"""A MinIO of a test's own, on loopback, whose disk the test may damage."""

from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import httpx

from common.adapters.minio import MinioBlobStore
from tests.support.polling import wait_until
from tests.support.running.stack import Process
from tests.support.servers.programs import service_program
from tests.support.servers.sockets import free_port

ACCOUNT = "minioadmin"


class RottingMinio(NamedTuple):
    endpoint: str
    data: Path

    def store(self):
        """The caller closes it."""
        return MinioBlobStore(self.endpoint, ACCOUNT, ACCOUNT, "us-east-1", 60)

    def rot(self, bucket, key):
        """Flips a bit in the object's last byte.

        MinIO checks each MiB by itself, and keeps a small object in its metadata.
        """
        folder = self.data / bucket / key
        file = next(folder.glob("*/part.1"), folder / "xl.meta")
        content = bytearray(file.read_bytes())
        content[-1] ^= 1
        file.write_bytes(content)


@contextmanager
def rotting_minio(folder):
    minio = RottingMinio(f"127.0.0.1:{free_port()}", folder / "data")
    environment = {
        "MINIO_ROOT_USER": ACCOUNT,
        "MINIO_ROOT_PASSWORD": ACCOUNT,
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
    }
    arguments = ["server", "--address", minio.endpoint, "--certs-dir", str(folder / "certs"), str(minio.data)]
    server = Process(arguments, environment, folder / "minio.log", [service_program("minio")])

    def is_ready():
        assert server.is_running(), server.log.read_text()
        with suppress(httpx.TransportError):
            return httpx.get(f"http://{minio.endpoint}/minio/health/cluster", trust_env=False).is_success

    try:
        wait_until(is_ready, f"MinIO; its log: {server.log}", 60)
        yield minio
    finally:
        server.kill()

"""A SeaweedFS of a test's own: a second real server that speaks S3.

It listens on loopback, and sends no telemetry.
"""

import io
import json
from contextlib import contextmanager

import httpx
from minio import Minio

from tests.support.polling import wait_until
from tests.support.running.stack import Process
from tests.support.servers.programs import from_conda_forge
from tests.support.servers.sockets import free_port


@contextmanager
def running_seaweedfs(folder, access_key, secret_key):
    """Yields its S3 endpoint.

    It has the bucket `shared`.
    """
    account = {
        "name": "test",
        "credentials": [{"accessKey": access_key, "secretKey": secret_key}],
        "actions": ["Admin"],
    }
    (folder / "s3.json").write_text(json.dumps({"identities": [account]}))
    ports = {
        f"{part}.port{kind}": free_port() for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")
    }
    arguments = [
        *("server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none"),
        *("-master.volumeSizeLimitMB=256", "-volume.max=32", "-filer.localSocket=filer.sock"),
        *("-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"),
        *(f"-{name}={port}" for name, port in ports.items()),
    ]
    endpoint = f"127.0.0.1:{ports['s3.port']}"
    server = Process(arguments, {}, folder / "seaweedfs.log", [from_conda_forge("seaweedfs", "4.18") / "weed"])

    def responses():
        assert server.is_running(), server.log.read_text()
        try:
            return http.get(f"http://{endpoint}/status").is_success
        except httpx.TransportError:
            return False

    try:
        with httpx.Client(trust_env=False) as http:
            wait_until(responses, f"SeaweedFS; its log: {server.log}", 90)
        # A new server waits 15 seconds for other servers before it adds volumes, and holds up one of the first writes
        # for that.
        client = Minio(endpoint, access_key, secret_key, secure=False, region="us-east-1")
        client.make_bucket("shared")
        for number in range(3):
            client.put_object("shared", f"other-data/{number}", io.BytesIO(bytes(100_000)), 100_000)
        yield endpoint
    finally:
        server.kill()

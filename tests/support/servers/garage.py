"""A Garage of a test's own: a real server that speaks S3, and also takes the bucket in the host name.

It listens on loopback.
"""

import secrets
import subprocess
from contextlib import contextmanager

from tests.support.polling import wait_until
from tests.support.running.stack import Process
from tests.support.servers.programs import from_conda_forge
from tests.support.servers.sockets import free_port

ACCESS_KEY = "GK" + "0" * 24
SECRET_KEY = "0" * 64
DOMAIN = "garage.localhost"
CONFIGURATION = """
metadata_dir = "{folder}/meta"
data_dir = "{folder}/data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:{rpc_port}"
rpc_public_addr = "127.0.0.1:{rpc_port}"
rpc_secret = "{secret}"

[s3_api]
s3_region = "garage"
api_bind_addr = "127.0.0.1:{port}"
root_domain = ".{domain}"
"""


@contextmanager
def running_garage(folder):
    """Yields its S3 port, and a function that creates a bucket.

    Its region is `garage`.
    """
    port = free_port()
    file = folder / "garage.toml"
    file.write_text(
        CONFIGURATION.format(folder=folder, port=port, rpc_port=free_port(), secret=secrets.token_hex(), domain=DOMAIN)
    )
    program = [from_conda_forge("garage", "2.2") / "garage", "--config", file]
    server = Process(["server"], {}, folder / "garage.log", program)

    def run(*arguments, check=True):
        assert server.is_running(), server.log.read_text()
        return subprocess.run([*program, *arguments], stdout=subprocess.PIPE, text=True, timeout=60, check=check)

    def create_bucket(name):
        run("bucket", "create", name)
        run("bucket", "allow", "--read", "--write", "--owner", name, "--key", ACCESS_KEY)

    try:
        wait_until(lambda: run("status", check=False).returncode == 0, f"Garage; its log: {server.log}", 60)
        run("layout", "assign", "--zone=test", "--capacity=1G", run("node", "id", "--quiet").stdout.partition("@")[0])
        run("layout", "apply", "--version=1")
        run("key", "import", "--yes", ACCESS_KEY, SECRET_KEY)
        yield port, create_bucket
    finally:
        server.kill()

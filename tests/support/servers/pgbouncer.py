"""A PgBouncer in transaction mode, of a test's own."""

import os
import socket
import subprocess
from contextlib import contextmanager
from urllib.parse import unquote, urlsplit

from tests.support.polling import wait_until
from tests.support.running.stack import Process
from tests.support.servers.programs import SCRIPTS, missing
from tests.support.servers.sockets import free_port

# Round robin gives each transaction another session than the one before, as a busy pooler does.
CONFIGURATION = """
[databases]
* = host={server.hostname} port={server_port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = users.txt
pool_mode = transaction
default_pool_size = 5
server_round_robin = 1
"""


@contextmanager
def through_pgbouncer(url, folder):
    """Yields the URL of the same database behind it."""
    found = subprocess.run([SCRIPTS / "pgbouncer", "--version"], capture_output=True, text=True)
    if found.returncode:
        missing(found.stderr)
    server = urlsplit(url)
    port = free_port()
    folder.chmod(0o755)
    (folder / "users.txt").write_text(f'"{unquote(server.username)}" "{unquote(server.password)}"\n')
    (folder / "pgbouncer.ini").write_text(
        CONFIGURATION.format(server=server, server_port=server.port or 5432, port=port)
    )
    not_as_root = ["-u", "nobody"] if os.geteuid() == 0 else []
    pooler = Process([*not_as_root, "pgbouncer.ini"], {}, folder / "pgbouncer.log", [SCRIPTS / "pgbouncer"])

    def listens():
        assert pooler.is_running(), pooler.log.read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    try:
        wait_until(listens, "PgBouncer", 30)
        yield server._replace(netloc=f"{server.username}:{server.password}@127.0.0.1:{port}").geturl()
    finally:
        pooler.kill()

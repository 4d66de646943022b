"""A PostgreSQL server of a test's own, alone or with a streaming replica."""

import os
import shutil
import subprocess
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from common.adapters.sql.schema.migrate import upgrade
from tests.support.polling import wait_until
from tests.support.servers.databases import TEMPLATES
from tests.support.servers.programs import service_program
from tests.support.servers.sockets import free_port

USER = "nobody" if os.geteuid() == 0 else None  # PostgreSQL doesn't run as root


class Server:
    def __init__(self, folder):
        self.folder = folder
        self.port = free_port()
        self.url = f"postgresql://test@127.0.0.1:{self.port}/postgres"

    def run(self, program, *arguments):
        done = subprocess.run(
            [service_program(program), *arguments], user=USER, cwd="/", capture_output=True, text=True
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def ask(self, query):
        return self.run("psql", "-XAtc", query, self.url)

    @contextmanager
    def running(self, *settings, shutdown="immediate"):
        options = f"-h 127.0.0.1 -p {self.port} -k '' -F" + "".join(f" -c {each}" for each in settings)
        self.run("pg_ctl", "start", "-D", self.folder, "-l", self.folder / "log", "-o", options)
        try:
            yield
        finally:
            self.run("pg_ctl", "stop", "-D", self.folder, "-m", shutdown)

    def part_from(self, primary):
        """Promotes this replica once it has caught up.

        It lacks whatever the old primary commits afterwards.
        """
        position = primary.ask("SELECT pg_current_wal_lsn()")
        wait_until(lambda: self.ask(f"SELECT pg_last_wal_replay_lsn() >= '{position}'") == "t", "the replica", 60)
        assert self.ask("SELECT pg_promote()") == "t"


@contextmanager
def _data_folder():
    """Yields a path at which the server's user can make its folder."""
    with TemporaryDirectory() as folder:
        if USER:
            shutil.chown(folder, USER)
        yield Path(folder, "primary")


def _initialize(server):
    server.run(
        "initdb", "-D", server.folder, "-U", "test", "--auth=trust", "--no-sync", "--encoding=UTF8", "--locale=C"
    )
    with server.running(shutdown="fast"):
        upgrade(server.url)


@cache
def _template_folder():
    """Returns the folder of a migrated server that has stopped."""
    server = Server(TEMPLATES.enter_context(_data_folder()))
    _initialize(server)
    return server.folder


@contextmanager
def own_server(*settings):
    """Yields a server whose database is migrated.

    Each setting is `name=value`.

    Its folder is a copy, which is quicker than the migrations. So all these servers have the same system identifier.
    """
    with _data_folder() as folder:
        subprocess.run(["cp", "-pR", _template_folder(), folder], check=True)
        server = Server(folder)
        with server.running(*settings):
            yield server


@contextmanager
def unrelated_server():
    """Yields a migrated server that has a system identifier of its own."""
    with _data_folder() as folder:
        server = Server(folder)
        _initialize(server)
        with server.running():
            yield server


@contextmanager
def replicated_database():
    """Yields a migrated primary, and its asynchronous replica."""
    with own_server() as primary:
        replica = Server(primary.folder.with_name("replica"))
        replica.run("pg_basebackup", "-d", primary.url, "-D", replica.folder, "-R", "--checkpoint=fast", "--no-sync")
        with replica.running():
            yield primary, replica

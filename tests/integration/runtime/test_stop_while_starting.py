"""A signal ends a program whose start would otherwise never finish, so no test here measures time."""

import os
import socket
from pathlib import Path
from signal import SIGINT, SIGTERM

import pytest

from tests.support.polling import wait_until
from tests.support.running.stack import PROGRAM, Process
from tests.support.servers.programs import run_privileged
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow

AS_PID_1 = ("unshare", "--pid", "--fork", "--kill-child")
SERVE = "serve --url http://localhost"
SLEEP = "time.sleep(600)"
# Python runs no signal handler during a call into SQLite, such as the check of a large database.
QUERY = "sqlite3.connect('').execute('WITH RECURSIVE n AS (SELECT 1 UNION ALL SELECT 1 FROM n) SELECT count(*) FROM n')"
HOLD = """
import sqlite3, sys, time

class Hold:
    def find_spec(self, name, *_):
        if name == {module!r} and any({process!r} in each for each in sys.orig_argv):
            time.sleep(name == "uvicorn")  # until the supervisor waits for a health check
            open("held", "w").close()
            {wait}

sys.meta_path.insert(0, Hold())
"""


@pytest.fixture
def start(tmp_path):
    """Starts a command as PID 1.

    Returns a function that signals it, and returns its exit code.
    """
    run_privileged(*AS_PID_1, "true")
    started = []

    def start(command, **variables):
        variables |= {
            "GATEWAY_PORT": str(free_port()),
            "WORKER_PORT": "0",
            "WORKER_PROCESSES": "1",
            "TMPDIR": str(tmp_path),
        }
        started.append(process := Process(command.split(), variables, tmp_path / "log", (*AS_PID_1, PROGRAM)))

        def stop(number):
            os.kill(int(Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text()), number)
            code = process.wait(15)
            assert "Traceback" not in process.log.read_text()
            return code

        return stop

    yield start
    for process in started:
        process.kill()


@pytest.mark.parametrize(
    ("command", "module", "process", "wait", "number", "code"),
    [
        ("worker", "typer", "", SLEEP, SIGTERM, 0),
        ("migrate", "typer", "", SLEEP, SIGINT, 130),
        ("standalone --once", "typer", "", SLEEP, SIGTERM, 143),
        (SERVE, "cli.server.serve", "", QUERY, SIGTERM, 0),
        (SERVE, "worker.pool.fork_server", "serve_forks", SLEEP, SIGINT, 0),
        ("gateway", "gateway.app", "", SLEEP, SIGTERM, 0),
        ("gateway", "uvicorn", "spawn_main", SLEEP, SIGTERM, 0),
        ("gateway", "gateway.server", "spawn_main", SLEEP, SIGTERM, 0),
        ("gateway", "gateway.app", "spawn_main", SLEEP, SIGINT, 0),
    ],
    ids=["worker", "migrate", "once", "sqlite", "self-test", "gateway", "new-child", "child-protocol", "child-app"],
)
def test_a_signal_ends_a_slow_start(start, tmp_path, command, module, process, wait, number, code):
    (tmp_path / "sitecustomize.py").write_text(HOLD.format(module=module, process=process, wait=wait))
    variables = {"POSTGRES_URL": f"postgresql://a:b@127.0.0.1:{free_port()}/c"} if command == "gateway" else {}
    stop = start(
        command, PYTHONPATH=str(tmp_path), GATEWAY_PROCESSES="2" if process == "spawn_main" else "1", **variables
    )
    wait_until((tmp_path / "held").exists, f"the import of {module}", 60)

    assert stop(number) == code


@pytest.mark.parametrize(("command", "code"), [("migrate", 143), ("worker", 0), ("accounts list --url {}", 143)])
def test_a_signal_ends_the_wait_for_a_silent_service(start, command, code):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(60)
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        url = f"postgresql://a:b@{address}/c?connect_timeout=60"
        stop = start(command.format(address), POSTGRES_URL=url, SERVICE_TIMEOUT_SECONDS="60")

        with silent.accept()[0]:
            assert stop(SIGTERM) == code


def test_a_worker_without_work_does_not_wait_for_other_services(start, tmp_path, database):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        services = {
            "REDIS_URL": f"redis://{address}",
            "RABBITMQ_URL": f"amqp://a:b@{address}",
            "MINIO_ENDPOINT": address,
        }
        stop = start("worker", POSTGRES_URL=database, SERVICE_TIMEOUT_SECONDS="60", LOG_LEVEL="info", **services)
        wait_until(lambda: "worker started" in (tmp_path / "log").read_text(), "the worker", 60)

        assert stop(SIGTERM) == 0

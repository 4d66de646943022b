"""Stacks that start sooner.

Their programs are forked from a process that has done the imports, and SQLite is migrated already.

Use stack.py to test a first start, imports, Python's own variables, another installation, or GATEWAY_PROCESSES.
"""

import multiprocessing
import os
import signal
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from cli import start
from tests.support.polling import wait_until
from tests.support.running.stack import PROGRAM, OneServer, Process, Stack
from tests.support.servers.databases import sqlite_database

_FORKS = multiprocessing.get_context("forkserver")
_FORKS.set_forkserver_preload(["tests.support.running.preloaded", __name__])


def run_program(arguments: list[str], environment: dict[str, str], log: Path) -> None:
    os.setsid()
    os.chdir(log.parent)
    os.environ.clear()
    os.environ.update(environment)
    tempfile.tempdir = None  # an import may have looked it up, before TMPDIR was this program's
    if "serve" in arguments:
        os.environ.pop("POSTGRES_URL", None)  # it names the tests' own server, and `serve` refuses it
    with log.open("ab") as output:
        for stream in (sys.stdout, sys.stderr):
            os.dup2(output.fileno(), stream.fileno())
    sys.argv = [PROGRAM, *arguments]
    start()


class ForkedProcess(Process):
    run = staticmethod(run_program)

    def __init__(self, arguments: list[str], environment: dict[str, str], log: Path) -> None:
        self.log = log
        log.touch()
        self._fork = _FORKS.Process(target=self.run, args=(arguments, os.environ | environment, log), daemon=True)
        self._fork.start()

    @property
    def pid(self) -> int:
        assert self._fork.pid is not None
        return self._fork.pid

    def send(self, number: signal.Signals) -> None:
        if self.is_running():
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def wait(self, seconds: float = 60) -> int:
        self._fork.join(seconds)
        assert self._fork.exitcode is not None, f"waited {seconds} s for a program to end; its log: {self.log}"
        return self._fork.exitcode

    def is_running(self) -> bool:
        return self._fork.is_alive()


class ForkedStack(Stack):
    process = ForkedProcess
    worker_port = 0

    def start_gateway(self) -> None:
        if self.is_one_process:
            if not (data := self.folder / "data").exists():
                data.mkdir()
                sqlite_database(data)
            arguments = [*self.command(), "--port", str(self.port), "--data", str(data)]
            environment = self.environment
        else:
            arguments = ["gateway"]
            environment = self.environment | {"GATEWAY_PORT": str(self.port)}
        self.gateway = self.process(arguments, environment, self.folder / f"{arguments[0]}.log")
        wait_until(self._responds, f"the gateway; its log: {self.gateway.log}", 60)

    def start_worker(self) -> Process:
        environment = self.environment | {"WORKER_PORT": str(self.worker_port)}
        worker = self.process(["worker"], environment, self.folder / f"worker-{len(self.workers)}.log")
        self.workers.append(worker)
        return worker


class ForkedServer(ForkedStack, OneServer):
    """`image-processor serve`."""

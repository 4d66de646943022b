"""Prepares a running system for the next test, which costs far less than starting its programs again."""

import asyncio
import signal
import time
from functools import partial

from common.usecases.check_dependencies import FRESH_SECONDS
from tests.support.chaos.ledger import Ledger
from tests.support.chaos.system import Program, System
from tests.support.polling import wait_until
from tests.support.rows.stored_rows import DELETE_ALL_IMAGES
from tests.support.running.stack import PROGRAM
from tests.support.servers.databases import execute


def renew(system: System, *, with_worker: bool) -> None:
    """Leaves one gateway, and one usual worker or none.

    All are ready, nothing is stored, and counters count from now.
    """
    for proxy in system.proxies.values():
        proxy.heal()
    for server in system.servers.all:
        if not server.is_up:
            server.start()
    _keep_usual(system.gateways, 1)
    _keep_usual(system.workers, int(with_worker))
    system.start(
        gateways=[(PROGRAM,)] * (1 - len(system.gateways)), workers=[(PROGRAM,)] * (with_worker - len(system.workers))
    )

    programs = (*system.gateways, *system.workers)
    for program in programs:
        wait_until(partial(_is_ready, system, program), f"the {program.kind} to be ready; its log: {program.log}", 60)
    probed_at = time.monotonic()
    _empty(system)
    system.earlier_metrics = {program.pid: system.http.get(f"{program.url}/metrics").text for program in programs}
    # Until then, a test's probe would get the result from before its fault.
    time.sleep(max(0, probed_at + FRESH_SECONDS - time.monotonic()))


def _keep_usual(programs: list[Program], count: int) -> None:
    kept = [program for program in programs if program.is_usual and program.is_running()][:count]
    for program in programs:
        if program in kept:
            program.send(signal.SIGCONT)
        else:
            program.kill()
    programs[:] = kept


def _is_ready(system: System, program: Program) -> bool:
    return system.http.get(f"{program.url}/health/ready").json()["status"] == "ok"


def _empty(system: System) -> None:
    """Cached states and job messages may stay, because no later image has their ids."""
    for statement in ("DELETE FROM idempotency_keys", "DELETE FROM deletions", DELETE_ALL_IMAGES):
        asyncio.run(execute(system.settings.postgres_url.get_secret_value(), statement))
    system.inventory.empty()
    system.ledger.close()
    system.ledger = Ledger(system.folder / "accepted.jsonl")

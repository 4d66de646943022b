"""A clock step or an unavailable Keycloak harms neither an image nor a caller whose token is known."""

import json
import signal
from datetime import datetime, timedelta

import httpx

from tests.support.chaos.moody import SLOW, with_mood
from tests.support.chaos.samples import GOOD, make_samples, rendered
from tests.support.chaos.stepping import stepping
from tests.support.chaos.system import Program, System
from tests.support.polling import wait_until

SAMPLES = make_samples(4)[GOOD]
# More than any lease here. (Of more than a quarter of an hour an object store that speaks S3 refuses the signatures.)
STEP_SECONDS = 240


def test_a_clock_step_ends_no_lease_and_resends_nothing(idle_system: System) -> None:
    # given leases that are shorter than a slow render, and long enough for a busy machine to extend them
    system = idle_system
    system.start(workers=[stepping(STEP_SECONDS), stepping(-STEP_SECONDS)], LEASE_SECONDS="6")
    ahead, behind = system.workers
    slow = rendered("slow", GOOD, with_mood(SLOW), "")
    for worker in (ahead, behind):
        worker.send(signal.SIGUSR2)

    # when each has one that takes longer than a lease, and the others wait behind them
    def are_both_at_work() -> bool:
        if all(in_progress(system, worker) for worker in (ahead, behind)):
            return True
        # A worker may claim two, and leave the other without any.
        if all(row.status in ("processing", "completed") for row in system.inventory.rows().values()):
            system.accept(slow)
        return False

    wait_until(are_both_at_work, "both to be at work", 30)
    for sample in SAMPLES[:4]:
        system.accept(sample)
    for worker in (ahead, behind):
        worker.send(signal.SIGUSR2)

    # then
    system.audit(within_seconds=40)
    assert {row.attempts for row in system.inventory.rows().values()} == {1}
    assert clock_of(ahead) - clock_of(behind) > timedelta(seconds=3 * STEP_SECONDS)


def clock_of(worker: Program) -> datetime:
    """Stops it, so that its log has a line from now."""
    worker.stop()
    last = [line for line in worker.log.read_text().splitlines() if line.startswith("{")][-1]
    return datetime.fromisoformat(json.loads(last)["timestamp"])


def in_progress(system: System, worker: Program) -> float:
    return system.metric(worker, "image_processor_in_progress")


def test_keycloak_silent_for_longer_than_its_keys_are_fresh(system: System) -> None:
    gateway = system.gateways[0]
    # A request that waited for this one's fetch would never get its response.
    system.start_gateway(SERVICE_TIMEOUT_SECONDS="300")
    for number in (0, 1):
        system.accept(SAMPLES[0], gateway=number)
    system.proxies["keycloak"].freeze()
    wait_until(lambda: _fetches_after_a_request(system, "failed") >= 2, "the keys to be asked for in vain", 30)

    # whoever has a token notices nothing
    for number, sample in enumerate(SAMPLES[:4]):
        system.accept(sample, gateway=number % 2)
    ready = httpx.get(f"{gateway.url}/health/ready", trust_env=False, timeout=20)
    assert ready.status_code == 200

    fetched = _fetches_after_a_request(system, "ok")
    system.proxies["keycloak"].heal()
    wait_until(lambda: _fetches_after_a_request(system, "ok") > fetched, "the keys to be fetched again", 30)
    system.audit(within_seconds=30)


def _fetches_after_a_request(system: System, result: str) -> float:
    """Keys are asked for when a token is to be judged with them."""
    assert system.read("/api/v1/images").status_code == 200
    return system.metric(system.gateways[0], "image_processor_jwks_fetches_total", result=result)

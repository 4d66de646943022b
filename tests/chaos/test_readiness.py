"""Probes report a silent service correctly, however many clients ask."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import httpx

from tests.support.chaos.samples import GOOD, make_samples
from tests.support.chaos.system import Program, System
from tests.support.polling import wait_until

PROBERS = 10
# Otherwise httpx loads the CAs for each request.
TRUST = httpx.create_ssl_context()
# What readiness calls them, and what it comes to without them.
SERVICES = {
    "postgres": ("database", "unavailable"),
    "minio": ("object_store", "unavailable"),
    "rabbitmq": ("queue", "degraded"),
    "redis": ("cache", "degraded"),
}


def ready(program: Program) -> dict[str, Any]:
    """Returns what is said, with the HTTP status as `http`."""
    response = httpx.get(f"{program.url}/health/ready", timeout=30, trust_env=False, verify=TRUST)
    said: dict[str, Any] = response.json()
    return said | {"http": response.status_code}


def wait_for(program: Program, status: str, what: str) -> None:
    wait_until(lambda: ready(program)["status"] == status, what, 40)


def probe(program: Program) -> list[dict[str, Any]]:
    """Many at once.

    `tests/unit/upkeep/test_check_dependencies.py` shows that they don't wait for each other.
    """
    with ThreadPoolExecutor(PROBERS) as pool:
        return list(pool.map(ready, [program] * PROBERS))


def test_services_that_have_gone_silent(system: System) -> None:
    programs = (system.gateways[0], system.workers[0])
    for program in programs:
        wait_for(program, "ok", "all to be well")
    for service, (name, status) in SERVICES.items():
        # given
        system.proxies[service].freeze()
        for program in programs:
            wait_for(program, status, f"{name} to be missed")
            # when
            crowd = probe(program)
            said = ready(program)
            # then all have their response while the service is still silent
            assert {each["checks"][name] for each in crowd} == {"unavailable"}
            assert said["http"] == (503 if status == "unavailable" else 200)
            assert said["checks"][name] == "unavailable"
            if name == "object_store":  # a worker's own check may have noticed it too
                assert said["checks"].pop("fitness", None) in (
                    None,
                    "can't reach the object store",
                    "can't write to the object store",
                )
            assert {other for other, word in said["checks"].items() if word != "ok"} <= {name, "consumer"}
            assert system.http.get(f"{program.url}/health").status_code == 200
        # and when it speaks again
        system.proxies[service].heal()
        for program in programs:
            wait_for(program, "ok", "all to be well again")
    system.accept(make_samples(4)[GOOD][0])
    system.audit(within_seconds=40)

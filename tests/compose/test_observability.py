"""The profile `observability` of docker-compose.prod.yml.

Prometheus finds all there is, and Grafana has what it needs.
"""

import json
from collections.abc import Iterator
from typing import Any

import httpx
import pytest

from tests.support.deployment.docker_engine import ProductionStack, docker, engine_is_running
from tests.support.deployment.observability import alerts, dashboards, expressions, filled_in, rules
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until

pytestmark = pytest.mark.timeout(900)

PROFILE = ("--profile", "observability")
TARGETS = {"gateway": 1, "worker": 2, "rabbitmq": 1, "rabbitmq-queues": 1, "minio": 1, "prometheus": 1}


class Observed(ProductionStack):
    def __init__(self) -> None:
        super().__init__()
        # Keycloak takes most of a start, and Prometheus doesn't ask it.
        self.files.append("compose/api-keys.yml")
        self.prometheus = httpx.Client(base_url=f"http://localhost:{self.ports['PROMETHEUS_PORT']}/api/v1", timeout=30)

    def close(self) -> None:
        self.prometheus.close()
        super().close()

    def ask(self, path: str, **parameters: str) -> Any:
        response = self.prometheus.get(path, params=parameters)
        assert response.status_code == 200, response.text
        return response.json()["data"]

    def targets_up(self) -> dict[str, int]:
        """How many targets of each job do."""
        found: dict[str, int] = {}
        for target in self.ask("targets", state="active")["activeTargets"]:
            job = target["labels"]["job"]
            found[job] = found.get(job, 0) + (target["health"] == "up")
        return found


def image_is_there(name: str) -> bool:
    try:
        docker("image", "inspect", name)
    except AssertionError:
        return False
    return True


@pytest.fixture(scope="module")
def stack() -> Iterator[Observed]:
    if not engine_is_running():
        pytest.skip("no Docker engine with docker compose answers")
    stack = Observed()
    try:
        stack.compose(*PROFILE, "up", "-d", "--wait", "--build", "--scale", "worker=2", "nginx", "worker")
        # Prometheus comes last. If the gateway takes a minute to start, it would rightly report that there is none.
        stack.compose(*PROFILE, "up", "-d", "--wait", "prometheus")
        yield stack
    finally:
        stack.close()


def test_every_target_responds_including_an_added_worker(stack: Observed) -> None:
    wait_until(lambda: stack.targets_up() == TARGETS, "every target to answer", 90)

    # when
    stack.compose(*PROFILE, "up", "-d", "--no-recreate", "--scale", "worker=3", "worker")
    wait_until(lambda: stack.targets_up() == TARGETS | {"worker": 3}, "the third worker to be found", 90)

    # then a removed worker is not reported as failed
    stack.compose(*PROFILE, "up", "-d", "--no-recreate", "--scale", "worker=2", "worker")
    wait_until(lambda: stack.targets_up() == TARGETS, "the third worker to be forgotten", 90)


def test_all_rules_are_loaded_and_nothing_is_wrong_in_a_stack_that_works(stack: Observed) -> None:
    # given
    key = stack.compose("exec", "-T", "gateway", "image-processor", "keys", "add", "shop").strip()
    user = {"Authorization": f"Bearer {key}"}
    stack.wait_for(user, stack.upload(user, [photo_jpeg(640, 480) for _ in range(5)]))

    def evaluated() -> list[Any]:
        groups = stack.ask("rules")["groups"]
        health = {rule["health"] for group in groups if group["interval"] <= 60 for rule in group["rules"]}
        return [rule for group in groups for rule in group["rules"]] if health == {"ok"} else []

    # when
    loaded = wait_until(evaluated, "the frequent rules to be evaluated", 150)
    # The others may be minutes from their first evaluation.
    for rule in loaded:
        assert rule["health"] != "err", rule
        stack.ask("query", query=rule["query"])

    # then
    assert sorted(rule["name"] for rule in loaded) == sorted(rule.name for rule in rules())
    assert {rule["name"] for rule in loaded if rule["type"] == "alerting"} == set(alerts())
    assert [rule["name"] for rule in loaded if rule.get("state") == "firing"] == []


@pytest.mark.parametrize("name", dashboards())
def test_prometheus_evaluates_every_query_of_a_dashboard(stack: Observed, name: str) -> None:
    for place, text in expressions(dashboards()[name]).items():
        response = stack.prometheus.get("/query", params={"query": filled_in(text)})
        assert response.status_code == 200, f"{place}: {response.text}"


@pytest.mark.parametrize("service", ["prometheus", "grafana"])
def test_it_has_no_rights_and_nothing_to_write_to_but_its_volume(stack: Observed, service: str) -> None:
    configured = stack.compose(*PROFILE, "config", "--format", "json")
    container = json.loads(configured)["services"][service]

    assert container["read_only"] is True
    assert container["cap_drop"] == ["ALL"]
    assert container["security_opt"] == ["no-new-privileges:true"]
    assert {port["host_ip"] for port in container["ports"]} == {"127.0.0.1"}
    assert all(volume.get("read_only") for volume in container["volumes"] if volume["target"] != writable(service))


def writable(service: str) -> str:
    return {"prometheus": "/prometheus", "grafana": "/var/lib/grafana"}[service]


def test_grafana_has_its_dashboards_and_lets_nobody_in_without_the_password(stack: Observed) -> None:
    # given
    image = json.loads(stack.compose(*PROFILE, "config", "--format", "json"))["services"]["grafana"]["image"]
    if not image_is_there(image):
        pytest.skip(f"the engine has no {image}")
    stack.compose(*PROFILE, "up", "-d", "--wait", "grafana")
    address = f"http://localhost:{stack.ports['GRAFANA_PORT']}/api"
    admin = ("admin", stack.secret("grafana_password"))

    # when
    found = httpx.get(f"{address}/search", params={"tag": "image-processor"}, auth=admin, timeout=30).json()
    source = httpx.get(f"{address}/datasources/uid/prometheus/health", auth=admin, timeout=30)

    # then
    assert {each["uid"] for each in found} == {each["uid"] for each in dashboards().values()}
    assert source.json()["status"] == "OK"
    assert httpx.get(f"{address}/search", timeout=30).status_code == 401
    assert httpx.get(f"{address}/search", auth=("admin", "admin"), timeout=30).status_code == 401

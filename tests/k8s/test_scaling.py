"""One autoscaler a Deployment, that knows what it counts, and to which nobody else objects."""

import re
import runpy
from pathlib import Path

import pytest
import yaml

from common.adapters.rabbitmq.topology import DEAD_QUEUE, queue_name
from common.adapters.redis_streams.streams import key_of
from common.config.settings import Settings
from common.domain.images.image import Priority
from common.observability.telemetry import BACKLOG, WORKERS_WANTED
from tests.support.deployment.manifests import (
    ALL,
    CHOICES,
    K8S,
    Document,
    chosen,
    config_maps_of,
    name_of,
    named,
    of_kind,
    rendered,
    shown,
    variables_of,
)
from tests.support.deployment.observability import run_promtool

PROMETHEUS_ADAPTER = K8S / "components" / "backlog-hpa" / "prometheus-adapter-values.yaml"


def autoscalers(name: str) -> dict[str, list[Document]]:
    """By the Deployment that they scale."""
    found: dict[str, list[Document]] = {}
    for document in of_kind(rendered(name), "HorizontalPodAutoscaler", "ScaledObject"):
        found.setdefault(document["spec"]["scaleTargetRef"]["name"], []).append(document)
    return found


@pytest.mark.parametrize("name", ALL)
def test_the_number_of_pods_is_left_to_whoever_scales(name: str) -> None:
    deployments = of_kind(rendered(name), "Deployment")

    assert not [name_of(deployment) for deployment in deployments if "replicas" in deployment["spec"]]
    assert set(autoscalers(name)) <= {name_of(deployment) for deployment in deployments}


@pytest.mark.parametrize("name", [name for name in ALL if name.startswith("prod")])
def test_in_production_gateway_and_worker_have_one_autoscaler_each(name: str) -> None:
    found = autoscalers(name)

    assert {target: len(each) for target, each in found.items()} == {"gateway": 1, "worker": 1}
    gateway = found["gateway"][0]["spec"]
    worker = found["worker"][0]["spec"]
    assert 2 <= gateway["minReplicas"] < gateway["maxReplicas"]
    least, most = ("minReplicas", "maxReplicas") if "minReplicas" in worker else ("minReplicaCount", "maxReplicaCount")
    assert 2 == worker[least] < worker[most]


def test_an_upgrade_at_the_maxima_fits_100_connections() -> None:
    connections = 3 + 3  # reserved for superusers, and for `migrate`
    for name, [scaler] in autoscalers("prod").items():
        spec = named(rendered("prod"), "Deployment", name)["spec"]
        pods = scaler["spec"].get("maxReplicas") or scaler["spec"]["maxReplicaCount"]
        pool_size = int(variables_of("prod", spec["template"]["spec"]["containers"][0])["POSTGRES_POOL_SIZE"])
        connections += (pods + spec["strategy"]["rollingUpdate"]["maxSurge"]) * pool_size

    assert connections <= 100


def test_the_two_ways_to_scale_workers_agree_and_shut_each_other_out() -> None:
    keda = autoscalers("prod")["worker"][0]
    plain = autoscalers("prod with backlog-hpa")["worker"][0]
    made = keda["spec"]["advanced"]["horizontalPodAutoscalerConfig"]

    # of two objects with one name there is only one
    assert made["name"] == name_of(plain)
    assert made["behavior"] == plain["spec"]["behavior"]
    assert keda["spec"]["maxReplicaCount"] == plain["spec"]["maxReplicas"]
    assert not [name for name in CHOICES if len(autoscalers(name)["worker"]) > 1]


def test_the_queues_that_keda_counts_are_those_that_workers_consume() -> None:
    trigger = autoscalers("prod")["worker"][0]["spec"]["triggers"][0]["metadata"]
    counted = re.compile(trigger["queueName"])
    queues = {queue_name(priority) for priority in Priority}

    # The broker looks for the pattern anywhere in a name.
    assert {
        name for name in (*queues, DEAD_QUEUE, "images.highest", "other.images.high") if counted.search(name)
    } == queues
    assert (trigger["protocol"], trigger["useRegex"], trigger["operation"]) == ("http", "true", "sum")
    assert "excludeUnacknowledged" not in trigger


def triggers_of(name: str) -> list[Document]:
    *triggers, _ = autoscalers(name)["worker"][0]["spec"]["triggers"]
    [authentication] = of_kind(rendered(name), "TriggerAuthentication")
    assert {trigger["authenticationRef"]["name"] for trigger in triggers} == {name_of(authentication)}
    return [trigger["metadata"] for trigger in triggers]


def test_keda_counts_the_streams_that_workers_read() -> None:
    triggers = triggers_of("prod with redis-broker and gateway-api")

    assert {trigger["stream"] for trigger in triggers} == {key_of(priority) for priority in Priority}
    # With a group, it would count only what workers hold.
    assert not [trigger for trigger in triggers if "consumerGroup" in trigger]


def test_keda_counts_the_lag_of_the_workers_group_in_each_topic() -> None:
    topic, group = (Settings.model_fields[name].default for name in ("kafka_topic", "kafka_group_id"))

    counted = {(trigger["topic"], trigger["consumerGroup"]) for trigger in triggers_of("prod with kafka-broker")}
    assert counted == {(f"{topic}.{priority}", group) for priority in Priority}


@pytest.mark.parametrize("name", ["prod", "prod with kafka-broker", "prod with redis-broker and gateway-api"])
def test_keda_runs_as_many_workers_as_their_gauge_wants(name):
    trigger = autoscalers(name)["worker"][0]["spec"]["triggers"][-1]
    [service] = [each for each in of_kind(rendered(name), "Service") if name_of(each) == "worker"]
    address = f"worker.{service['metadata']['namespace']}.svc:{service['spec']['ports'][0]['port']}"

    assert trigger["metadata"]["url"] == f"http://{address}/metrics"
    assert (trigger["metadata"]["valueLocation"], trigger["metadata"]["targetValue"]) == (WORKERS_WANTED._name, "1")
    assert trigger["metricType"] == "AverageValue"
    # The highest trigger decides, and the backlog includes delayed jobs.
    assert BACKLOG._name not in str(autoscalers(name)["worker"])
    assert "authenticationRef" not in trigger


def test_the_gauge_that_the_plain_autoscaler_reads_is_the_one_that_workers_export() -> None:
    external = autoscalers("prod with backlog-hpa")["worker"][0]["spec"]["metrics"][0]["external"]
    rule = yaml.safe_load(PROMETHEUS_ADAPTER.read_text())["rules"]["external"][0]

    assert external["metric"]["name"] == rule["name"]["as"] == WORKERS_WANTED._name
    assert rule["seriesQuery"].partition("{")[0] == WORKERS_WANTED._name
    assert external["target"] == {"type": "AverageValue", "averageValue": "1"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pods", "workers"),
    [
        # Each pod's workers wanted, and its backlog in each of two states.
        pytest.param([(3.5, 0), (3.25, 0)], 3.5, id="busy without a backlog"),
        pytest.param([(0, 75), (0, 75)], 0, id="delayed jobs"),
        pytest.param([(2, 75), ("NaN", "NaN")], 2, id="a worker starts"),
        pytest.param([(3, "NaN")], 3, id="the database is unavailable"),
        pytest.param([("NaN", "NaN")], None, id="nobody has measured"),
    ],
)
def test_the_adapter_serves_the_workers_wanted_whatever_the_backlog(pods, workers, tmp_path):
    target = autoscalers("prod with backlog-hpa")["worker"][0]["spec"]["metrics"][0]["external"]["target"][
        "averageValue"
    ]
    [rule] = yaml.safe_load(PROMETHEUS_ADAPTER.read_text())["rules"]["external"]
    query = rule["metricsQuery"].replace("<<.LabelMatchers>>", 'namespace="ours"')
    exported = {f'namespace="ours",pod="worker-{number}"': values for number, values in enumerate(pods)}
    exported |= {'namespace="ours",pod="gateway"': ("NaN", "NaN"), 'namespace="other"': (9, 900)}
    series = {}
    for labels, (wanted, backlog) in exported.items():
        series[f"{WORKERS_WANTED._name}{{{labels}}}"] = wanted
        series |= {f'{BACKLOG._name}{{{labels},status="{status}"}}': backlog for status in ("uploaded", "queued")}
    expected = [] if workers is None else [{"labels": "{}", "value": workers}]
    case = {
        "interval": "1m",
        "input_series": [{"series": name, "values": str(value)} for name, value in series.items()],
        "promql_expr_test": [{"expr": f"({query}) / {target}", "eval_time": "0m", "exp_samples": expected}],
    }
    (tmp_path / "case.yml").write_text(yaml.safe_dump({"tests": [case]}))

    code, said = run_promtool("test", "rules", tmp_path / "case.yml")

    assert code == 0, said


def test_the_script_that_reads_what_keda_reads_asks_for_the_same() -> None:
    *_, component = yaml.safe_load_all((K8S / "components" / "keda" / "scaled-object.yaml").read_text())
    scaled = component["spec"]
    trigger = scaled["triggers"][0]["metadata"]
    script = runpy.run_path(str(K8S.parent / "scripts" / "lib" / "queue_length.py"), run_name="read")

    assert (script["QUEUES"], script["VALUE"]) == (trigger["queueName"], int(trigger["value"]))
    assert (script["MIN_REPLICAS"], script["MAX_REPLICAS"]) == (scaled["minReplicaCount"], scaled["maxReplicaCount"])


def test_keda_believes_the_ca_that_the_programs_believe() -> None:
    [authentication] = of_kind(rendered("prod with private-ca"), "TriggerAuthentication")

    # Its scaler reads `ca` only where `tls` says so.
    references = {each["parameter"]: each for each in authentication["spec"]["configMapTargetRef"]}
    assert references["ca"]["name"] == "service-ca"
    assert config_maps_of("prod with private-ca")[references["tls"]["name"]][references["tls"]["key"]] == "enable"


def test_a_ca_that_keda_would_not_be_told_of_is_refused(tmp_path: Path) -> None:
    # given the two components in the order in which the patch of the one would not find the other
    kustomization = chosen("prod with private-ca", tmp_path) / "kustomization.yaml"
    document = yaml.safe_load(kustomization.read_text())
    document["components"].reverse()
    kustomization.write_text(yaml.safe_dump(document))

    # when
    ran = shown(kustomization.parent)

    # then
    assert ran.returncode
    assert "private-ca-comes-after-keda" in ran.stderr

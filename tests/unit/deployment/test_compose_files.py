"""What the Compose files must say for the stack to start anywhere.

tests/compose shows the effects with an engine.
"""

import re

import pytest
import yaml

from common.adapters.render_calls.queue import FILE_BUDGET_BYTES
from tests.support.deployment.manifests import ROOT, composed

PRODUCTION = dict(composed("docker-compose.prod.yml"))
FILES = sorted(str(path.relative_to(ROOT)) for path in (*ROOT.glob("docker-compose*.yml"), *ROOT.glob("compose/*.yml")))


@pytest.mark.parametrize("file", FILES)
def test_no_health_check_starts_erlang_java_or_python(file):
    """On a busy machine such checks pile up, until their container runs out of memory."""
    checks = {name: str(service.get("healthcheck", {}).get("test")) for name, service in composed(file)}
    assert [name for name, check in checks.items() if re.search(r"rabbitmq(ctl|-)|\.sh\b|java|python", check)] == []


def reads_any_file(service):
    """Whether its own command runs as root, with the right to read other users' files."""
    is_root = service.get("user") == "0" or (
        "user" not in service and re.match("postgres:|rabbitmq:", service["image"])
    )
    has_right = "cap_drop" not in service or "DAC_OVERRIDE" in service.get("cap_add", [])
    return is_root and has_right and "entrypoint" in service


@pytest.mark.parametrize("file", FILES)
def test_the_checkout_is_readable_with_any_umask_and_with_selinux(file):
    mounting = {
        name: service
        for name, service in composed(file)
        for volume in service.get("volumes", [])
        if (volume if isinstance(volume, str) else volume["source"]).startswith(".")
    }
    assert [name for name, service in mounting.items() if not reads_any_file(service)] == []
    assert [name for name, service in mounting.items() if "label=disable" not in service.get("security_opt", [])] == []


def test_selinux_confines_every_server_and_no_file_is_relabelled():
    assert [name for name, service in PRODUCTION.items() if "label=disable" in service["security_opt"]] == [
        "secrets",
        "minio-setup",
    ]
    assert not [
        file for file in FILES if re.search(r"[:,][zZ]\b|selinux:", re.sub("#.*", "", (ROOT / file).read_text()))
    ]


def test_docker_makes_no_folder_in_place_of_a_missing_certificate():
    mounts = [volume for volume in PRODUCTION["secrets"]["volumes"] if "TLS_" in str(volume)]
    assert [mount.get("bind") for mount in mounts] == [{"create_host_path": False}] * 2


def awaited_by(name):
    """The services that must be healthy or finished before this one starts."""
    awaited = set()
    for other, how in PRODUCTION[name].get("depends_on", {}).items():
        awaited |= awaited_by(other) | ({other} if how["condition"] != "service_started" else set())
    return awaited


def test_links_wait_for_neither_keycloak_nor_the_broker():
    assert awaited_by("nginx") == {"secrets", "postgres", "migrate", "redis", "minio", "minio-setup"}
    assert dict(composed("compose/kafka.yml"))["gateway"]["depends_on"] == {"kafka": {"condition": "service_started"}}


def test_keycloak_checks_a_pooled_connection_before_it_uses_it():
    assert PRODUCTION["keycloak"]["environment"]["QUARKUS_DATASOURCE_JDBC_VALIDATE_ON_BORROW"] == "true"


def test_the_steps_for_leaving_kafka_remove_all_that_it_adds():
    added = yaml.safe_load((ROOT / "compose/kafka.yml").read_text())
    steps = (ROOT / "docs/operations/brokers.md").read_text()

    assert "--remove-orphans" in steps
    for kind in ("volume", "network"):
        for name in added[f"{kind}s"]:
            assert f"docker {kind} rm image-processor_{name}" in steps


@pytest.mark.parametrize("file", ["docker-compose.prod.yml", "compose/redis.yml"])
def test_redis_has_room_for_24_processes_and_the_cache(file):
    redis = dict(composed(file))["redis"]
    data = re.fullmatch(r"\$\{REDIS_MAXMEMORY:-(\d+)mb\}", redis["command"][redis["command"].index("--maxmemory") + 1])
    container = re.fullmatch(r"\$\{REDIS_MEMORY:-(\d+)m\}", PRODUCTION["redis"]["mem_limit"])

    assert 24 * FILE_BUDGET_BYTES / 2**20 + 128 <= int(data[1]) <= int(container[1]) / 1.5

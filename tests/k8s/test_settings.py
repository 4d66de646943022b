"""What manifests and compose files set is what the programs read.

No variable is unknown, and no value would stop a start.
"""

import os
import re
from pathlib import Path

import pytest

from common.config.settings import SECRETS, Settings, load
from gateway.images import variant_files
from gateway.limits import MAX_FETCHES
from gateway.responses.waiting import LONGEST_WAIT_SECONDS
from tests.support.api.operations import OPEN, guarded
from tests.support.deployment.compose_secrets import SCRIPT
from tests.support.deployment.manifests import (
    ALL,
    OURS,
    ROOT,
    composed,
    files_of,
    is_ours,
    name_of,
    named,
    of_kind,
    pods_named,
    pods_of,
    rendered,
    variables_of,
)

# What the images of others document, of that what we use.
KNOWN = {
    "postgres": {
        "POSTGRES_USER",
        "POSTGRES_DB",
        "POSTGRES_PASSWORD",
        "POSTGRES_PASSWORD_FILE",
        "POSTGRES_INITDB_ARGS",
        "PGDATA",
    },
    "redis": set(),
    "nginx": set(re.findall(r"\$\{(\w+)", (ROOT / "nginx/start").read_text())),
    "apache/kafka": {
        "KAFKA_ADVERTISED_LISTENERS",
        "KAFKA_AUTO_CREATE_TOPICS_ENABLE",
        "KAFKA_CONTROLLER_LISTENER_NAMES",
        "KAFKA_CONTROLLER_QUORUM_VOTERS",
        "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS",
        "KAFKA_HEAP_OPTS",
        "KAFKA_LISTENERS",
        "KAFKA_LOG_DIRS",
        "KAFKA_NODE_ID",
        "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS",
        "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR",
        "KAFKA_PROCESS_ROLES",
    },
    "rabbitmq": {"RABBITMQ_DEFAULT_USER", "RABBITMQ_DEFAULT_PASS", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS"},
    "pgsty/silo": {
        "MINIO_API_DELETE_CLEANUP_INTERVAL",
        "MINIO_ROOT_USER",
        "MINIO_ROOT_PASSWORD",
        "MINIO_ROOT_PASSWORD_FILE",
        "MINIO_PROMETHEUS_AUTH_TYPE",
        "MC_CONFIG_DIR",
        "SOURCES",
    },
    "prom/prometheus": set(),
    "grafana/grafana": {
        "GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES",
        "GF_ANALYTICS_CHECK_FOR_UPDATES",
        "GF_ANALYTICS_REPORTING_ENABLED",
        "GF_AUTH_ANONYMOUS_ENABLED",
        "GF_LOG_MODE",
        "GF_NEWS_NEWS_FEED_ENABLED",
        "GF_PLUGINS_PREINSTALL_DISABLED",
        "GF_SECURITY_ADMIN_PASSWORD__FILE",
        "GF_SECURITY_DISABLE_GRAVATAR",
        "GF_USERS_ALLOW_SIGN_UP",
    },
    "quay.io/keycloak/keycloak": {
        "KC_BOOTSTRAP_ADMIN_USERNAME",
        "KC_BOOTSTRAP_ADMIN_PASSWORD",
        "KC_HOSTNAME",
        "KC_HEALTH_ENABLED",
        "KC_HTTP_ENABLED",
        "KC_CACHE",
        "KC_PROXY_HEADERS",
        "KC_SPI_AUTHENTICATION_SESSIONS__INFINISPAN__AUTH_SESSIONS_LIMIT",
        "KC_SPI_LOGIN_PROTOCOL__OPENID_CONNECT__ADD_REQ_PARAMS_MAX_NUMBER",
        "KC_DB",
        "KC_DB_URL",
        "KC_DB_USERNAME",
        "KC_DB_POOL_MAX_SIZE",
        "QUARKUS_DATASOURCE_JDBC_VALIDATE_ON_BORROW",
        "JAVA_OPTS_KC_HEAP",
    },
}
SETTINGS = {name.upper() for name in Settings.model_fields} | {f"{name.upper()}_FILE" for name in SECRETS}


def known(image: str) -> set[str]:
    return SETTINGS | {"STACK_OVERRIDES"} if is_ours(image) else KNOWN[re.sub(r"(:[^:/]+)?$", "", image)]


def unknown(image: str, variables: set[str]) -> set[str]:
    return variables - known(image)


@pytest.mark.parametrize("name", ALL)
def test_every_variable_of_a_manifest_is_one_that_its_program_reads(name: str) -> None:
    for pods in pods_of(rendered(name)):
        for container in pods.containers:
            assert not unknown(container["image"], set(variables_of(name, container))), (
                f"{pods.name}: {container['name']}"
            )


def test_every_variable_of_a_compose_file_is_one_that_its_program_reads() -> None:
    checked = 0
    for name, service in composed():
        variables = service.get("environment", {})
        assert isinstance(variables, dict), f"{name}: as NAME: VALUE, like the others"
        checked += len(variables)
        if name == "secrets":  # runs our script in place of its image's program
            assert set(variables) <= set(re.findall(r"\$\{(\w+)", SCRIPT))
        else:
            # An empty value hides one of the stack's own variables.
            assert not unknown(service["image"], {each for each, value in variables.items() if value != ""}), name
    assert checked > 50


def test_the_production_stack_names_every_setting_that_it_overrides() -> None:
    services = dict(composed("docker-compose.prod.yml"))
    for program in ("gateway", "worker"):
        variables = services[program]["environment"]
        said = set(re.findall(r"\$\{(\w+):\+\1\}", variables.pop("STACK_OVERRIDES")))
        fixed = {name for name, value in variables.items() if value is not None and f"${{{name}:-" not in str(value)}

        assert services[program]["env_file"]
        # Those take effect at nginx, or in the other program.
        assert said == fixed & SETTINGS - {"GATEWAY_PORT", "GATEWAY_PROCESSES", "WORKER_PROCESSES"}


def test_minio_frees_the_room_of_deleted_objects_within_seconds() -> None:
    """By default it takes five minutes, in which one account can fill the disk, whatever its quota."""
    in_compose = [service["environment"] for name, service in composed() if name == "minio"]
    in_cluster = variables_of("dev", pods_named(rendered("dev"), "minio").main)

    assert [each.get("MINIO_API_DELETE_CLEANUP_INTERVAL") for each in (*in_compose, in_cluster)] == ["2s"] * 3


@pytest.mark.parametrize("path", ["compose/rabbitmq.conf", "k8s/components/infrastructure/rabbitmq.conf"])
def test_rabbitmq_empties_its_log_long_before_its_memory_is_full(path: str) -> None:
    """Messages stay in memory until the log is full, and take several times its size there.

    At the mark, nobody can publish.
    """
    given = dict(re.findall(r"^([\w.]+) = (.+)$", (ROOT / path).read_text(), re.MULTILINE))
    mark_bytes = int(given["vm_memory_high_watermark.absolute"].removesuffix("MiB")) << 20

    assert int(given.get("raft.wal_max_size_bytes", 512_000_000)) * 8 < mark_bytes
    # RabbitMQ 4.3 reads another setting, whose key in the file would stop older versions.
    assert "quorum_queue.wal_max_size_bytes" not in given
    if path.startswith("compose"):
        variables = dict(composed("docker-compose.prod.yml"))["rabbitmq"]["environment"]
    else:
        variables = variables_of("dev", pods_named(rendered("dev"), "rabbitmq").main)
    assert (
        variables["RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS"]
        == f"-rabbit quorum_wal_max_size_bytes {given['raft.wal_max_size_bytes']}"
    )


def test_a_variable_that_nobody_reads_would_be_found() -> None:
    assert unknown("image-processor-api:0.1.0", {"LOG_LEVEL", "LOG_LEVEl", "MINIO_ENDPOINT_FILE"}) == {
        "LOG_LEVEl",
        "MINIO_ENDPOINT_FILE",
    }
    assert unknown("registry:5000/image-processor-worker", {"KC_DB"}) == {"KC_DB"}


def settings_in(name: str, program: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> Settings:
    """As the program reads them in its container, with its secrets' files."""
    pods = pods_named(rendered(name), program)
    paths = {}
    for path, value in files_of(name, pods).items():
        paths[path] = folder / path.removeprefix("/")
        paths[path].parent.mkdir(parents=True, exist_ok=True)
        paths[path].write_text(value)
    for variable in set(os.environ) & SETTINGS:
        monkeypatch.delenv(variable)
    for variable, value in variables_of(name, pods.main).items():
        # A path that no volume holds stays, and cannot be read.
        monkeypatch.setenv(variable, str(paths.get(value, value)))
    return load(_env_file=None)


@pytest.mark.parametrize("program", OURS)
@pytest.mark.parametrize("name", ALL)
def test_a_program_starts_with_what_it_is_given(
    name: str, program: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = settings_in(name, program, tmp_path, monkeypatch)

    # every secret that it uses comes from a file, and so from a Secret
    given = set(variables_of(name, pods_named(rendered(name), program).main))
    used = {"postgres_url"}
    if program != "migrate":
        used |= {
            "redis_url",
            "link_keys",
            {"rabbitmq": "rabbitmq_url", "kafka": "kafka_password", "redis": "redis_url"}[settings.broker],
        }
        used |= {"minio_access_key", "minio_secret_key"} if settings.storage_type == "s3" else set()
    assert {f"{secret.upper()}_FILE" for secret in used} == {
        variable for variable in given if variable.endswith("_FILE") and variable != "TLS_CA_FILE"
    }
    assert (settings.tls_ca_file is not None) == ("private-ca" in name)
    # The migrations need a database alone, and so no other password.
    assert settings.environment == ("production" if name.startswith("prod") and program != "migrate" else "development")


@pytest.mark.parametrize("program", ["gateway", "worker"])
@pytest.mark.parametrize("name", ALL)
def test_a_pod_has_longer_to_end_than_its_program_takes(
    name: str, program: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = settings_in(name, program, tmp_path, monkeypatch)
    pods = pods_named(rendered(name), program)
    before = pods.main.get("lifecycle", {}).get("preStop", {}).get("exec", {}).get("command", ["sleep", "0"])

    assert before[0] == "sleep"
    takes = int(before[1]) + settings.shutdown_seconds + (settings.render_seconds if program == "worker" else 0)
    assert takes + 5 <= pods.spec["terminationGracePeriodSeconds"]


@pytest.mark.parametrize("program", ["gateway", "worker"])
@pytest.mark.parametrize("name", ALL)
def test_memory_and_disk_are_enough_for_what_the_settings_allow(
    name: str, program: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = settings_in(name, program, tmp_path, monkeypatch)
    pods = pods_named(rendered(name), program)
    volume = next(volume for volume in pods.spec["volumes"] if volume["name"] == "tmp")

    if program == "gateway":
        needed_bytes = (
            settings.max_concurrent_uploads + MAX_FETCHES
        ) * settings.max_file_bytes + variant_files.MAX_BYTES
        assert needed_bytes < quantity(volume["emptyDir"]["sizeLimit"])
    else:
        assert "WORKER_PROCESSES" in variables_of(name, pods.main)  # else one a core of the node
        rendering = (settings.worker_processes + 1) * settings.render_memory_bytes  # with the spare one
        assert rendering + quantity("512Mi") <= quantity(pods.main["resources"]["limits"]["memory"])


def quantity(text: str) -> int:
    # a None would fail the test as it should
    number, unit = re.fullmatch(r"(\d+)(Mi|Gi)", text).groups()  # type: ignore[union-attr]
    return int(number) << {"Mi": 20, "Gi": 30}[unit]


@pytest.mark.parametrize("name", [name for name in ALL if name.startswith("prod")])
def test_in_production_every_service_is_spoken_to_over_tls(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = settings_in(name, "gateway", tmp_path, monkeypatch)
    migrations = settings_in(name, "migrate", tmp_path, monkeypatch)

    for each in (settings, migrations):
        assert each.postgres_url.get_secret_value().endswith("?sslmode=verify-full")
    assert settings.postgres_url != migrations.postgres_url
    assert settings.redis_url.get_secret_value().startswith("rediss://")
    assert settings.broker != "kafka" or settings.kafka_tls
    assert settings.broker != "rabbitmq" or settings.rabbitmq_url.get_secret_value().startswith("amqps://")
    if settings.storage_type == "s3":
        assert settings.minio_endpoint.startswith("https://")
    assert settings.keycloak_url.startswith("https://")
    assert settings.issuer.startswith("https://")


@pytest.mark.parametrize("name", ["dev", "pvc", "small"])
def test_the_issuer_is_where_clients_outside_reach_keycloak(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = settings_in(name, "gateway", tmp_path, monkeypatch)
    documents = rendered(name)
    keycloak = named(documents, "Service", "keycloak")["spec"]
    node_port = keycloak["ports"][0]["nodePort"]

    assert keycloak["type"] == "NodePort"
    assert settings.keycloak_public_url == f"http://localhost:{node_port}"
    assert variables_of(name, pods_named(documents, "keycloak").main)["KC_HOSTNAME"] == settings.keycloak_public_url
    # and the API's documentation can log in from where it is reached
    gateway = named(documents, "Service", "gateway")["spec"]["ports"][0]["nodePort"]
    realm = next(
        document for document in of_kind(documents, "ConfigMap") if name_of(document).startswith("keycloak-realm")
    )
    assert f'"http://localhost:{gateway}/*"' in realm["data"]["ImageProcessor-realm.json"]
    assert realm["data"]["ImageProcessor-realm.json"] == (ROOT / "keycloak" / "ImageProcessor-realm.json").read_text()


def test_the_ingress_lets_through_what_the_gateway_takes_and_waits_as_long(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = settings_in("prod", "gateway", tmp_path, monkeypatch)
    annotations = of_kind(rendered("prod"), "Ingress")[0]["metadata"]["annotations"]
    nginx = {name.removeprefix("nginx.ingress.kubernetes.io/"): value for name, value in annotations.items()}

    assert int(nginx["proxy-body-size"].removesuffix("m")) << 20 > settings.max_file_bytes + (1 << 20)
    for timeout in ("proxy-read-timeout", "proxy-send-timeout"):
        assert int(nginx[timeout]) > LONGEST_WAIT_SECONDS


def test_the_http_route_takes_the_place_of_the_ingress_with_the_same_paths() -> None:
    documents = rendered("prod with redis-broker and gateway-api")
    [route] = of_kind(documents, "HTTPRoute", "Ingress")
    [rule] = route["spec"]["rules"]
    paths = of_kind(rendered("prod"), "Ingress")[0]["spec"]["rules"][0]["http"]["paths"]

    matched = {(match["path"]["type"].removeprefix("Path"), match["path"]["value"]) for match in rule["matches"]}
    assert matched == {(each["pathType"].replace("ImplementationSpecific", "Exact"), each["path"]) for each in paths}
    assert rule["backendRefs"] == [
        {"name": "gateway", "port": named(documents, "Service", "gateway")["spec"]["ports"][0]["port"]}
    ]
    assert rule["timeouts"] == {"request": "0s"}


def test_ingress_paths_with_a_dot_pass_the_strict_validation_of_ingress_nginx() -> None:
    paths = of_kind(rendered("prod"), "Ingress")[0]["spec"]["rules"][0]["http"]["paths"]

    assert all(("." in each["path"]) == (each["pathType"] == "ImplementationSpecific") for each in paths)


def test_the_ingress_has_every_path_of_the_api_and_nothing_of_its_operators() -> None:
    paths = of_kind(rendered("prod"), "Ingress")[0]["spec"]["rules"][0]["http"]["paths"]

    def leads(route: str) -> bool:
        """By whole elements of the path, as Kubernetes has it."""
        return any(
            route == each["path"] or (each["pathType"] == "Prefix" and route.startswith(f"{each['path']}/"))
            for each in paths
        )

    routes = {path for _, path in guarded()} | {path for path in OPEN if not path.startswith("/realms/")}
    assert {route for route in routes if not leads(route)} == {"/metrics", "/health/ready"}

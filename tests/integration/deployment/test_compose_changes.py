"""Which containers Compose would recreate, and what the scripts make of that.

Compose only reads its files here.
"""

import json
import os
import re
import shutil
import subprocess

import pytest

from common.config.settings import Settings
from tests.support.deployment.docker_engine import ROOT
from tests.support.servers.programs import from_conda_forge

pytestmark = pytest.mark.slow

START = re.search(r"## Run it in production.*?```sh\n(.*?)```", (ROOT / "README.md").read_text(), re.S)[1]
# Each service has one container, whose id is the service's name. It runs the image `old`, by the name `tag`.
DOCKER = """#!/bin/sh
echo "$*" >> "$HERE/commands"
case "$*" in
    compose*" config" | compose*" config "*) shift; exec "$REAL_COMPOSE" "$@" ;;
    "compose version --short") echo "${VERSION-5.5.1}" ;;
    compose*" ps -q migrate" | compose*" ps -q secrets" | compose*" ps -q minio-setup") ;;
    compose*" ps "*) for service; do :; done; echo "$service" ;;
    "ps "*) echo "$*" | sed 's/.*service=//; s/ .*//' ;;
    inspect*config-hash*) echo "old tag $(sed -n "s/^$2 //p" "$HERE/hashes")" ;;
    "inspect -f {{.Image}}"*) echo old ;;
    "inspect -f {{.Config.Image}}"*) echo tag ;;
    inspect*Health*" $STARTING") [ "$(grep -c "Health.* $STARTING$" "$HERE/commands")" -gt "$CHECKS" ] \
&& echo running healthy ;;
    inspect*Health*) echo running healthy ;;
    "start $STARTING") for _ in $(seq "$CHECKS"); do echo "Health $STARTING"; done >> "$HERE/commands" ;;
    exec*" unfinished") echo "$UNFINISHED" ;;
    "image inspect"*old) [ -z "$OLD_IS_GONE" ] && echo old ;;
    "image inspect"*tag) [ -n "${TAGGED-old}" ] && echo "${TAGGED-old}" ;;
    "run "*" sh old "*) cat > /dev/null; [ -z "$OLD_IS_GONE" ] ;;
    "run "*) cat > /dev/null ;;
    exec*/health/ready*) [ -z "$DEGRADED" ] ;;
esac
"""
# Bash reads this first, so that a minute's wait takes six checks and no time.
FAST_CLOCK = "sleep() { SECONDS=$((SECONDS + 10)); }"


@pytest.fixture
def shell(tmp_path):
    """Runs a command in a folder that has the stack's file, after the README's commands."""
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o700)
    shutil.copy(ROOT / "docker-compose.prod.yml", tmp_path)
    compose = from_conda_forge("docker-compose", "5.5.1") / "docker-compose"
    own = {
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
        "HERE": tmp_path,
        "ENV_FILE": tmp_path / ".env",
        "REAL_COMPOSE": compose,
    }
    (tmp_path / "clock").write_text(FAST_CLOCK)
    own["BASH_ENV"] = tmp_path / "clock"

    def run(command, status=0, **variables):
        ended = subprocess.run(
            ["sh", "-ec", command], cwd=tmp_path, env=own | variables, capture_output=True, text=True
        )
        assert ended.returncode == status, ended.stderr
        return ended.stderr if status else ended.stdout

    run(START)
    return run


@pytest.mark.parametrize("line", ["TRASH_DAYS=3", "COMPOSE_FILE=docker-compose.prod.yml:own.yml"])
def test_the_readmes_commands_keep_an_existing_env_file(shell, line):
    lines = shell(f"printf {line} > .env; {START} cat .env").splitlines()

    assert (lines[0], sum("COMPOSE_FILE" in each for each in lines)) == (line, 1)


def services_with(shell, *lines):
    for line in lines:
        shell(f"echo '{line}' >> .env")
    services = json.loads(shell("docker compose config --format json"))["services"]
    return {name: service | {"scale": None} for name, service in services.items()}


@pytest.mark.parametrize(
    ("lines", "recreated"),
    [
        (["WORKERS=5", "GATEWAYS=2", "COMPOSE_FILE=./docker-compose.prod.yml"], set()),
        (["WORKER_PROCESSES=2", "WORKER_CPUS=2", "WORKER_MEMORY=4g"], {"worker"}),
        (["GATEWAY_PROCESSES=2", "GATEWAY_CPUS=2", "GATEWAY_MEMORY=2g"], {"gateway"}),
        (["KEYCLOAK_IMAGE=localhost:5000/keycloak:27", "SHARED_ADDRESS=127.0.0.2"], {"keycloak", "forwarder"}),
        (["OTEL_SERVICE_NAME=shop"], {"gateway", "worker"}),
    ],
)
def test_a_variable_changes_only_the_containers_that_it_is_for(shell, lines, recreated):
    before = services_with(shell)
    after = services_with(shell, *lines)

    assert {name for name in before if before[name] != after[name]} == recreated


def test_every_variable_of_the_stack_is_hidden_from_the_gateway(shell):
    files = [ROOT / "docker-compose.prod.yml", *(each for each in ROOT.glob("compose/*.yml") if each.stem != "workers")]
    names = {
        "".join(found) for file in files for found in re.findall(r"\$\{(\w+)|^ +([A-Z_]+):$", file.read_text(), re.M)
    }
    own = {
        name for name in names if not {name.lower(), name.lower().removesuffix("_file")} & set(Settings.model_fields)
    }

    environment = services_with(shell)["gateway"]["environment"]

    assert {"WORKERS", "TRUSTED_PROXIES"} <= own
    assert {name for name in own if environment.get(name) != ""} == set()


@pytest.fixture
def rotate(shell, tmp_path):
    shell("echo 'PRESETS=a$$b' >> .env; docker compose config --hash '*' > hashes")

    def run(arguments, status=0, **variables):
        return shell(f"'{ROOT}/scripts/rotate' --yes {arguments}", status, **variables), (
            tmp_path / "commands"
        ).read_text()

    return run


@pytest.mark.parametrize(("arguments", "rounds"), [("link_keys", 2), ("--drop-old", 1)])
def test_link_keys_change_side_by_side(rotate, shell, arguments, rounds):
    shell("echo WORKERS=4 >> .env")

    _, commands = rotate(arguments)

    assert (commands.count("--scale gateway=2"), commands.count("--scale worker=2")) == (rounds, rounds)
    assert "restart " not in commands


@pytest.mark.parametrize(
    ("setting", "variables"),
    [
        ("MAX_ATTEMPTS=9", {}),
        ("", {"TAGGED": "new"}),
        ("", {"TAGGED": "new", "OLD_IS_GONE": "1"}),
        ("", {"DEGRADED": "1"}),
    ],
)
def test_programs_restart_in_place_if_new_ones_would_differ_or_fail(rotate, shell, setting, variables):
    shell(f"echo {setting} >> .env")

    said, commands = rotate("link_keys", **variables)

    assert "The gateways restart in place" in said
    assert (commands.count("restart gateway"), "--scale gateway" in commands) == (2, False)


@pytest.mark.parametrize(("name", "tagged"), [("redis_password", ""), ("administrator_password", "new")])
def test_no_secret_changes_without_the_images_that_finish_the_change(rotate, name, tagged):
    said, commands = rotate(name, 1, OLD_IS_GONE="1", TAGGED=tagged)

    assert "nothing was changed" in said
    assert "renew" not in commands


@pytest.mark.parametrize(
    ("arguments", "service"),
    [("link_keys", "rabbitmq"), ("--drop-old", "keycloak"), ("--all", "postgres"), ("link_keys", "gateway")],
)
def test_no_secret_changes_beside_an_unhealthy_service(rotate, arguments, service):
    said, commands = rotate(arguments, 1, STARTING=service, CHECKS="99")

    assert f"nothing was changed, because these services aren't healthy: {service}." in said
    assert not re.search("renew|drop-old-keys|restart |--scale gateway", commands)


def test_rotation_waits_for_a_service_that_is_starting(rotate):
    said, commands = rotate("link_keys", STARTING="keycloak", CHECKS="2")

    assert "Waiting up to a minute for: keycloak." in said
    assert (commands.count("--scale gateway=2"), "restart " in commands) == (2, False)


def test_an_unfinished_rotation_waits_and_then_goes_on(rotate):
    said, commands = rotate("link_keys", STARTING="rabbitmq", CHECKS="99", UNFINISHED="link_keys", DEGRADED="1")

    steps = [
        "Waiting up to a minute for: rabbitmq.",
        "rabbitmq: ",
        "It restarts: worker gateway. Requests may fail",
        "Restarting",
    ]
    assert sorted(steps, key=said.index) == steps
    assert "finish link_keys" in commands


@pytest.mark.parametrize(
    ("setting", "ending"),
    [
        ("WORKERS=4", "would recreate no running service.\n"),
        ("KEYCLOAK_IMAGE=keycloak:27", "meanwhile:\n  keycloak: logins fail, on a busy machine for minutes\n"),
        ("PROXY_CONNECTIONS=99", "meanwhile:\n  nginx: all requests fail\n"),
    ],
)
def test_an_upgrade_ends_with_what_the_next_up_would_recreate(shell, setting, ending):
    shell(f"docker compose config --hash '*' > hashes; echo {setting} >> .env")

    assert shell(f"'{ROOT}/scripts/upgrade'").endswith(ending)


@pytest.mark.parametrize(
    ("version", "is_old"),
    [
        ("2.26.1-4", True),
        ("v2.29.2", True),
        ("2.9.9", True),
        ("2.29.3", False),
        ("2.29.10+ds1", False),
        ("5.0.0", False),
        ("dev", False),
    ],
)
def test_a_script_warns_of_an_old_compose_and_goes_on(shell, version, is_old):
    said = shell(
        f"bash -ec '. \"{ROOT}/scripts/lib/production-stack.sh\"; warn_of_old_compose; echo on' 2>&1", VERSION=version
    )

    assert ("2.29.3 or later" in said, said.endswith("on\n")) == (is_old, True)


@pytest.mark.parametrize(
    "command", ["upgrade", "rotate link_keys", "share 127.0.0.2", "join 0", "backup $HERE/new", "restore $HERE"]
)
def test_each_script_checks_composes_version(shell, command):
    said = shell(
        f"WORKERS_FILE=$HERE/workers.env '{ROOT}'/scripts/{command} 2>&1 < /dev/null || true", VERSION="2.26.1"
    )

    assert said.count("2.29.3 or later") == 1

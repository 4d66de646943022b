"""The order of scripts/upgrade.

A stand-in for Docker notes the commands, and keeps a list of containers for each service.
"""

import os
import subprocess

import pytest

from tests.support.docker_engine import ROOT

pytestmark = pytest.mark.slow

DOCKER = """#!/bin/sh
cd "$HERE"
echo "$*" >> commands
for service; do :; done
case "$*" in
    *" ps "*) cat "$service" 2> /dev/null ;;
    *" --scale "*) echo "new-$service" >> "$service" ;;
esac
case "$*" in *"$FAILING"*) exit 1 ;; esac
"""


@pytest.fixture
def upgrade(tmp_path):
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o700)
    for service, containers in {"gateway": "old-gateway\n", "worker": "old-1\nold-2\n", "nginx": "nginx\n"}.items():
        (tmp_path / service).write_text(containers)

    def run(failing="nothing"):
        own = {
            "PATH": f"{tmp_path}:{os.environ['PATH']}",
            "HERE": tmp_path,
            "ENV_FILE": tmp_path / "env",
            "FAILING": failing,
        }
        ended = subprocess.run([ROOT / "scripts/upgrade"], env=os.environ | own, capture_output=True, text=True)
        return ended.returncode, (tmp_path / "commands").read_text()

    return run


def test_new_programs_run_before_the_old_ones_stop(upgrade):
    status, commands = upgrade()

    steps = ["build", "secrets make", "migrate", "worker=4", "stop old-1 old-2", "gateway=2", "stop old-gateway"]
    steps += ["nginx --save-for", "-s reload"]
    assert (status, sorted(steps, key=commands.index)) == (0, steps)
    assert all("--no-deps" in command for command in commands.splitlines() if " up " in command or " run " in command)


@pytest.mark.parametrize("failing", ["gateway=2", "/health/ready"])
def test_the_old_gateway_stays_if_the_new_one_does_not_work(upgrade, tmp_path, failing):
    (tmp_path / "worker").write_text("")
    status, commands = upgrade(failing)

    assert status == 1
    assert "stop new-gateway" in commands
    assert "stop old-gateway" not in commands


def test_nothing_is_replaced_after_a_failed_migration(upgrade):
    status, commands = upgrade("migrate")

    assert (status, "--scale" in commands) == (1, False)


@pytest.mark.parametrize(("arguments", "is_kept"), [(["-s", "reload"], True), ([], False)])
def test_a_reload_leaves_the_running_nginx_its_cache(tmp_path, arguments, is_kept):
    (tmp_path / "cache-links").mkdir()
    own = {"PATH": os.environ["PATH"], "NGINX_PROGRAM": "true", "PROXY_DIR": tmp_path, "PROXY_RESOLVER": "127.0.0.1"}

    subprocess.run([ROOT / "nginx/start", *arguments], env=own, check=True)

    assert (tmp_path / "cache-links").exists() == is_kept


def start_nginx(folder, *arguments, **variables):
    own = {"PATH": os.environ["PATH"], "NGINX_PROGRAM": "true", "PROXY_DIR": folder, "PROXY_RESOLVER": "127.0.0.1"}
    status = subprocess.run([ROOT / "nginx/start", *arguments], env=own | variables, capture_output=True).returncode
    return status, "".join(file.read_text() for file in sorted(folder.glob("*.conf")))


@pytest.mark.parametrize("arguments", [["-s", "reload"], []])
def test_saved_variables_replace_those_that_nginxs_container_was_made_with(tmp_path, arguments):
    sources = """{\n"it's $(exit 1)": {"host": "new.example.com"}}"""
    assert start_nginx(tmp_path, "--save-for", os.uname().nodename, SOURCES=sources) == (0, "")
    assert start_nginx(tmp_path, "--save-for", os.uname().nodename, PROXY_CONNECTIONS="many") == (2, "")

    status, configuration = start_nginx(tmp_path, *arguments, THUMBOR_HOST="old.example.com")

    assert (status, "new.example.com" in configuration, "old.example.com" in configuration) == (0, True, False)


def test_a_new_nginx_container_uses_its_own_variables(tmp_path):
    assert start_nginx(tmp_path, "--save-for", "an-earlier-container", THUMBOR_HOST="old.example.com") == (0, "")

    assert "new.example.com" in start_nginx(tmp_path, THUMBOR_HOST="new.example.com")[1]

"""Which password scripts/setup_keycloak.sh uses, and where it goes.

Docker and Python are mocks, so nothing is sent.
"""

import os
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

SCRIPT = Path(__file__).parents[3] / "scripts/setup_keycloak.sh"
PASSWORD = "the-stacks-own-password"
DOCKER = rf"""
echo "$*" >> calls
case $* in
    compose*config*) echo "${{SERVICES-secrets}}" ;;
    "compose "*" ps -q keycloak") echo "${{KEYCLOAK-${{RUNNING-keycloak-1}}}}" ;;
    compose*ps*) echo "${{RUNNING-keycloak-1}}" ;;
    inspect*State*) head -n 1 states && sed -i.old 1d states ;;
    exec*) printf 'db-password=other\nbootstrap-admin-password={PASSWORD}' ;;
    run*) env > run.env && cat > run.input ;;
    *) echo something ;;
esac
"""


def run(tmp_path, states=("healthy",), script=SCRIPT, **environment):
    mocks = {"python3": 'echo "$KEYCLOAK_ADMIN_PASSWORD to $KEYCLOAK_URL"', "docker": DOCKER, "sleep": "true"}
    for name, text in mocks.items():
        (tmp_path / name).write_text(f"#!/bin/sh\ncd '{tmp_path}'\n{text}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "states").write_text("".join(f"{state}\n" for state in states))
    (tmp_path / "password").write_text("from-a-file\n")
    variables = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "ENV_FILE": str(tmp_path / "env")} | environment
    return subprocess.run(["bash", script], cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=60)


def test_the_stacks_password_goes_only_through_a_pipe_into_keycloaks_network(tmp_path):
    ended = run(tmp_path)

    calls = (tmp_path / "calls").read_text()
    assert (ended.returncode, ended.stdout, ended.stderr) == (0, "", "")
    assert "run --rm -i --network container:keycloak-1 " in calls
    assert (tmp_path / "run.input").read_bytes().startswith(f"{PASSWORD}\n".encode())
    assert PASSWORD not in calls + (tmp_path / "run.env").read_text()


@pytest.mark.parametrize(
    ("environment", "sent"),
    [
        ({"KEYCLOAK_ADMIN_PASSWORD": "given"}, "given to http://localhost:8080"),
        ({"KEYCLOAK_ADMIN_PASSWORD_FILE": "password"}, "from-a-file to http://localhost:8080"),
        ({"KEYCLOAK_URL": "http://127.0.0.1:1"}, "admin to http://127.0.0.1:1"),
        ({"RUNNING": ""}, "admin to http://localhost:8080"),
        ({"SERVICES": "keycloak"}, "admin to http://localhost:8080"),
    ],
)
def test_otherwise_the_stacks_password_is_not_read(tmp_path, environment, sent):
    (tmp_path / "calls").touch()

    ended = run(tmp_path, **environment)

    assert (ended.stdout, ended.stderr) == (f"{sent}\n", "")
    assert "exec" not in (tmp_path / "calls").read_text().split()


@pytest.mark.parametrize("environment", [{}, {"KEYCLOAK_ADMIN_PASSWORD": "given"}])
def test_it_waits_for_the_stacks_keycloak(tmp_path, environment):
    ended = run(tmp_path, ("starting", "starting", "healthy"), **environment)

    assert (ended.returncode, ended.stderr) == (0, "Waiting up to ten minutes for Keycloak to start.\n")
    assert (tmp_path / "states").read_text() == ""


def test_adding_a_login_waits_too(tmp_path):
    ended = run(tmp_path, ("starting", "healthy"), SCRIPT.with_name("add"), KEYCLOAK_ADMIN_PASSWORD="given")

    assert (ended.returncode, ended.stderr) == (0, "Waiting up to ten minutes for Keycloak to start.\n")


def test_it_stops_waiting_for_a_keycloak_that_has_stopped(tmp_path):
    ended = run(tmp_path, ("starting", "exited"))

    assert ended.returncode == 1
    assert "docker compose logs keycloak" in ended.stderr


def test_it_does_not_wait_for_a_stopped_keycloak_behind_a_running_proxy(tmp_path):
    ended = run(tmp_path, ("exited",), KEYCLOAK="")

    assert (ended.returncode, ended.stdout) == (1, "")
    assert "Keycloak has stopped" in ended.stderr

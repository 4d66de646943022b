"""The scripts read `.env` as Compose does.

Compose only reads its files; a stand-in notes its other commands.
"""

import json
import os
import subprocess

import pytest

from tests.support.deployment.docker_engine import ROOT
from tests.support.servers.programs import from_conda_forge

pytestmark = pytest.mark.slow

DOCKER = """#!/bin/sh
case "$*" in
    *" -f - config "*) shift; exec "$REAL_COMPOSE" "$@" ;;
    *) echo "$*" >> "$HERE/commands"; echo something ;;
esac
"""


@pytest.fixture
def shell(tmp_path):
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o700)
    own = {
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
        "HERE": tmp_path,
        "ENV_FILE": tmp_path / "env",
        "WORKERS_FILE": tmp_path / "workers",
        "REAL_COMPOSE": from_conda_forge("docker-compose", "5.5.1") / "docker-compose",
    }

    def run(command, text=""):
        ended = subprocess.run(
            ["/bin/bash", "-euc", command], cwd=ROOT, env=own, input=text, capture_output=True, text=True
        )
        assert ended.returncode == 0, ended.stderr
        return ended

    return run


@pytest.mark.parametrize(
    "text",
    [
        "\ufeffNAME=one\r\nOTHER=two\r\n",
        "NAME=old\n\texport\tNAME\t=\tone two  # it's new\n#NAME=no\nNAME_TOO=no",
        "# it's=\"\n\nBARE\n\u00a0NAME: one#two\n",
        'NAME=one\nOTHER="a\\"\nNAME=inside\n"\n',
        "FIRST=a\nNAME='one # two\nthree' OTHER=b\n",
        'FIRST="a\\\\" NAME="one" # note\nOTHER=b\n',
        'OTHER=10.8\nNAME="${OTHER}.0.${MISSING:-1}"\n',
        "NAME=old\nNAME=\nOTHER=b\n",
    ],
)
def test_a_variable_is_found_and_removed_wherever_compose_reads_it(shell, tmp_path, text):
    def read_by_compose():
        stack = "services: {one: {image: one, env_file: $ENV_FILE}}"
        config = shell("docker compose --env-file /dev/null -p one -f - config --format json", stack)
        return json.loads(config.stdout)["services"]["one"].get("environment", {})

    (tmp_path / "env").write_bytes(text.replace("NAME", "SHARED_ADDRESS").encode())
    others = read_by_compose()
    address = others.pop("SHARED_ADDRESS")

    assert shell(". scripts/lib/production-stack.sh; stack_variable SHARED_ADDRESS").stdout == f"{address}\n"
    shell("scripts/share --close")
    assert read_by_compose() == others


@pytest.mark.parametrize(
    ("start", "is_set"), [("\ufeffCOMPOSE_FILE=", True), ("COMPOSE_FILE: ", True), ("#COMPOSE_FILE=", False)]
)
def test_the_named_compose_files_are_not_overridden(shell, tmp_path, start, is_set):
    (tmp_path / "env").write_bytes(
        f"{start}docker-compose.prod.yml:compose/redis.yml\nSHARED_ADDRESS=10.8.0.1\n".encode()
    )

    shell("scripts/share")

    assert (" -f docker-compose.prod.yml" not in (tmp_path / "commands").read_text()) == is_set


def test_join_warns_of_overrides_and_of_a_changed_name(shell, tmp_path):
    (tmp_path / "workers").write_text('BROKER="redis"\nLINK_KEYS="a"\nS3_PREFIX="a$$b"\nSHARED_VERSION="1"\n')
    (tmp_path / "env").write_text("BROKER=rabbitmq\nLINK_KEYS=b\nS3_PREFIX='a$b'\nMACHINE_NAME=office pc\n")

    ended = shell("scripts/join 1")

    assert [line.split()[:2] for line in ended.stderr.splitlines()] == [
        ["Warning:", "MACHINE_NAME"],
        ["Warning:", "BROKER"],
    ]
    assert "Workers on office-pc: 1." in ended.stdout

"""What scripts/backup and scripts/restore refuse.

Compose only reads its files; a stand-in notes its other commands.
"""

import os
import subprocess

import pytest

from tests.support.deployment.docker_engine import ROOT
from tests.support.servers.programs import from_conda_forge

pytestmark = pytest.mark.slow

DOCKER = """#!/bin/sh
case "$*" in
    *" config") shift; exec "$REAL_COMPOSE" "$@" ;;
    *"copy()"*) printf picture > "$HERE/last night/objects/one" ;;
    *" secrets check") [ -z "$NO_CERTIFICATE" ] ;;
    *" pg_restore "*keycloak*) [ -z "$REFUSED_DUMP" ] ;;
    *" claim-bucket --force") touch "$HERE/claimed" ;;
    *" down") touch "$HERE/changed" ;;
    *) echo something ;;
esac
"""


@pytest.fixture
def script(tmp_path):
    compose = from_conda_forge("docker-compose", "5.5.1") / "docker-compose"
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o700)
    (tmp_path / "env").write_text("RETENTION_DAYS=30\n")
    own = {
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
        "HERE": tmp_path,
        "ENV_FILE": tmp_path / "env",
        "REAL_COMPOSE": compose,
    }

    def run(name, *options, status=0, **environment):
        command = [ROOT / "scripts" / name, *options, tmp_path / "last night"]
        ended = subprocess.run(command, env=os.environ | own | environment, capture_output=True, text=True)
        assert ended.returncode == status, ended.stderr
        return ended.stdout + ended.stderr

    return run


def test_a_truncated_picture_is_noticed(script, tmp_path):
    script("backup")
    (tmp_path / "last night/objects/one").write_text("pic")
    assert "damaged" in script("restore", "--replace", status=1)
    assert not (tmp_path / "changed").exists()


def test_only_a_stack_with_the_backups_settings_is_replaced(script, tmp_path):
    script("backup")
    for name in ("COMPOSE_PROJECT_NAME", "S3_BUCKET_NAME", "S3_PREFIX", "RETENTION_DAYS", "TRASH_DAYS", "AUDIT_DAYS"):
        (tmp_path / "env").write_text(f"RETENTION_DAYS=30\n{name}=7\n")
        assert f"{name} is 7" in script("restore", "--replace", status=1)
    assert not (tmp_path / "changed").exists()

    (tmp_path / "env").write_text('export RETENTION_DAYS="30" # a month\nCOMPOSE_PROJECT_NAME=image-processor\n')
    assert "Replacing the data of the stack image-processor." in script("restore", "--replace")
    (tmp_path / "env").unlink()
    assert "Replacing the data of the stack trial." in script("restore", "--replace", COMPOSE_PROJECT_NAME="trial")


@pytest.mark.parametrize(("name", "lacking"), [("MINIO_ENDPOINT", "pictures"), ("POSTGRES_URL", "database")])
def test_a_backup_without_the_data_is_no_success(script, tmp_path, name, lacking):
    (tmp_path / "own.yml").write_text(f"services:\n  gateway:\n    environment:\n      {name}: other.invalid\n")
    assert f"lacks the {lacking}," in script(
        "backup", status=3, COMPOSE_FILE=f"docker-compose.prod.yml:{tmp_path}/own.yml"
    )


def test_a_restore_without_the_certificate_changes_nothing(script, tmp_path):
    (tmp_path / "env").write_text("TLS_CERT_FILE=/etc/shop/chain.pem\n")
    script("backup")
    (tmp_path / "env").unlink()

    assert "/etc/shop/chain.pem" in script("restore", "--replace", status=1, NO_CERTIFICATE="1")
    assert not (tmp_path / "changed").exists()
    assert not (tmp_path / "env").exists()


def test_a_dump_that_postgresql_refuses_leaves_the_stack_running(script, tmp_path):
    script("backup")
    said = script("restore", "--replace", status=1, REFUSED_DUMP="1")
    assert not (tmp_path / "changed").exists()
    assert "keycloak.dump" in said


def test_a_restore_claims_only_the_stacks_own_store(script, tmp_path):
    script("backup")
    (tmp_path / "own.yml").write_text("services:\n  gateway:\n    environment:\n      MINIO_ENDPOINT: other.invalid\n")

    said = script("restore", "--replace", COMPOSE_FILE=f"docker-compose.prod.yml:{tmp_path}/own.yml")
    assert "claim-bucket" in said
    assert not (tmp_path / "claimed").exists()
    script("restore", "--replace")
    assert (tmp_path / "claimed").exists()


def test_a_restore_says_that_old_secrets_are_back(script):
    script("backup")
    assert "scripts/rotate" in script("restore", "--replace")

"""The four commands that the project began with, on a stack of their own."""

import json
import os
import subprocess

import pytest

from tests.support.deployment.docker_engine import ROOT, ProductionStack, engine_is_running

pytestmark = pytest.mark.timeout(1800)

# Only the ports differ from the original.
COMMANDS = r"""
docker compose -f docker-compose.prod.yml up -d --build
bash scripts/setup_keycloak.sh
TOKEN=$(curl -fsS -d grant_type=password -d client_id=api-gateway-client -d username=user -d password=password \
  http://localhost:$KEYCLOAK_PORT/realms/ImageProcessor/protocol/openid-connect/token |
  grep -o '"access_token":"[^"]*' | cut -d'"' -f4)
curl -fsS -X POST -H "Authorization: Bearer $TOKEN" -F image=@samples/sample.jpg http://localhost:$GATEWAY_PORT/api/v1/upload
"""
SCRIPT_VARIABLES = ("KEYCLOAK_", "GATEWAY_PUBLIC_URL")


@pytest.fixture
def new_stack():
    if not engine_is_running():
        pytest.skip("no Docker engine with docker compose answers")
    stack = ProductionStack()
    yield stack
    stack.close()


def test_the_original_instructions_work_without_a_pause(new_stack):
    environment = {name: value for name, value in os.environ.items() if not name.startswith(SCRIPT_VARIABLES)}
    environment |= new_stack.environment | {"COMPOSE_ENV_FILES": str(new_stack.env_file)}

    ended = subprocess.run(
        ["bash", "-eo", "pipefail", "-c", COMMANDS],
        cwd=ROOT,
        env=environment,
        capture_output=True,
        text=True,
        timeout=1500,
    )

    assert ended.returncode == 0, ended.stdout[-2000:] + ended.stderr[-2000:]
    upload = json.loads(ended.stdout.splitlines()[-1])
    token = new_stack.token("ImageProcessor", "api-gateway-client", "user", "password")
    [image] = new_stack.wait_for({"Authorization": f"Bearer {token}"}, [upload["id"]])
    assert image["status"] == "completed"
    assert "Made the demo user" in ended.stdout
    assert new_stack.secret("keycloak_admin_password") not in ended.stdout + ended.stderr
    for username in ("other", "admin-user"):
        with pytest.raises(AssertionError, match="Invalid user credentials"):
            new_stack.token("ImageProcessor", "api-gateway-client", username, "password")

    again = new_stack.script("setup_keycloak.sh")

    assert again.returncode == 0, again.stderr
    assert "nothing was missing" in again.stdout
    assert "already has `user`" in again.stdout

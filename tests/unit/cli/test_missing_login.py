"""What a command says without a login, in a container that reaches the gateway but not the issuer's public address."""

import httpx
import pytest

from tests.support.running.commands import run_command

URL = "http://localhost:3000"


@pytest.fixture(autouse=True)
def gateway_alone(monkeypatch):
    async def respond(_, request):
        if request.url.port != 3000:
            raise httpx.ConnectError("refused", request=request)
        realm = {"flows": {"password": {"tokenUrl": "http://localhost:8080/token"}}}
        return httpx.Response(200, json={"components": {"securitySchemes": {"realm": realm}}})

    monkeypatch.setattr(httpx.AsyncHTTPTransport, "handle_async_request", respond)
    for name in ("IMAGE_PROCESSOR_KEY", "KEYCLOAK_PASSWORD"):
        monkeypatch.delenv(name, raising=False)


@pytest.mark.parametrize(
    ("command", "key"), [("accounts list", "an admin's API key"), ("purge /s/a/b.jpg", "an API key")]
)
def test_a_command_without_a_login_asks_for_a_key(command, key):
    ended = run_command(*command.split(), "--url", URL)

    assert ended.returncode == 1
    assert f"needs {key}" in ended.stderr
    assert "8080" not in ended.stderr


@pytest.mark.parametrize(
    ("options", "port"), [(f"--url {URL} --user alice", "8080"), ("--url http://localhost:3001", "3001")]
)
def test_other_failures_name_the_address(options, port):
    ended = run_command("accounts", "list", *options.split())

    assert port in ended.stderr
    assert "API key" not in ended.stderr

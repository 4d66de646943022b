"""`--port 0` takes a free port and prints its address, and `token` finds a `standalone` on any port."""

import re
import socket
from contextlib import ExitStack
from uuid import uuid4

import httpx
import pytest

from cli.api import api_client
from tests.support.polling import wait_until
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedProcess

pytestmark = pytest.mark.slow


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Starts a command on port 0 in `tmp_path`, and returns the address once it responds."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    with ExitStack() as running:

        def start(command, data):
            process = ForkedProcess([command, "--port", "0", "--data", data], {}, tmp_path / f"{data}.log")
            running.callback(process.kill)
            address = wait_until(process.log.read_text, "the address", 60).splitlines()[0]
            assert re.fullmatch(r"http://localhost:\d+", address), process.log.read_text()
            assert httpx.get(f"{address}/health", timeout=60, trust_env=False).is_success
            return address

        yield start


@pytest.fixture
def token(tmp_path, monkeypatch):
    """Runs `token` in `tmp_path`, with nothing on the usual port. It fails before it would ask Keycloak."""
    fetch_token = api_client.fetch_token

    def fetch_from_service(settings, url, login):
        assert url != settings.issuer
        return fetch_token(settings, url, login)

    monkeypatch.setattr(api_client, "fetch_token", fetch_from_service)
    monkeypatch.delenv("KEYCLOAK_URL", raising=False)
    with socket.socket() as usual:
        usual.bind(("127.0.0.1", 0))
        yield lambda: run_command("token", environment={"GATEWAY_PORT": str(usual.getsockname()[1])}, cwd=tmp_path)


def test_serve_needs_no_url_on_a_free_port(start, tmp_path):
    address = start("serve", "data")

    signed = run_command("sign", "--data", "data", str(uuid4()), "resize:9", cwd=tmp_path)

    assert signed.stdout.startswith(f"{address}/")


@pytest.mark.parametrize("data", ["data", "elsewhere"])
def test_token_finds_the_standalone_that_was_started_here(start, token, data):
    address = start("standalone", data)

    headers = {"Authorization": f"Bearer {token().stdout.strip()}"}

    assert httpx.get(f"{address}/api/v1/images", headers=headers, trust_env=False).status_code == 200


def test_token_asks_which_of_several_is_meant(start, token):
    addresses = [start("standalone", data) for data in ("one", "two")]

    ended = token()

    assert ended.returncode == 2
    assert all(each in ended.stderr for each in [*addresses, "--url"])

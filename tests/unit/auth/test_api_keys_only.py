"""API_KEYS_ONLY: the full stack without an issuer of tokens."""

import httpx
import pytest

from cli.server.doctor.examine_network import examine_encryption
from common.config.settings import load
from common.errors import Unauthorized, WrongConfiguration
from common.wiring import open_ports
from gateway.app import create_app
from tests.support.api.gateway import World, unavailable
from tests.support.running.commands import run_command


@pytest.mark.slow
async def test_readiness_the_page_and_the_docs_name_no_issuer(monkeypatch):
    world = World(api_keys_only=True)
    monkeypatch.setattr(world.tokens, "check", unavailable)
    transport = httpx.ASGITransport(create_app(world.settings, world.ports))
    async with httpx.AsyncClient(transport=transport, base_url="http://gateway", trust_env=False) as http:
        ready = (await http.get("/health/ready")).json()
        pages = [await http.get(path) for path in ("/", "/docs", "/openapi.json")]

    assert ready["status"] == "ok"
    assert "identity_provider" not in ready["checks"]
    assert "&quot;issuer&quot;: null" in pages[0].text
    for page in pages:
        assert page.status_code == 200
        assert "localhost:8080" not in page.text + str(page.headers)


async def test_a_token_is_refused_without_asking_anybody():
    async with open_ports(load(_env_file=None, api_keys_only=True)) as ports:
        with pytest.raises(Unauthorized, match="only API keys"):
            await ports.tokens.verify("a.b.c")


async def test_the_doctor_does_not_judge_keycloaks_address():
    found = await examine_encryption(load(_env_file=None, api_keys_only=True, keycloak_url="http://keycloak:8080"))

    assert "KEYCLOAK_URL" not in found.detail


def test_the_token_command_sends_no_password(tmp_path):
    ended = run_command("token", environment={"API_KEYS_ONLY": "true"}, cwd=tmp_path)

    assert (ended.returncode, "keys add" in ended.stderr) == (1, True)


def test_it_contradicts_an_issuer():
    with pytest.raises(WrongConfiguration, match="API_KEYS_ONLY"):
        load(_env_file=None, api_keys_only=True, oidc_issuer="https://login.example.com", oidc_audience="api")

"""What an operator chooses for the production stack: settings, gateways, TLS and the broker."""

import re
import ssl

import httpx
import pytest
import trustme

from tests.support.deployment.docker_engine import docker
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until

pytestmark = pytest.mark.timeout(900)


@pytest.mark.parametrize("service", ["gateway", "worker"])
def test_a_setting_of_the_env_file_arrives_or_the_program_says_that_it_does_not(stack, service):
    source = "from common.config.settings import load; print(load().max_attempts)"
    log = stack.compose("logs", service)

    assert stack.run_python(stack.containers(service)[0], source).strip() == "7"
    assert {"REDIS_URL", "GATEWAY_HOST", "RETENSION_DAY"} == set(re.findall(r"([A-Z_]+) in .*has no effect", log))


def test_nginx_has_no_rights(stack):
    status = docker("exec", stack.containers("nginx")[0], "cat", "/proc/1/status")

    assert "Uid:\t101\t101" in status
    assert "CapBnd:\t0000000000000000" in status


def test_a_second_gateway_gets_requests_and_can_go_again(stack):
    def gateways_in_use():
        for _ in range(20):
            stack.http.get("/health").raise_for_status()
        return set(re.findall(r'"upstream":"([\d.]+):3000"', stack.compose("logs", "--tail=20", "nginx")))

    stack.up("--no-deps", "--scale", "gateway=2", "gateway")
    wait_until(lambda: len(gateways_in_use()) == 2, "both gateways to answer")
    stack.up("--no-deps", "gateway")
    wait_until(lambda: len(gateways_in_use()) == 1, "one gateway to answer")


def test_tls_works_with_a_key_that_only_its_owner_can_read(stack, tmp_path, monkeypatch):
    authority = trustme.CA()
    trust = ssl.create_default_context()
    authority.configure_trust(trust)
    issued = authority.issue_cert("localhost")
    for name, pem in {"TLS_CERT_FILE": issued.cert_chain_pems[0], "TLS_KEY_FILE": issued.private_key_pem}.items():
        (tmp_path / name).touch(0o600)
        pem.write_to_path(tmp_path / name)
        monkeypatch.setitem(stack.environment, name, str(tmp_path / name))

    try:
        stack.up("--no-deps", "secrets", "nginx")
        for port, path in {"GATEWAY_PORT": "health", "KEYCLOAK_PORT": "realms/ImageProcessor"}.items():
            assert (
                httpx.get(f"https://localhost:{stack.ports[port]}/{path}", verify=trust, timeout=30).status_code == 200
            )
    finally:
        monkeypatch.undo()
        stack.up("--no-deps", "secrets", "nginx")


def test_with_a_public_address_only_the_consoles_port_lets_keycloaks_admin_in(stack, monkeypatch):
    monkeypatch.setitem(stack.environment, "KEYCLOAK_PUBLIC_URL", "https://id.example.com")
    path = "/realms/master/protocol/openid-connect/token"
    password = stack.secret("keycloak_admin_password")
    form = {"grant_type": "password", "client_id": "admin-cli", "username": "admin", "password": password}

    try:
        stack.up("--no-deps", "nginx")
        for port, status in {"KEYCLOAK_PORT": 404, "KEYCLOAK_CONSOLE_PORT": 200}.items():
            assert (
                httpx.post(f"http://127.0.0.1:{stack.ports[port]}{path}", data=form, timeout=30).status_code == status
            )
    finally:
        monkeypatch.undo()
        stack.up("--no-deps", "nginx")


@pytest.fixture(scope="module")
def switched(stack):
    yield stack
    del stack.files[1:]
    stack.up("--remove-orphans")


@pytest.mark.parametrize("broker", ["redis", "kafka"])
def test_three_workers_share_the_work_of_another_broker(switched, broker):
    stack = switched
    stack.files[1:] = [f"compose/{broker}.yml"]
    stack.up("--scale", "worker=3")
    user = stack.as_user()

    images = stack.wait_for(user, stack.upload(user, [photo_jpeg(2400, 1600)] * 30))

    assert {image["status"] for image in images} == {"completed"}
    workers = stack.containers("worker")
    assert (len(workers), stack.containers("rabbitmq")) == (3, [])
    assert len([worker for worker in workers if stack.completed_by(worker)]) > 1
    assert stack.http.get("/health/ready").json()["status"] == "ok"
    refused = stack.compose(
        "exec", "-T", "redis", "sh", "-c", "REDISCLI_AUTH=$(cat /run/secrets/password) redis-cli acl log"
    )
    assert not refused.strip()

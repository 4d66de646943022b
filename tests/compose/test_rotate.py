"""scripts/rotate on the production stack.

The tests build on each other, and the last restores a backup from before them.
"""

import os
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from threading import Event
from types import SimpleNamespace
from uuid import uuid4

import httpx
import pytest

from tests.support.deployment.docker_engine import ROOT

pytestmark = pytest.mark.timeout(1200)

PHOTO = (ROOT / "samples/sample.jpg").read_bytes()
CHECKED = "the new value works, and the old one is refused"
USERS = {"keycloak_admin_password": ("master", "admin"), "administrator_password": ("ImageProcessor", "administrator")}


def output_of(ended):
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout + ended.stderr


def secrets_of(stack):
    return dict(line.split() for line in stack.compose("run", "--rm", "-T", "secrets", "show").splitlines())


def ask_for_token(stack, name, **form):
    url = f"{stack.keycloak}/realms/{USERS[name][0]}/protocol/openid-connect/token"
    return httpx.post(url, data={"client_id": "admin-cli", **form}, timeout=60)


def log_in(stack, name, password):
    return ask_for_token(stack, name, grant_type="password", username=USERS[name][1], password=password)


@contextmanager
def traffic(stack):
    """Uploads meanwhile, and then checks that each accepted image is completed."""
    accepted = []
    stop = Event()
    # A token could expire meanwhile.
    api_key = stack.compose("exec", "-T", "gateway", "image-processor", "keys", "add", f"traffic-{uuid4().hex[:8]}")
    user = {"Authorization": f"Bearer {api_key.strip()}"}

    def upload():
        while not stop.wait(2):
            with suppress(httpx.TransportError):
                response = stack.http.post("/api/v1/upload", headers=user, files={"image": ("a.jpg", PHOTO)})
                if response.status_code == 202:
                    accepted.append(response.json()["id"])

    with ThreadPoolExecutor(1) as threads:
        uploads = threads.submit(upload)
        try:
            yield
        finally:
            stop.set()
        uploads.result()
    assert {image["status"] for image in stack.wait_for(user, accepted, 280)} == {"completed"}
    assert len({stack.content(user, image_id) for image_id in accepted}) == 1


def kill_rotation_at(stack, text):
    command = [ROOT / "scripts/rotate", "--all", "--yes"]
    environment = os.environ | stack.environment
    with subprocess.Popen(
        command, env=environment, stdout=subprocess.PIPE, text=True, start_new_session=True
    ) as script:
        assert any(text in line for line in script.stdout)
        os.killpg(script.pid, signal.SIGKILL)


@pytest.fixture(scope="module", autouse=True)
def before(stack, tmp_path_factory):
    user = stack.as_user()
    backup = tmp_path_factory.mktemp("backup")
    [image] = stack.wait_for(user, stack.upload(user, [PHOTO]))
    output_of(stack.script("backup", backup))
    return SimpleNamespace(backup=backup, image=image, secrets=secrets_of(stack))


def test_nothing_changes_without_a_yes(stack, before):
    command = [ROOT / "scripts/rotate", "app_redis_password"]
    ended = subprocess.run(command, env=os.environ | stack.environment, input="n\n", capture_output=True, text=True)

    assert "It restarts: redis worker." in ended.stdout, ended.stderr
    assert (ended.returncode, secrets_of(stack)) == (1, before.secrets)


def test_no_request_fails_while_rabbitmq_is_stopped(stack, before):
    def start_times():
        return [
            stack.inspect(each)["State"]["StartedAt"]
            for service in ("gateway", "worker")
            for each in stack.containers(service)
        ]

    started = start_times()
    statuses = []
    stack.compose("stop", "rabbitmq")
    try:
        user = stack.as_user()
        with ThreadPoolExecutor(1) as thread:
            rotation = thread.submit(stack.script, "rotate", "link_keys", "--yes")
            while not rotation.done():
                statuses.append(stack.http.get(f"/api/v1/images/{before.image['id']}", headers=user).status_code)
                statuses.append(stack.http.get(before.image["result"]["url"]).status_code)
                time.sleep(0.2)  # bounds the load
    finally:
        stack.up("--no-deps", "--no-recreate", "rabbitmq")

    assert set(statuses) == {200}
    assert rotation.result().returncode == 1
    assert "aren't healthy: rabbitmq." in rotation.result().stderr
    assert (start_times(), secrets_of(stack)) == (started, before.secrets)


def test_killed_rotation_is_finished_by_the_next_run(stack, before):
    sessions = {name: log_in(stack, name, before.secrets[name]).json()["refresh_token"] for name in USERS}

    with traffic(stack):
        kill_rotation_at(stack, "Restarting: worker")
        output = output_of(stack.script("rotate", "--all", "--yes"))

    after = secrets_of(stack)
    assert {name for name in after if after[name] == before.secrets[name]} == {"link_keys"}
    assert {name for name in after if f"\n{name}: {CHECKED}" not in output} <= {"link_keys", "grafana_password"}
    for name, token in sessions.items():
        assert log_in(stack, name, after[name]).is_success
        assert log_in(stack, name, before.secrets[name]).is_client_error
        assert ask_for_token(stack, name, grant_type="refresh_token", refresh_token=token).is_client_error
    logs = output + stack.compose("logs")
    assert not [name for name in after if after[name] in logs or before.secrets[name] in logs]


def test_passwords_that_were_changed_in_a_console_are_replaced(stack):
    name = "keycloak_admin_password"
    users = f"{stack.keycloak}/admin/realms/master/users"

    def as_admin():
        return {"Authorization": f"Bearer {log_in(stack, name, stack.secret(name)).json()['access_token']}"}

    [admin] = httpx.get(users, headers=as_admin(), timeout=60).json()
    credential = {"type": "password", "value": "by-hand"}
    httpx.put(
        f"{users}/{admin['id']}/reset-password", headers=as_admin(), json=credential, timeout=60
    ).raise_for_status()
    stack.compose("exec", "-T", "rabbitmq", "rabbitmqctl", "change_password", "image_processor", "by-hand")

    assert output_of(stack.script("rotate", "--yes", name, "rabbitmq_password")).count(CHECKED) == 2

    assert [user["username"] for user in httpx.get(users, headers=as_admin(), timeout=60).json()] == ["admin"]
    assert log_in(stack, name, "by-hand").is_client_error


def test_old_links_work_until_their_key_is_dropped(stack, before):
    with stack.without_outage():
        output_of(stack.script("rotate", "link_keys", "--yes"))
    [image] = stack.wait_for(stack.as_user(), [before.image["id"]])
    links = before.image["result"]["url"], image["result"]["url"]

    def statuses():
        """Asks the gateway itself, because nginx may have cached the pictures."""
        urls = [f"http://127.0.0.1:3000{httpx.URL(link).path}" for link in links]
        source = f"import httpx; print(*(httpx.get(url, trust_env=False).status_code for url in {urls}))"
        return stack.run_python(stack.containers("gateway")[0], source).split()

    assert statuses() == ["200", "200"]
    with stack.without_outage():
        assert CHECKED in output_of(stack.script("rotate", "--drop-old", "--yes"))
    assert statuses() == ["403", "200"]


def test_earlier_backup_restores_with_its_secrets_after_a_change_of_the_collation(stack, before):
    outdate = "UPDATE pg_database SET datcollversion = '1.0' WHERE datname = 'template1'"
    stack.compose("exec", "-T", "postgres", "psql", "-U", "postgres", "-c", outdate)

    output_of(stack.script("restore", "--replace", before.backup))

    assert "Quarkus augmentation" not in stack.compose("logs", "keycloak"), "the new container has built Keycloak again"
    assert secrets_of(stack) == before.secrets
    assert all(log_in(stack, name, before.secrets[name]).is_success for name in USERS)
    user = stack.as_user()
    [new] = stack.wait_for(user, stack.upload(user, [PHOTO]))
    assert httpx.get(before.image["result"]["url"], timeout=30).content == stack.content(user, new["id"])
    console = f"http://127.0.0.1:{stack.ports['RABBITMQ_CONSOLE_PORT']}/api/whoami"
    assert httpx.get(console, auth=("image_processor", before.secrets["rabbitmq_password"]), timeout=30).is_success

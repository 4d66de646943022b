"""`scripts/share` and `scripts/join`, as two projects that meet only at the address of a bridge that the test makes."""

import json
import os
import re
import socket
import subprocess
import sys
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_address
from threading import Thread

import httpx
import pytest

from tests.support.deployment.docker_engine import ROOT, ProductionStack, docker, engine_is_running
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until

pytestmark = [
    pytest.mark.timeout(900),
    pytest.mark.skipif(sys.platform != "linux", reason="needs the bridge's address"),
]
PORTS = (5432, 5672, 6379, 9000)
AWKWARD = 'a="$HOME \\n é # $$"\nb=${X}\\d'


class Website(BaseHTTPRequestHandler):
    """An origin, and a receiver of webhooks."""

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(photo_jpeg(640, 480))

    def do_POST(self):
        self.server.events.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()


def nginx_with_stream():
    """The official image has that module built in.

    Debian's build has a package for it.
    """
    image = os.getenv("NGINX_IMAGE", "nginx:stable")
    if "stream=dynamic" not in docker("run", "--rm", "--entrypoint=sh", image, "-c", "nginx -V 2>&1"):
        return image
    recipe = f"FROM {image}\nRUN apt-get update && apt-get install -y --no-install-recommends libnginx-mod-stream"
    subprocess.run(["docker", "build", "-t", "nginx-with-stream", "-"], input=recipe, text=True, check=True)
    return "nginx-with-stream"


class Machines(ProductionStack):
    def __init__(self, folder):
        super().__init__()
        self.file = folder / "workers.env"
        self.second_env = folder / "second.env"
        self.second_env.write_text("MACHINE_NAME=second\n")
        self.files.append("compose/api-keys.yml")
        self.environment |= {
            "WORKERS_FILE": str(self.file),
            "COMPOSE_FILE": ":".join(self.files),
            "NGINX_IMAGE": nginx_with_stream(),
        }

    def join(self, count):
        variables = {
            "COMPOSE_PROJECT_NAME": self.project,
            "WORKERS_FILE": str(self.file),
            "ENV_FILE": str(self.second_env),
        }
        return subprocess.run(
            [ROOT / "scripts/join", str(count)], env=os.environ | variables, capture_output=True, text=True
        )

    def remote_workers(self):
        return docker("compose", "-p", f"{self.project}-workers", "ps", "-q", "worker").split()

    def command(self, *arguments):
        return self.compose("exec", "-T", "gateway", "image-processor", *arguments).strip()

    def open_ports(self):
        def is_open(port):
            with socket.socket() as probe:
                return probe.connect_ex((self.address, port)) == 0

        return tuple(filter(is_open, PORTS))

    @contextmanager
    def edited(self, pattern, replacement):
        text = self.file.read_text()
        self.file.write_text(re.sub(pattern, replacement, text))
        try:
            yield
        finally:
            self.file.write_text(text)


def succeeded(done):
    assert done.returncode == 0, done.stderr
    return done.stderr


def refused(done):
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stderr


@pytest.fixture(scope="module")
def machines(tmp_path_factory):
    if not engine_is_running():
        pytest.skip("no Docker engine with docker compose answers")
    both = Machines(tmp_path_factory.mktemp("machines"))
    bridge = docker("network", "create", f"{both.project}-bridge").strip()
    both.address = docker("network", "inspect", bridge, "-f", "{{(index .IPAM.Config 0).Gateway}}").strip()
    both.unused_address = str(ip_address(both.address) + 9)
    with ThreadingHTTPServer((both.address, 0), Website) as website:
        Thread(target=website.serve_forever).start()
        both.website = f"http://{both.address}:{website.server_port}/"
        both.events = []
        website.events = both.events
        sources = json.dumps({"site": {"origin": both.website, "public": True}}, indent=1)
        both.env_file.write_text(
            f"SOURCES='{sources}'\nWEBHOOK_HOSTS={both.address}\nOTEL_NOTE='{AWKWARD}'\nKEYCLOAK_ADMIN_PASSWORD=of-the-operator\n"
            "RESTIC_PASSWORD=of-the-operator\nRENDER_SECONDS=15\nLEASE_SECONDS=30"
        )
        try:
            both.up("--build")
            assert (both.containers("forwarder"), both.open_ports()) == ([], ())
            both.user = {"Authorization": f"Bearer {both.command('keys', 'add', 'shop')}"}
            succeeded(both.script("share", both.address))
            assert "Warning" not in succeeded(both.join(2))
            yield both
        finally:
            website.shutdown()
            both.join(0)
            both.close()
            docker("network", "rm", bridge)


def test_the_file_has_the_programs_secrets_and_no_administrators(machines):
    text = machines.file.read_text()
    secrets = machines.compose("run", "--rm", "-T", "secrets", "show")
    found = {name for name, value in map(str.split, secrets.splitlines()) if value in text}

    assert found == {"link_keys", *(f"app_{each}_password" for each in ("database", "redis", "rabbitmq", "minio"))}
    assert "of-the-operator" not in text
    assert machines.file.stat().st_mode & 0o777 == 0o600
    worker = machines.inspect(machines.remote_workers()[0])
    assert f"OTEL_NOTE={AWKWARD}" in worker["Config"]["Env"]
    assert not [value for value in secrets.split()[1::2] if value in json.dumps(worker)]


def test_the_projects_share_nothing_but_four_ports_of_one_address(machines):
    worker, forwarder = map(machines.inspect, (machines.remote_workers()[0], *machines.containers("forwarder")))
    used = [*worker["NetworkSettings"]["Networks"], *(each["Name"] for each in worker["Mounts"])]
    published = [each for bindings in forwarder["HostConfig"]["PortBindings"].values() for each in bindings]

    assert all(name.startswith(f"{machines.project}-workers_") for name in used)
    assert {(each["HostIp"], int(each["HostPort"])) for each in published} == {
        (machines.address, port) for port in PORTS
    }


def test_the_second_machine_does_all_kinds_of_work(machines):
    http = machines.http
    user = machines.user
    machines.compose("stop", "worker")
    http.post("/api/v1/webhooks", headers=user, json={"url": machines.website}).raise_for_status()

    [image] = machines.wait_for(user, machines.upload(user, [photo_jpeg(1200, 800)]))
    link = http.post(f"/api/v1/images/{image['id']}/links", headers=user, json={"processing": "resize:99"}).json()[
        "url"
    ]

    assert image["status"] == "completed"
    assert httpx.get(link, timeout=60).headers["Content-Type"] == "image/jpeg"
    assert http.get("/s/site/a.jpg?w=320").headers["Content-Type"] == "image/jpeg"
    wait_until(lambda: image["id"] in [event["data"]["id"] for event in machines.events], "the webhook", 60)
    workers = json.loads(machines.command("status", "--json"))["workers"]
    assert [(each["host"], each["is_sandboxed"]) for each in workers] == [("second", True)] * 2
    assert "no effect" not in docker("compose", "-p", f"{machines.project}-workers", "logs") + machines.compose(
        "logs", "gateway"
    )


def test_mistakes_say_what_to_do_and_leave_the_workers_running(machines):
    workers = machines.remote_workers()

    assert "`ip address`" in refused(machines.script("share", machines.unused_address))
    assert machines.open_ports() == PORTS
    with machines.edited("SHARED_ADDRESS=.*", f"SHARED_ADDRESS={machines.unused_address}"):
        assert "private network is up" in refused(machines.join(1))
    with machines.edited("[0-9a-f]{48}", "ab" * 24), machines.edited("SHARED_VERSION=.*", "SHARED_VERSION=0.1.0"):
        said = refused(machines.join(1))
    assert said.count("secrets in workers.env may be old") == 4, said
    assert re.search("Warning: .* 0.1.0", said)
    assert machines.remote_workers() == workers


def test_killing_the_second_machine_during_a_backlog_loses_nothing(machines):
    user = machines.user
    workers = machines.remote_workers()
    machines.compose("stop", "worker")
    ids = machines.upload(user, [photo_jpeg(2400, 1600)] * 24, processing="blur:9|format:webp")

    wait_until(
        lambda: machines.http.get("/api/v1/images?status=processing", headers=user).json()["items"], "a running job", 60
    )
    docker("kill", *workers)
    machines.up()

    images = machines.wait_for(user, ids, 300)
    assert {image["status"] for image in images} == {"completed"}
    assert max(image["attempts"] for image in images) > 1
    assert len({machines.content(user, each) for each in ids}) == 1


def test_the_ports_outlast_an_upgrade_until_they_are_closed(machines):
    succeeded(machines.script("upgrade"))
    assert machines.open_ports() == PORTS
    copy = machines.file.read_text()

    succeeded(machines.script("share", "--close"))

    assert machines.open_ports() == ()
    assert machines.env_file.read_text().endswith("LEASE_SECONDS=30\n")
    machines.file.write_text(copy)
    assert "is closed. Run scripts/share" in refused(machines.join(1))


def test_the_first_machine_starts_without_its_private_address(machines, monkeypatch):
    monkeypatch.setitem(machines.environment, "SHARED_ADDRESS", machines.unused_address)
    machines.compose("stop", "nginx", "gateway", "worker")

    with pytest.raises(AssertionError, match="forwarder"):
        machines.up()

    machines.up("--no-deps", "--no-recreate", "gateway")  # only waits
    wait_until(lambda: machines.http.get("/health").is_success, "the proxy", 60)
    [image] = machines.wait_for(machines.user, machines.upload(machines.user, [photo_jpeg(640, 480)]))
    assert image["status"] == "completed"

"""Both set-ups of docs/guides/platforms.md, with its variables.

The containers can write only to a /tmp in memory.
"""

import io
import re
import subprocess
from contextlib import suppress
from uuid import uuid4

import httpx
import pytest
from PIL import Image

from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.deployment.docker_engine import ROOT, docker, engine_is_running
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until

pytestmark = pytest.mark.timeout(1500)

PUBLIC_URL = "https://images.example.com"
PASSWORD = uuid4().hex
# The guide's placeholders. The services here have no TLS.
REPLACEMENTS = {
    "SIGNING_KEY": uuid4().hex * 2,
    "PASSWORD": PASSWORD,
    "https://www.example.com": "http://origin:8000",
    "https://s3.example.com": "http://s3:9000",
    "db.example.com": "db",
    "redis.example.com": "redis",
    "?sslmode=verify-full": "",
    "rediss:": "redis:",
}
CONFINED = ("--read-only", "--tmpfs=/tmp", "--cap-drop=ALL", "--env=PORT=8080", "--env=AWS_EC2_METADATA_DISABLED=true")


def options_of(heading):
    """Returns Docker's options for the guide's common variables, and for those below the heading."""
    guide = (ROOT / "docs/guides/platforms.md").read_text()
    text = "".join(re.search(r"```ini\n(.*?)```", part, re.S)[1] for part in (guide, guide.split(f"## {heading}\n")[1]))
    for placeholder, value in REPLACEMENTS.items():
        text = text.replace(placeholder, value)
    assert "example.com" not in text.replace(PUBLIC_URL, "")
    return [*CONFINED, *(f"--env={line}" for line in text.splitlines())]


class Platform:
    """Containers on a network of their own."""

    def __init__(self):
        self.network = f"platform-test-{uuid4().hex[:8]}"
        self.options = f"--network={self.network}", f"--label={self.network}"
        docker("network", "create", self.network)

    def start(self, host, *arguments, port=8080):
        options = "--detach", "--no-healthcheck", f"--network-alias={host}", f"--publish=127.0.0.1::{port}"
        return docker("run", *self.options, *options, *arguments).strip()

    def run(self, *arguments):
        return docker("run", "--rm", "--no-healthcheck", *self.options, *arguments, seconds=300).strip()

    def close(self):
        for container in docker("ps", "--all", "--quiet", f"--filter=label={self.network}").split():
            subprocess.run(["docker", "logs", "--tail=30", container], check=False)  # pytest shows it after a failure
            docker("rm", "--force", "--volumes", container)
        docker("network", "rm", self.network)


def address_when_ready(container, path="/health/ready"):
    address = f"http://{docker('port', container).split()[-1]}"

    def is_ready():
        with suppress(httpx.TransportError):
            return http.get(address + path).is_success

    with httpx.Client() as http:
        wait_until(is_ready, f"{path} of {container}", 240)
    return address


def stop_cleanly(container, signal):
    docker("kill", f"--signal={signal}", container)
    assert docker("wait", container).strip() == "0"
    log = subprocess.check_output(["docker", "logs", container], stderr=subprocess.STDOUT, text=True)
    assert not re.search("PORT is|new signing key|has no effect|Traceback", log), log


def width_of(response):
    return Image.open(io.BytesIO(response.raise_for_status().content)).width


@pytest.fixture(scope="module")
def image():
    if not engine_is_running():
        pytest.skip("no Docker engine with docker compose answers")
    tag = f"platform-test-{uuid4().hex[:8]}"
    docker("build", "--file=Dockerfile.worker", f"--tag={tag}", ".", seconds=1200, environment={"DOCKER_BUILDKIT": "1"})
    yield tag
    docker("rmi", tag)


@pytest.fixture
def platform(image):
    platform = Platform()
    yield platform
    platform.close()


def test_replicas_of_serve_share_signed_urls_and_etags(platform, image, tmp_path):
    (tmp_path / "sample.jpg").write_bytes(photo_jpeg(800, 600))
    origin = platform.start("origin", "--user=0", "--entrypoint=python", image, "-m", "http.server", port=8000)
    docker("cp", str(tmp_path), f"{origin}:/app/media")
    program = *options_of("Pictures by URL only"), image
    replicas = [platform.start("serve", *program, "serve") for _ in range(2)]
    unsigned = "/s/shop/sample.jpg?w=400"
    signed = platform.run(
        f"--env=LINK_KEYS={REPLACEMENTS['SIGNING_KEY']}", *CONFINED, image, "sign", PUBLIC_URL + unsigned
    )
    address_when_ready(origin, "/media/sample.jpg")
    first, second = map(address_when_ready, replicas)

    picture = httpx.get(signed.replace(PUBLIC_URL, first), timeout=60)
    assert width_of(picture) == 400
    stop_cleanly(replicas[0], "TERM")

    url = signed.replace(PUBLIC_URL, second)
    assert httpx.get(url, headers={"If-None-Match": picture.headers["ETag"]}, timeout=60).status_code == 304
    assert httpx.get(url, timeout=60).content == picture.content
    assert httpx.get(second + unsigned, timeout=60).status_code == 403
    stop_cleanly(replicas[1], "INT")  # as Fly does


def start_services(platform):
    store_image = re.search(r"MINIO_IMAGE:-(.*?)}", (ROOT / "docker-compose.prod.yml").read_text())[1]
    login = "--env=MINIO_ROOT_USER=images", f"--env=MINIO_ROOT_PASSWORD={PASSWORD}", "--env=MINIO_UPDATE=off"
    store = platform.start("s3", *login, store_image, "server", "/data", port=9000)
    database = platform.start("db", "--env=POSTGRES_USER=images", f"--env=POSTGRES_PASSWORD={PASSWORD}", "postgres:17")
    platform.start("redis", "redis:8", "redis-server", "--requirepass", PASSWORD)
    docker("exec", database, "sh", "-c", "until pg_isready --host=127.0.0.1; do sleep 1; done")
    address_when_ready(store, "/minio/health/ready")


def test_uploads_and_api_keys_outlive_their_gateway(platform, image):
    start_services(platform)
    program = (*options_of("Everything"), image)
    photo = photo_jpeg(800, 600)
    platform.run(*program, "migrate")
    containers = [platform.start(command, *program, command) for command in ("gateway", "gateway", "worker")]
    key = platform.run(*program, "keys", "add", "backend")
    first, second, _ = map(address_when_ready, containers)

    with httpx.Client(
        base_url=first, headers={"Authorization": f"Bearer {key}", "Prefer": "wait=30"}, timeout=60
    ) as http:
        uploaded = http.post(
            "/api/v1/upload", files={"image": photo}, data={"processing": "resize:400"}
        ).raise_for_status()
        path = f"/api/v1/images/{uploaded.json()['id']}"
        link = http.post(f"{path}/links", json={"processing": "resize:200"}).raise_for_status().json()["url"]
        direct = http.post(UPLOADS, json=announcement(photo)).raise_for_status().json()
        sending = direct["upload"] | {"url": direct["upload"]["url"].replace(PUBLIC_URL, first)}
        httpx.request(**sending, content=photo, timeout=60).raise_for_status()
        stop_cleanly(containers[0], "TERM")

        http.base_url = second
        assert width_of(http.get(f"{path}/content")) == 400
        assert width_of(httpx.get(link.replace(PUBLIC_URL, second), timeout=60)) == 200
        assert http.post(direct["links"]["complete"].removeprefix(PUBLIC_URL)).json()["status"] == "completed"
    assert httpx.get(second + path, timeout=60).status_code == 401
    for container in containers[1:]:
        stop_cleanly(container, "INT")

"""From a release to this version and back, by the steps of runbook.md and upgrading.md in docs/operations."""

import io
import os
import subprocess
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest
from PIL import Image

from tests.support.docker_engine import ROOT, ProductionStack, engine_is_running, rollback_file
from tests.support.pictures import png
from tests.support.polling import wait_until
from tests.support.released import LAST_RELEASE, LAST_RELEASE_OF_1
from tests.support.released.beside import within_major_version

pytestmark = pytest.mark.timeout(2400)


def configure(stack):
    stack.env_file.write_text(f"WORKERS=2\nCOMPOSE_FILE={':'.join(stack.files)}\n")


@pytest.fixture
def stack(commit, tmp_path_factory):
    """A stack of the release with that commit, in place of the shared one."""
    if not engine_is_running():
        pytest.skip("no Docker engine with docker compose answers")
    release = tmp_path_factory.mktemp("release")
    archive = subprocess.check_output(["git", "-c", "tar.umask=022", "archive", commit], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", release], input=archive, check=True)
    stack = ProductionStack(release)
    # A reload of nginx closes idle connections, and httpx doesn't repeat a request that meets one.
    stack.http.headers["Connection"] = "close"
    configure(stack)
    try:
        stack.up("--build")
        yield stack
        # pytest shows it after a failure
        print(stack.compose("logs", "--tail=30", "nginx", "gateway", "worker"))  # noqa: T201
    finally:
        stack.close()


class Traffic:
    """Uploads pictures, each in a colour of its own, and follows links.

    No request may fail.
    """

    def __init__(self, stack):
        self.stack = stack
        self.colours = {}
        self.links = {}
        self.next_login = 0

    def user(self):
        if time.monotonic() > self.next_login:
            self.headers, self.next_login = self.stack.as_user(), time.monotonic() + 120
        return self.headers

    def upload(self):
        colour = (*divmod(len(self.colours), 256), 128)
        [image_id] = self.stack.upload(
            self.user(), [png(Image.new("RGB", (320, 240), colour))], processing="resize:160|format:png"
        )
        self.colours[image_id] = colour

    def check_link(self, image_id):
        with Image.open(io.BytesIO(self.stack.http.get(self.links[image_id]).raise_for_status().content)) as picture:
            assert picture.convert("RGB").getcolors() == [(160 * 120, self.colours[image_id])]

    def during(self, *script):
        with ThreadPoolExecutor(1) as thread:
            running = thread.submit(self.stack.script, *script)
            while not running.done():
                self.upload()
                self.check_link(next(reversed(self.links)))
                time.sleep(0.5)  # bounds the load
        assert running.result().returncode == 0, running.result().stdout + running.result().stderr

    def keep_only(self, image_ids):
        """Forgets the images that going back has lost."""
        self.colours = {each: colour for each, colour in self.colours.items() if each in image_ids}
        self.next_login = 0

    def check_all(self):
        """Checks a new upload and all earlier ones, each by the first link that it got."""
        self.upload()
        for image_id in self.colours:
            [image] = self.stack.wait_for(self.user(), [image_id])
            assert image["status"] == "completed", image
            self.links.setdefault(image_id, image["result"]["url"])
            self.check_link(image_id)


def upgrade_to(checkout, stack, traffic):
    stack.checkout = checkout
    traffic.during("upgrade")
    check_programs(stack, traffic)


def check_programs(stack, traffic):
    """Checks that all are of the checkout's version, and that every image works."""
    version = tomllib.loads((stack.checkout / "pyproject.toml").read_text())["project"]["version"]
    source = "from importlib.metadata import version; print(version('image-processor'))"
    for service, count in {"gateway": 1, "worker": 2}.items():
        assert [stack.run_python(each, source).strip() for each in stack.containers(service)] == [version] * count
    traffic.check_all()


def recorded(stack, seconds):
    """Returns Prometheus' samples of the gateways at that time."""
    url = f"http://localhost:{stack.ports['PROMETHEUS_PORT']}/api/v1/query"
    return httpx.get(url, params={"query": 'up{job="gateway"}', "time": seconds}, timeout=30).json()["data"]["result"]


def prometheus_image(stack):
    return stack.inspect(*stack.containers("prometheus"))["Config"]["Image"]


@within_major_version
@pytest.mark.parametrize("commit", [LAST_RELEASE])
def test_an_upgrade_and_a_rollback_under_traffic_lose_nothing(stack, tmp_path):
    stack.up("--no-deps", "prometheus")
    release = stack.checkout
    traffic = Traffic(stack)
    traffic.check_all()
    traffic.during("backup", tmp_path / "backup")
    [sample] = wait_until(lambda: recorded(stack, time.time() - 10), "Prometheus to record the gateway", 120)

    upgrade_to(ROOT, stack, traffic)
    stack.up("--no-deps", "prometheus")
    upgraded = prometheus_image(stack)

    (release / "rollback.yml").write_text(rollback_file())
    stack.files.append("rollback.yml")
    configure(stack)
    upgrade_to(release, stack, traffic)

    # A later `up` needs the file too.
    stack.up()
    stack.up("--no-deps", "prometheus")
    traffic.check_all()
    assert prometheus_image(stack) == upgraded
    assert recorded(stack, sample["value"][0]) == [sample]


def upgrade(stack, *arguments):
    ended = stack.script("upgrade", *arguments)
    return ended.returncode, ended.stdout + ended.stderr


def go_back(stack, release, block, **names):
    """Runs one of the upgrade page's blocks of commands in the release's checkout."""
    section = (ROOT / "docs/operations/upgrading-from-1.md").read_text().partition("### Go back with Compose")[2]
    commands = section.split("```sh\n")[1 + block].partition("```")[0]
    for name, value in names.items():
        commands = commands.replace(name, str(value))
    stack.checkout = release
    environment = os.environ | stack.environment | {"COMPOSE_ENV_FILES": str(stack.env_file)}
    subprocess.run(["bash", "-ec", commands], cwd=release, env=environment, stdin=subprocess.DEVNULL, check=True)


@pytest.mark.parametrize("commit", [LAST_RELEASE_OF_1])
def test_a_major_upgrade_happens_only_on_purpose_and_a_backup_undoes_it(stack, tmp_path):
    release = stack.checkout
    stack.environment["DUMP_DIR"] = str(tmp_path / "dumps")
    traffic = Traffic(stack)
    traffic.check_all()
    assert stack.script("backup", tmp_path / "backup").returncode == 0
    backed_up = set(traffic.colours)
    gateways = stack.containers("gateway")

    # Neither a wrong setting nor a missing answer stops anything.
    stack.checkout = ROOT
    stack.env_file.write_text(f"{stack.env_file.read_text()}MAX_PIXELS=many\n")
    status, output = upgrade(stack, "--yes")
    assert (status, "MAX_PIXELS" in output) == (1, True), output
    configure(stack)
    status, output = upgrade(stack)
    assert (status, "has an outage" in output, "--yes" in output) == (1, True, True), output
    assert stack.containers("gateway") == gateways
    traffic.check_all()

    status, output = upgrade(stack, "--yes")
    assert status == 0, output
    dumped = set(traffic.colours)
    check_programs(stack, traffic)

    [dump] = (tmp_path / "dumps").iterdir()
    go_back(stack, release, 1, **{"backups/before-2.0-DATE.dump": dump})
    traffic.keep_only(dumped)
    check_programs(stack, traffic)

    # A plain `up` migrates nothing, and the script goes on from the stack that it leaves.
    stack.checkout = ROOT
    with pytest.raises(AssertionError, match="migrate"):
        stack.up("--build")
    assert "scripts/upgrade" in stack.compose("logs", "migrate")
    stack.compose("stop")
    status, output = upgrade(stack, "--yes")
    assert status == 0, output
    check_programs(stack, traffic)

    go_back(stack, release, 0, FOLDER=tmp_path / "backup")
    traffic.keep_only(backed_up)
    check_programs(stack, traffic)

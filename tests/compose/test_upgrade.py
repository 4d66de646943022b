"""From a release to this version and back, by the steps of the two upgrade pages in docs/operations."""

import io
import json
import os
import subprocess
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle

import httpx
import pytest
from PIL import Image

from tests.support.deployment.docker_engine import ROOT, ProductionStack, engine_is_running
from tests.support.files.pictures import png
from tests.support.polling import wait_until
from tests.support.released import LAST_RELEASE, LAST_RELEASE_OF_1
from tests.support.released.beside import within_major_version

pytestmark = pytest.mark.timeout(3600)

FUTURE = "2999-01-01T00:00:00Z"
PAST = "2001-01-01T00:00:00Z"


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

    def during(self, *script, also=lambda: None):
        with ThreadPoolExecutor(1) as thread:
            running = thread.submit(self.stack.script, *script)
            while not running.done():
                self.upload()
                self.check_link(next(reversed(self.links)))
                also()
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


class Shop:
    """An account with an API key, whose source shows its uploads and a folder.

    Each number stands for a file of its own.
    """

    def __init__(self, stack, folder):
        self.stack = stack
        self.origin = folder / "origin"
        self.origin.mkdir()
        self.origin.chmod(0o755)
        sources = {"shop": {"origin": "/origin", "owner": "shop", "public": True}}
        stack.environment["SOURCES"] = json.dumps(sources)
        mount = folder / "origin.yml"
        mount.write_text(json.dumps({"services": {"gateway": {"volumes": [f"{self.origin}:/origin:ro"]}}}))
        stack.files.append(str(mount))
        configure(stack)
        self.put_at_origin("plain.png", 0)
        stack.up()

        key = stack.compose("exec", "-T", "gateway", "image-processor", "keys", "add", "backend", "--account", "shop")
        self.headers = {"Authorization": f"Bearer {key.strip()}", "Prefer": "wait=30"}
        self.widths = cycle(range(20, 320))

    @staticmethod
    def file(number):
        return png(Image.new("RGB", (320, 240), (number, 0, 255)))

    def put_at_origin(self, name, number):
        (self.origin / name).write_bytes(self.file(number))
        (self.origin / name).chmod(0o644)

    def call(self, method, path, **request):
        response = self.stack.http.request(method, f"/api/v1/{path}", headers=self.headers, **request)
        assert response.is_success, response.text
        return response.json()

    def upload(self, number, **form):
        added = self.call(
            "POST", "images", files={"image": ("a.png", self.file(number))}, data={"processing": "resize:160"} | form
        )
        [image] = self.stack.wait_for(self.headers, [added["id"]])
        assert image["status"] == "completed", image
        return image

    def change(self, image, **fields):
        return self.call("PATCH", f"images/{image['id']}", json=fields)

    def statuses(self, urls):
        return {url: self.stack.http.get(url).status_code for url in urls}

    def pictures(self, urls):
        return {url: self.stack.http.get(url).raise_for_status().content for url in urls}

    def ask_for_new_variants(self):
        width = next(self.widths)
        self.pictures([f"/s/shop/plain.png?w={width}", f"/s/shop/shoe.png?w={width}"])


def use_release(shop):
    """Returns the URLs of an earlier version, its successor and a source's pictures, and a link into the trash."""
    earlier = shop.upload(1, key="shop/shoe.png")
    current = shop.upload(2, key="shop/shoe.png", replace="true")
    trashed = shop.upload(3, key="archive/trashed.png")
    shop.change(trashed, trashed=True)
    shown = [earlier["result"]["url"], current["result"]["url"], "/s/shop/shoe.png?w=10", "/s/shop/plain.png?w=10"]
    return shown, trashed["result"]["url"]


def close_pictures(shop):
    """Returns the URLs that this version refuses, and those that it shows only with an area hidden."""
    for name, number in {"trashed.png": 13, "down.png": 14, "alias.png": 14, "blocked.png": 15, "copy.png": 16}.items():
        shop.put_at_origin(name, number)

    embargoed = shop.upload(10, key="shop/embargoed.png", public_from=FUTURE)
    expired = shop.upload(11, public_until=PAST)
    shop.upload(12, key="shop/plate.png", processing="redact:100x100+0+0|resize:160")
    shop.change(shop.upload(13, key="shop/trashed.png"), trashed=True)
    for number, key in {14: "shop/down.png", 17: "shop/blocked.png"}.items():
        shop.call("POST", f"images/{shop.upload(number, key=key)['id']}/takedown")
    shop.pictures(["/s/shop/copy.png?w=10"])
    [copy] = shop.call("GET", "images", params={"key": "shop/copy.png"})["items"]
    shop.change(copy, public_until=PAST)

    paths = [f"/s/shop/{name}.png?w=10" for name in ("embargoed", "trashed", "down", "alias", "blocked", "copy")]
    return [embargoed["result"]["url"], expired["result"]["url"], *paths], ["/s/shop/plate.png?w=10"]


def upgrade_to(checkout, stack, traffic, also=lambda: None):
    stack.checkout = checkout
    traffic.during("upgrade", also=also)
    check_programs(stack, traffic)


def check_programs(stack, traffic, checkout=None):
    """Checks that all are of the version of that checkout, or else of the stack's, and that every image works."""
    version = tomllib.loads(((checkout or stack.checkout) / "pyproject.toml").read_text())["project"]["version"]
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
    shop = Shop(stack, tmp_path)
    stack.up("--no-deps", "prometheus")
    release = stack.checkout
    shown, trashed = use_release(shop)
    pictures = shop.pictures(shown)
    traffic = Traffic(stack)
    traffic.check_all()
    traffic.during("backup", tmp_path / "backup")
    [sample] = wait_until(lambda: recorded(stack, time.time() - 10), "Prometheus to record the gateway", 120)

    upgrade_to(ROOT, stack, traffic, also=shop.ask_for_new_variants)
    stack.up("--no-deps", "prometheus")
    upgraded = prometheus_image(stack)
    assert shop.pictures(shown) == pictures
    assert shop.statuses([trashed]) == {trashed: 404}

    refused, covered = close_pictures(shop)
    wait_until(lambda: set(shop.statuses(refused).values()) == {404}, "the gateway to refuse them all", 30)
    licensed = shop.upload(20, public_until=FUTURE)
    square = shop.upload(21, processing="resize:50x50:fill:focus")
    pictures |= shop.pictures([licensed["result"]["url"], square["result"]["url"], *covered])

    traffic.during("upgrade", "--back", LAST_RELEASE, also=shop.ask_for_new_variants)
    check_programs(stack, traffic, release)
    ended = [trashed, *refused]
    assert shop.statuses(ended) == dict.fromkeys(ended, 404)
    assert shop.pictures(pictures) == pictures

    # A later `up` neither fails at the newer database nor upgrades again.
    stack.up()
    stack.up("--no-deps", "prometheus")
    check_programs(stack, traffic, release)
    assert prometheus_image(stack) == upgraded
    assert recorded(stack, sample["value"][0]) == [sample]

    upgrade_to(ROOT, stack, traffic)
    assert "The database is up to date." in stack.compose("run", "--rm", "-T", "--no-deps", "migrate")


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

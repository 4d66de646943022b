"""The commands of "Hide an area everywhere" in docs/guides/remake.md work as they are printed."""

import os
import re
import subprocess
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

import httpx
import pytest
from PIL import Image

from image_processor_client import Client, Password
from tests.support.forked import ForkedProcess
from tests.support.polling import wait_until
from tests.support.stack import free_port

pytestmark = pytest.mark.slow

GUIDE = Path(__file__).parents[2] / "docs/guides/remake.md"
SIZE = (1200, 900)
SOURCES = (
    "sources: {shop: {owner: user, public: true, cloudinary_url: 'cloudinary://123:a-secret-of-more-than-32-characters@acme'}}"
)


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    folder, port = tmp_path_factory.mktemp("hiding"), free_port()
    (folder / "config.yaml").write_text(SOURCES)
    service = ForkedProcess(["standalone", "--port", str(port)], {}, folder / "log")
    try:
        wait_until(lambda: "Ctrl-C" in service.log.read_text() or not service.is_running(), "the service", 60)
        assert service.is_running(), service.log.read_text()
        yield f"http://localhost:{port}"
    finally:
        service.kill()


@pytest.fixture
def client(url):
    with Client(url, Password("user", "password")) as client:
        yield client


def upload(client, folder, color, **options):
    Image.new("RGB", SIZE, color).save(folder / "car.png")
    return client.wait(client.upload(folder / "car.png", **options)["id"])


def follow_guide(url, client, image, folder, unrelated=None):
    section = GUIDE.read_text().split("## Hide an area everywhere")[1].split("\n## ")[0].replace("http://localhost:3000", url)
    copy, give_key, replace, download, trash = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    wait = f"until {replace.splitlines()[-1]} | jq -e .key; do sleep 0.2; done"
    look = f"rm versions/{unrelated['id']}.png" if unrelated else ""
    script = "\n".join([copy, "" if image["key"] else give_key, replace, wait, download, look, trash])
    variables = {"PATH": os.environ["PATH"], "TOKEN": client.token(), "ID": image["id"]}
    subprocess.run(["bash", "-euo", "pipefail", "-c", script], cwd=folder, env=variables, check=True, timeout=90)


def get(url):
    return httpx.get(url, timeout=60, trust_env=False)


def is_hidden(content):
    picture = Image.open(BytesIO(content)).convert("L").resize(SIZE)
    return picture.getpixel((190, 540)) < 20 < picture.getpixel((800, 200))


def test_the_area_is_hidden_everywhere_and_another_picture_of_the_key_stays(url, client, tmp_path):
    options = {"key": "shop/my car", "replace": True, "renditions": {"wide": "resize:400|format:webp", "small": "resize:200"}}
    unrelated, earlier, old = [upload(client, tmp_path, color, tags=["car"], **options) for color in ("pink", "yellow", "white")]
    client.add_rendition(old["id"], "later", "resize:300")
    by_path = [f"{url}/s/shop/my%20car?w=400", f"{url}/cloudinary/acme/image/upload/w_400/my%20car.jpg"]
    assert not any(is_hidden(get(each).content) for each in by_path)

    follow_guide(url, client, old, tmp_path, unrelated)

    [new] = client.images(key=old["key"])
    assert (new["rendition"], new["tags"], (new["width"], new["height"])) == ("wide", ["car"], SIZE)
    assert {name: each["result"]["width"] for name, each in new["renditions"].items()} == {"wide": 400, "small": 200, "later": 300}
    for each in by_path + [each["result"]["url"] for each in new["renditions"].values()]:
        assert is_hidden(get(each).content), each
    with ZipFile(BytesIO(get(client.create_archive(key_prefix="shop/")["url"]).content)) as archive:
        assert [is_hidden(archive.read(name)) for name in archive.namelist()] == [True]
    assert [get(each["result"]["url"]).status_code for each in (unrelated, earlier, old)] == [200, 404, 404]
    assert [each["id"] for each in client.images(former_key=old["key"])] == [unrelated["id"]]


def test_the_area_is_hidden_in_an_image_without_key_or_renditions(url, client, tmp_path):
    old = upload(client, tmp_path, "white", processing="none")

    follow_guide(url, client, old, tmp_path)

    [new] = client.images(key=old["id"])
    assert is_hidden(client.download(new["id"], original=True))
    assert (new["result"], client.get(old["id"])["trashed"]) == (None, True)

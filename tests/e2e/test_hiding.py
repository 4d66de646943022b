"""The commands of "Hide an area everywhere" in docs/guides/remake.md work as they are printed."""

import os
import re
import subprocess
from io import BytesIO
from pathlib import Path
from random import Random
from zipfile import ZipFile

import httpx
import pytest
from PIL import Image

from image_processor_client import Client, Password
from tests.support.forked import ForkedProcess
from tests.support.pdf_files import page, pdf
from tests.support.polling import wait_until
from tests.support.stack import free_port

pytestmark = pytest.mark.slow

GUIDE = Path(__file__).parents[2] / "docs/guides/remake.md"
SECTION = GUIDE.read_text().split("## Hide an area everywhere")[1].split("\n## ")[0]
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


def follow_guide(url, token, image, folder, before_upload="", before_trash=""):
    """Pastes every step into an interactive shell, even after a failure, and returns what the commands print."""
    blocks = re.findall(r"```sh\n(.*?)```", SECTION.replace("http://localhost:3000", url), re.DOTALL)
    checks, copy, replace, download, trash, check_links = blocks
    shell = subprocess.run(
        ["bash", "--norc", "--noediting", "-i"],
        input="\n".join([checks, copy, before_upload, replace, download, before_trash, trash, check_links, "echo still open\n"]),
        cwd=folder,
        env={"PATH": os.environ["PATH"], "HOME": str(folder), "PS1": "", "PS2": "", "TOKEN": token, "ID": image["id"]},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
        check=True,
        timeout=90,
    )
    assert "still open" in shell.stdout
    return shell.stdout


def inline_command(start):
    return re.search(f"`({re.escape(start)}.*?)`", SECTION)[1]


def link_statuses(output):
    return re.findall(r"^(\d{3}) http", output, re.MULTILINE)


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

    output = follow_guide(url, client.token(), old, tmp_path, before_trash=f"mv versions/{unrelated['id']}.png .")

    assert re.findall(r"^still public: (.*)", output, re.MULTILINE) == [unrelated["id"]]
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

    follow_guide(url, client.token(), old, tmp_path)

    [new] = client.images(key=old["id"])
    assert is_hidden(client.download(new["id"], original=True))
    assert (new["result"], client.get(old["id"])["trashed"]) == (None, True)


@pytest.mark.parametrize("key", ["not-the-admins", None])
def test_an_admin_changes_nothing_and_learns_how_to_get_the_owners_key(url, client, tmp_path, key):
    old = upload(client, tmp_path, "white", key=key)
    with Client(url, Password("admin-user", "password")) as admin:
        before = list(admin.images())

        output = follow_guide(url, admin.token(), old, tmp_path, before_upload="cp car.png hidden.jpg")

        assert list(admin.images()) == before
    assert client.get(old["id"]) == old
    assert re.search(rf"keys add hiding-\d+ --account {old['owner']} ", output)
    assert link_statuses(output) == ["200"]


def test_the_id_of_an_earlier_version_changes_nothing(url, client, tmp_path):
    earlier, _ = [upload(client, tmp_path, color, key="twice", replace=True) for color in ("pink", "white")]
    before = list(client.images())

    assert "the current image's ID" in follow_guide(url, client.token(), earlier, tmp_path)
    assert list(client.images()) == before


def test_the_area_is_hidden_in_a_jpeg_near_the_upload_limit(url, client, tmp_path):
    size = (4000, 3000)
    Image.frombytes("RGB", size, Random(0).randbytes(4000 * 3000 * 3)).save(tmp_path / "large.jpg", quality=86)
    old = client.wait(client.upload(tmp_path / "large.jpg", key="large", processing="resize:200")["id"])
    assert old["size_bytes"] > 9_000_000

    output = follow_guide(url, client.token(), old, tmp_path)

    assert link_statuses(output) == ["404"], output
    [new] = client.images(key="large")
    picture = Image.open(BytesIO(client.download(new["id"], original=True))).convert("L")
    assert picture.size == size
    assert picture.crop((60, 520, 320, 560)).getextrema()[1] < 20


def upload_pdf(client, folder):
    (folder / "two.pdf").write_bytes(pdf(page(""), page("")))
    renditions = {"back": "page:2|resize:100", "front": "resize:100"}
    return client.wait(client.upload(folder / "two.pdf", key=folder.name, replace=True, renditions=renditions)["id"])


@pytest.mark.parametrize(("advice", "names"), [("COPY=hidden.pdf", {"front", "back"}), ("jq 'del", {"front"})])
def test_a_pdf_with_a_rendition_of_page_two_is_replaced(url, client, tmp_path, advice, names):
    old = upload_pdf(client, tmp_path)
    (tmp_path / "hidden.pdf").write_bytes(pdf(page(""), page("0 0 50 50 re f")))

    output = follow_guide(url, client.token(), old, tmp_path, before_upload=inline_command(advice).replace("NAME", "back"))

    assert link_statuses(output) == ["404", "404"], output
    [new] = client.images(key=old["key"])
    assert (new["status"], set(new["renditions"])) == ("completed", names)


def test_nothing_is_trashed_after_a_refused_upload(url, client, tmp_path):
    earlier = upload(client, tmp_path, "white", key=tmp_path.name)
    old = upload_pdf(client, tmp_path)

    output = follow_guide(url, client.token(), old, tmp_path)

    assert "error: 422" in output
    assert link_statuses(output) == ["200", "200"]
    assert not client.get(earlier["id"])["trashed"]

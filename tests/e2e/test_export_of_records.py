"""`export` and `import` of images that are private, held, or without their originals."""

import csv
import io
import json
from uuid import uuid4

import httpx
import pytest
from PIL import Image

from cli.moving.importing.exports.manifest import EARLIER, MANIFEST
from image_processor_client import Client
from tests.support.files.pictures import photo_jpeg
from tests.support.running.commands import run_command

pytestmark = pytest.mark.slow

LOGO = b'<svg xmlns="http://www.w3.org/2000/svg" width="40" height="20"><rect width="40" height="20"/></svg>'
FACTS = (
    *("key", "filename", "content_type", "size_bytes", "sha256", "width", "height", "frames", "pages", "embedded"),
    *("tags", "metadata", "focus", "private", "original_deleted_at", "status", "rendition", "processing", "hides"),
)


class Account:
    """Has a tag of its own, because the stacks are shared."""

    def __init__(self, client, url, folder, tag, *login, api_key=None):
        self.client = client
        self.tag = tag
        self.out = folder / "out"
        self.options = ("--url", url, "--tag", tag, *login)
        self.environment = {"IMAGE_PROCESSOR_KEY": api_key} if api_key else {}

    def add(self, name, content, **more):
        image = self.client.upload(content, key=name and f"{self.tag}/{name}", tags=[self.tag], **more)
        return self.client.wait(image["id"])["id"]

    def run(self, command, *options, code=0):
        ended = run_command(command, "out", *self.options, *options, environment=self.environment, cwd=self.out.parent)
        assert ended.returncode == code, ended.stdout + ended.stderr
        return ended.stdout + ended.stderr

    def images(self):
        return sorted(self.client.images(tags=[self.tag]), key=lambda image: image["key"] or "")

    def state(self):
        return [
            (
                {name: image[name] for name in FACTS},
                image["result"] and self.client.download(image["id"]),
                [
                    (name, each["processing"], each["hides"], self.client.download(image["id"], name))
                    for name, each in image["renditions"].items()
                ],
            )
            for image in self.images()
        ]

    def links(self):
        with (self.out.parent / "imported.csv").open() as file:
            return {row["key"].removeprefix(f"{self.tag}/"): row["link"] for row in csv.DictReader(file)}


@pytest.fixture
def here(standalone_stack, tmp_path):
    with Client(standalone_stack.url, standalone_stack.token) as client:
        yield Account(client, standalone_stack.url, tmp_path, uuid4().hex)


@pytest.fixture
def there(here, serve_stack, tmp_path):
    with Client(serve_stack.url, serve_stack.token) as client:
        yield Account(client, serve_stack.url, tmp_path, here.tag, api_key=serve_stack.token())


def fax():
    first, second = (Image.new("L", (40, 30), gray) for gray in (20, 200))
    file = io.BytesIO()
    first.save(file, "TIFF", save_all=True, append_images=[second])
    return file.getvalue()


def test_results_without_their_original_move_to_another_service(here, there):
    photo = here.add("photo.jpg", photo_jpeg(61, 47), processing="redact:9x9+0+0|resize:30", metadata={"n": 1})
    here.client.update(photo, focus=(0.25, 1))
    here.client.add_rendition(photo, "thumb", "redact:9x9+0+0|resize:10x10:fill:focus")
    here.client.add_rendition(here.add(None, photo_jpeg(31, 33), processing="none"), "later", "resize:9")
    here.add("fax.tif", fax(), renditions={"text": "page:all|format:png"}, private=True)
    here.add("logo.svg", LOGO, processing="format:svg")
    here.run("export")
    for image in here.images():
        here.client.delete_original(image["id"])

    assert "4 copied" in here.run("export")
    assert "4 there already" in here.run("export")
    assert (here.out / here.tag / "photo.jpg").read_bytes() == photo_jpeg(61, 47)
    assert len((here.out / EARLIER).read_text().splitlines()) == 4

    said = there.run("import", code=1)
    assert "3 imported" in said
    assert "--trust-hiding" in said
    assert "1 imported, 3 there already" in there.run("import", "--trust-hiding")
    assert "4 there already" in there.run("import", "--verify")
    assert there.state() == here.state()
    links = there.links()
    assert httpx.get(links["photo.jpg"]).content == here.client.download(photo)
    assert links["fax.tif"] == ""


def test_a_repeated_import_brings_no_original_back(here):
    image_id = here.add("a.jpg", photo_jpeg(62, 47), processing="resize:9")
    here.run("export")
    here.client.delete_original(image_id)

    for options in ((), ("--verify", "--include-closed"), ("--replace", "--include-closed")):
        assert "1 there already" in here.run("import", *options)
        assert here.client.get(image_id)["original_deleted_at"]


def test_an_export_keeps_and_names_the_pictures_that_are_gone(here):
    image_id = here.add("a.jpg", photo_jpeg(63, 47), processing="resize:9")
    here.client.add_rendition(image_id, "wide", "resize:20")
    here.add("b.jpg", photo_jpeg(64, 47))
    here.client.delete_original(image_id)
    here.run("export")
    files = sorted((here.out / f"{image_id}-results").iterdir())

    here.client.delete_rendition(image_id, "wide")
    here.run("export")
    [line] = [line for line in map(json.loads, (here.out / MANIFEST).read_text().splitlines()) if line["pictures"]]
    assert [each["name"] for each in line["pictures"]] == ["default"]

    here.client.take_down(image_id)
    said = here.run("export", code=1)
    assert [file.exists() and file.name in said for file in files] == [True, True]


def test_an_import_keeps_private_and_needs_an_admin_for_a_hold(here, standalone_stack, tmp_path):
    with Client(standalone_stack.url, lambda: standalone_stack.token("admin-user")) as client:
        admin = Account(client, standalone_stack.url, tmp_path, here.tag, "--user", "admin-user")
        client.update(here.add("a.jpg", photo_jpeg(65, 47), private=True), hold=True)
        here.run("export")

        assert "only an admin" in here.run("import", "--key-prefix", "own/", code=1)
        admin.run("import", "--key-prefix", "admin/")

        protections = {image["key"].partition("/")[0]: (image["private"], image["hold"]) for image in admin.images()}
        assert protections == {here.tag: (True, True), "own": (True, False), "admin": (True, True)}
        assert list(admin.links().values()) == [""]
        for image in admin.images():
            client.update(image["id"], hold=False)

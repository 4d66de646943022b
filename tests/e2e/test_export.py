"""`image-processor export`, and `import` of what it wrote."""

import csv
import errno
import json
from concurrent.futures import ThreadPoolExecutor
from datetime import date
from pathlib import Path
from unittest.mock import Mock
from uuid import UUID, uuid4

import httpx
import pytest
from minio import Minio

from cli.installation import run_with_ports, settings_for
from cli.moving.importing.exports.manifest import PENDING, UNFINISHED
from common.errors import Unreadable
from image_processor_client import AsyncClient, Client, Refused
from tests.conftest import require_services
from tests.support.files.pictures import photo_jpeg
from tests.support.running.commands import run_command

pytestmark = pytest.mark.slow

MANIFEST = "image-processor-export.jsonl"
CAT = photo_jpeg(61, 47)
DOG = photo_jpeg(31, 33)


class Library:
    """Has a tag of its own, because the stack is shared."""

    def __init__(self, client, url, folder):
        self.client = client
        self.url = url
        self.out = folder / "out"
        self.tag = uuid4().hex
        self.place = "out"

    def add(self, key, content=CAT, processing="none", **more):
        image = self.client.upload(content, key=key, tags=[self.tag], filename="c.jpg", processing=processing, **more)
        return self.client.wait(image["id"])["id"]

    def run(self, command, *options, code=0):
        ended = run_command(command, self.place, "--url", self.url, "--tag", self.tag, *options, cwd=self.out.parent)
        assert ended.returncode == code, ended.stderr
        return ended.stdout + ended.stderr

    def restore(self, *options, code=0):
        """Imports the export into its own account, whose paths remember the deleted images that hid something."""
        return self.run("import", "--include-closed", *options, code=code)

    def paths(self):
        return [json.loads(line)["path"] for line in (self.out / MANIFEST).read_text().splitlines()]

    def empty(self):
        """Deletes the images, and returns their labels.

        Earlier versions go first. Otherwise they would be trashed, and later imports would skip their files.
        """
        images = list(self.client.images(tags=[self.tag], order="oldest"))
        for image in images:
            self.client.delete(image["id"])
        return sorted(
            repr([each[name] for name in ("key", "sha256", "filename", "metadata", "focus")]) for each in images
        )


@pytest.fixture
def library(standalone_stack, tmp_path):
    with Client(standalone_stack.url, standalone_stack.token) as client:
        library = Library(client, standalone_stack.url, tmp_path)
        yield library
        library.empty()


def test_import_restores_an_export_once(library):
    for key in ("ex/a", "ex/A", "ex/a/b", "../up", "ü" * 300, MANIFEST, None, None):
        library.add(key)
    library.client.update(library.add(None, metadata={"n": [1]}), focus=(0.25, 1), filename='a "b".jpg')

    assert "9 copied" in library.run("export")
    assert "9 there already" in library.run("export")
    assert len({path.lower() for path in library.paths()}) == 9
    assert list(library.out.parent.iterdir()) == [library.out]
    before = library.empty()
    assert "9 imported" in library.run("import")
    again = library.run("import", "--rendition", "small=resize:9")
    assert "9 there already" in again
    assert "renditions update" in again
    assert library.empty() == before


def import_report(library):
    with (library.out.parent / "imported.csv").open() as file:
        return {row["key"]: row for row in csv.DictReader(file)}


def steps_of(library, image_id):
    return {name: each["processing"] for name, each in library.client.get(image_id)["renditions"].items()}


@pytest.mark.parametrize("hiding", ["redact:20x20+0+0", "blur:9"])
def test_import_shows_nothing_that_a_rendition_hid(library, hiding):
    hidden = steps_of(library, library.add("hidden", processing=hiding))
    library.client.add_rendition(library.add("plain", DOG, processing="resize:9"), "placeholder", "resize:9|blur:9")
    library.run("export")
    library.empty()

    for status in ("2 imported", "2 there already"):
        said = library.restore("--rendition", "web=resize:30")

        report = import_report(library)
        assert status in said
        image = library.client.get(report["hidden"]["id"])
        assert (image["rendition"], steps_of(library, image["id"])) == ("default", hidden)
        assert (report["hidden"]["link"], report["hidden"]["error"]) == (image["result"]["url"], "")
        assert httpx.get(report["plain"]["link"]).status_code == 200
        assert list(steps_of(library, report["plain"]["id"])) == ["web"]


def test_a_crop_that_followed_the_focus_follows_it_again(library):
    steps = "redact:9x9+0+0|resize:20x20:fill:focus"
    old_id = library.add("hidden", processing=steps)
    library.client.update(old_id, focus=(0.9, 0.5))
    at_focus = library.client.remake(old_id, "default")
    library.client.add_rendition(old_id, "card", "redact:9x9+0+0|resize:10x30:fill:focus")
    before = library.client.get(old_id)["renditions"]
    library.run("export")
    library.empty()

    for status in ("1 imported", "1 there already"):
        assert status in library.restore()

        row = import_report(library)["hidden"]
        after = library.client.get(row["id"])["renditions"]
        for field in ("processing", "focus_processing"):
            assert {name: after[name][field] for name in after} == {name: before[name][field] for name in before}
        assert after["default"]["result"]["sha256"] == at_focus["result"]["sha256"]
        assert (row["link"], row["error"]) == (after["default"]["result"]["url"], "")


def rewrite_line(library, *dropped, **fields):
    line = json.loads((library.out / MANIFEST).read_text()) | fields
    (library.out / MANIFEST).write_text(json.dumps({name: line[name] for name in line if name not in dropped}))


@pytest.mark.parametrize("steps", ["redact:20x20+0+0|plugin-of-the-old-service", "redact:20x"])
@pytest.mark.parametrize("is_first", [True, False])
def test_import_keeps_the_original_if_a_hiding_rendition_cannot_be_made(library, steps, is_first):
    library.add("hidden")
    library.run("export")
    library.empty()
    first = {"first_rendition": "card", "first_processing": steps} if is_first else {}
    rewrite_line(library, renditions={"card": steps}, hides={"card": ["area"]}, **first)

    for status in ("1 failed", "1 failed") if is_first else ("1 imported", "1 there already"):
        assert status in library.restore("--rendition", "web=resize:30", code=1 if is_first else 0)

        row = import_report(library)["hidden"]
        [image] = library.client.images(tags=[library.tag])
        assert "rendition card hid" in row["error"]
        assert ("stored without its key" in row["error"]) == is_first
        assert (row["link"], image["renditions"], image["key"]) == ("", {}, None if is_first else "hidden")
        assert library.client.download(row["id"], original=True) == CAT


@pytest.mark.parametrize("history", ["earlier release", "first name moved", "further rendition"])
def test_import_hides_by_path_what_the_exported_image_did(library, history):
    area = "redact:20x20+0+0"
    image_id = library.add("hidden", processing="none" if history == "further rendition" else area)
    if history == "first name moved":
        library.client.add_rendition(image_id, "default", "resize:30")
    if history == "further rendition":
        library.client.add_rendition(image_id, "card", area)
    library.run("export")
    library.empty()
    if history == "earlier release":
        rewrite_line(library, "hides", "first_rendition", "first_processing")

    library.restore()

    row = import_report(library)["hidden"]
    image = library.client.get(row["id"])
    assert image["rendition"] == (None if history == "further rendition" else "default")
    assert list(steps_of(library, row["id"]).values()) == [area]
    assert row["link"].endswith(area)


def move_first_name(library, stack, image_id, steps):
    """Gives the first name other steps and leaves the image's result alone, as a PUT of 2.0 did with any steps."""
    library.client.add_rendition(image_id, "spare", steps)

    def move(edit):
        edit.set_name("default", edit.names["spare"])
        edit.set_name("spare", None)

    settings = settings_for(stack.folder / "data")
    # In a thread, because this process may run the browser's event loop.
    with ThreadPoolExecutor(1) as thread:
        thread.submit(run_with_ports, settings, lambda ports: ports.remakes.edit(UUID(image_id), move)).result()


@pytest.mark.parametrize(
    ("first", "named", "imported"),
    [
        ("redact:20x20+0+0", "redact:9x9+20+20|flip", "redact:20x20+0+0|redact:9x9+20+20|flip"),
        ("resize:30", "redact:20x20+0+0", "redact:20x20+0+0"),
    ],
)
def test_an_image_whose_first_name_has_moved_keeps_its_key_and_all_its_areas(
    library, standalone_stack, first, named, imported
):
    move_first_name(library, standalone_stack, library.add("hidden", processing=first), named)
    library.run("export")
    assert "Delete the image" not in library.run("import")
    library.empty()

    library.restore()

    image = library.client.get(import_report(library)["hidden"]["id"])
    assert (image["key"], image["processing"]) == ("hidden", imported)


def test_an_exported_area_outside_the_picture_costs_no_key(library):
    library.add("hidden", processing="redact:20x20+0+0")
    library.run("export")
    library.empty()
    steps = "redact:20x20+0+0|redact:20x20+9000+9000"
    rewrite_line(library, "hides", "first_rendition", "first_processing", renditions={"default": steps})

    library.restore()

    row = import_report(library)["hidden"]
    image = library.client.get(row["id"])
    assert (image["key"], image["processing"], row["error"]) == ("hidden", "redact:20x20+0+0", "")


def test_export_warns_of_a_rendition_that_shows_what_another_hides(library):
    library.add("open", renditions={"web": "resize:30", "card": "redact:20x20+0+0"}, processing=None)
    library.add("covered", renditions={"web": "redact:20x20+0+0"}, processing=None)

    said = library.run("export", "--rendition", "web")

    assert "open: its rendition web shows what another one hides" in said
    assert "covered:" not in said


def test_import_says_that_a_stored_rendition_differs_from_the_hiding_one(library):
    library.add("hidden", processing="redact:20x20+0+0")
    library.run("export")
    library.empty()
    stored = library.add("hidden", processing="resize:30")

    said = library.run("import")

    assert "Its rendition default has other steps here, and may show what the exported one hid" in said
    assert (import_report(library)["hidden"]["link"], steps_of(library, stored)) == ("", {"default": "resize:30"})


def test_only_its_own_unedited_files_are_replaced(library, tmp_path):
    library.out.mkdir()
    (library.out / "foreign").write_text("mine")
    (library.out / "link").symlink_to(tmp_path)
    for key in ("foreign", "link/a", "edited", "replaced"):
        last = library.add(key)
    library.run("export")
    (library.out / "edited").write_text("mine")
    for key in ("edited", "replaced"):
        library.add(key, DOG, replace=True)

    assert "2 copied, 2 there already" in library.run("export")
    assert [(library.out / name).read_bytes() for name in ("foreign", "edited", "replaced")] == [b"mine", b"mine", DOG]
    assert len(library.paths()) == 4
    assert (library.out / last / "c.jpg").read_bytes() == CAT
    assert not (tmp_path / "a").exists()


def test_an_unreadable_original_is_named_by_export_and_restored_by_import(library, standalone_stack, monkeypatch):
    monkeypatch.setattr(
        "image_processor_client.retries._shortest_pause", Mock(side_effect=AssertionError("it waits to ask again"))
    )
    rotten = library.add("rotten")
    _ = library.add("whole")
    library.run("export")
    (file := next(standalone_stack.folder.rglob(f"raw-images/{rotten}"))).unlink()
    file.symlink_to(file)
    library.place = "second"

    said = library.run("export", code=1)

    assert "1 copied, 1 failed" in said
    assert "rotten: 503: The image's file is unreadable" in said
    library.place = "out"
    assert "1 restored" in library.run("import", "--verify")
    assert file.read_bytes() == CAT


def test_push_names_unreadable_files_and_goes_on(library, monkeypatch):
    monkeypatch.setattr(
        AsyncClient,
        "save",
        Mock(side_effect=Refused(httpx.Response(503, json={"detail": Unreadable("").detail, "code": Unreadable.code}))),
    )
    library.out.mkdir()
    (library.out / "cat.jpg").write_bytes(CAT)
    (library.out / "dog.jpg").write_bytes(DOG)

    assert "2 failed" in library.run("push", code=1)


def test_a_rendition_gets_its_extension(library):
    library.add("ex.jpg", processing="format:webp")
    library.add("without")
    assert "1 copied, 1 failed" in library.run("export", "--rendition", "default", code=1)
    assert (library.out / "ex.webp").read_bytes().startswith(b"RIFF")
    assert "another" in library.run("export", code=2)


@pytest.mark.parametrize("reason", ["No space", "checksum"])
def test_a_half_file_is_not_kept(library, monkeypatch, reason):
    async def save(self, image_id, path, *_, **__):
        path.write_bytes(CAT[:9])
        if reason == "No space":
            raise OSError(errno.ENOSPC, reason)

    library.add("half")
    monkeypatch.setattr(AsyncClient, "save", save)
    assert reason in library.run("export", code=1)
    notes = {PENDING, UNFINISHED} if reason == "No space" else set()
    assert {path.name for path in library.out.iterdir()} == {MANIFEST, *notes}


@pytest.mark.parametrize(("path", "reason"), [("../cat", "outside"), ("link", "outside"), ("dog", "checksum")])
def test_import_refuses_other_files(library, tmp_path, path, reason):
    library.add("cat")
    library.run("export")
    library.empty()
    (tmp_path / "cat").write_bytes(CAT)
    (library.out / "dog").write_bytes(DOG)
    (library.out / "link").symlink_to(tmp_path / "cat")
    manifest = library.out / MANIFEST
    manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"path": path}))
    assert reason in library.run("import", code=1)
    assert not library.empty()


def test_import_names_other_labels_and_replace_restores_them(library):
    ids = [library.add(key, metadata={"by": {"name": "Ann"}}) for key in ("relabelled", "other", None)]
    library.run("export")
    for image_id in ids:
        library.client.update(image_id, tags=[library.tag, "new"], metadata={"by": {"age": 3}, "more": 1}, focus=(0, 1))

    said = library.run("import")
    assert all(f"{image_id} differ from the export's: tags, metadata, focus" in said for image_id in ids)
    library.add("other", DOG, replace=True, metadata={"by": "Bob"})
    library.run("import", "--replace")
    for key in ("relabelled", "other"):
        [image] = library.client.images(key=key)
        assert (image["tags"], image["metadata"], image["focus"]) == ([library.tag], {"by": {"name": "Ann"}}, None)
    assert "new" in library.client.get(ids[2])["tags"]


def test_import_of_the_folder_above_names_the_export(library):
    library.add("below")
    library.run("export")
    library.place = "."
    assert "out is an export" in library.run("import")


@pytest.fixture
def bucket(settings, monkeypatch):
    require_services(settings)
    keys = settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value()
    host = settings.minio_endpoint.removeprefix("http://")
    name = uuid4().hex
    monkeypatch.setenv("AWS_ENDPOINT_URL_S3", f"http://{host}")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", keys[0])
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", keys[1])
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    store = Minio(host, access_key=keys[0], secret_key=keys[1], secure=False)
    store.make_bucket(name)
    yield f"s3://{name}/out"
    for each in store.list_objects(name, recursive=True):
        store.remove_object(name, each.object_name)
    store.remove_bucket(name)


@pytest.mark.parametrize("place", ["folder", "bucket"])
def test_only_an_export_that_never_finished_fails_its_import(library, monkeypatch, request, place):
    async def save(*_, **__):
        raise OSError(errno.ENOSPC, "No space")

    def export_to_a_full_disk():
        with monkeypatch.context() as patched:
            patched.setattr(AsyncClient, "save", save)
            library.run("export", code=1)

    if place == "bucket":
        library.place = request.getfixturevalue("bucket")
    library.add("nightly")
    export_to_a_full_disk()
    assert "never finished" in library.run("import", code=1)
    library.run("export")
    library.add("nightly", DOG, replace=True)
    export_to_a_full_disk()
    library.empty()
    assert "1 imported" in library.run("import")
    if place == "folder":
        (library.out / UNFINISHED).write_text("marked")
        assert "never finished" in library.run("import", code=1)


@pytest.mark.parametrize(
    "options", [("--processing", "redact:20x20+0+0"), ("--rendition", "a=flip", "--rendition", "b=redact:20x20+0+0")]
)
def test_the_link_of_an_import_hides_what_its_renditions_do(library, options):
    library.add("plain")
    library.run("export")
    library.empty()

    for status in ("1 imported", "1 there already"):
        assert status in library.run("import", *options)
        assert import_report(library)["plain"]["link"].endswith("/redact:20x20+0+0")


def test_the_manifest_has_the_captions_that_the_client_finds(library):
    photo = (Path(__file__).parents[1] / "data/captions/no-zone.jpg").read_bytes()
    library.add("lake", photo, processing="resize:10")
    library.add("cat")
    [found] = library.client.images(tags=[library.tag], taken_from=date(2023, 7, 14), taken_until="2023-07-14")

    library.run("export")

    lines = {line["key"]: line for line in map(json.loads, (library.out / MANIFEST).read_text().splitlines())}
    assert found["embedded"]["caption"] == "A lake"
    assert (lines["lake"]["embedded"], lines["cat"]["embedded"]) == (found["embedded"], {})
    assert "2 there already" in library.run("import")

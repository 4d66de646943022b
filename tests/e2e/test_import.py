"""`image-processor import` from a folder, a list of URLs and a bucket."""

import csv
import io
import json
import signal
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from uuid import uuid4

import pytest
from minio import Minio

from tests.conftest import require_services
from tests.support.files.pictures import coloured_pdf, photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedProcess, ForkedStack

pytestmark = pytest.mark.slow

CAT = photo_jpeg(64, 48)
DOG = photo_jpeg(32, 32)


class Collection:
    """Imports under a tag and a prefix of its own, because the stack is shared."""

    def __init__(self, stack, folder):
        self.stack = stack
        self.folder = folder
        self.name = uuid4().hex
        self.command = ["import", "--url", stack.url, "--tag", self.name, "--key-prefix", self.name]

    def write(self, files):
        for name, content in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_bytes(content)

    def run(self, *options, exit_code=0, **environment):
        ended = run_command(*self.command, *options, cwd=self.folder, environment=environment)
        assert ended.returncode == exit_code, ended.stderr
        return ended.stdout + ended.stderr

    def rows(self):
        return self._by_key(csv.DictReader(io.StringIO((self.folder / "imported.csv").read_text())))

    def stored(self):
        return self._by_key(
            self.stack.http.get(f"/api/v1/images?tag={self.name}", headers=self.stack.as_user()).json()["items"]
        )

    def _by_key(self, items):
        return {item["key"].removeprefix(self.name): item for item in items}


@pytest.fixture
def collection(standalone_stack, tmp_path):
    return Collection(standalone_stack, tmp_path)


class OldShop(BaseHTTPRequestHandler):
    def do_GET(self):
        is_first = self.path not in self.server.asked
        self.server.asked.append(self.path)
        if self.path == "/held" and is_first:
            self.server.ended.wait(60)
            return
        body = {"/page": b"<html>", "/large": CAT * 2}.get(self.path, self.server.picture)
        self.send_response({"/gone": 404, "/moved": 302, "/busy": 503 if is_first else 200}.get(self.path, 200))
        for header in {
            "Location": "/cat.jpg",
            "Retry-After": "0",
            "Content-Length": len(body) + (self.path == "/cut"),
        }.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@pytest.fixture
def shop():
    with ThreadingHTTPServer(("127.0.0.1", 0), OldShop) as server:
        server.url = f"http://127.0.0.1:{server.server_port}"
        server.asked = []
        server.picture = CAT
        server.ended = threading.Event()
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield server
        server.ended.set()
        server.shutdown()


def test_cloudinary_export_brings_only_its_public_pictures(collection, shop):
    public = {"public_id": "pets/cat", "secure_url": f"{shop.url}/cat.jpg", "resource_type": "image", "type": "upload"}
    private = public | {"public_id": "passport", "secure_url": f"{shop.url}/passport.jpg", "type": "private"}
    labels = {"tags": ["Pets"], "context": {"custom": {"alt": "A cat"}}}
    collection.write({"export.json": json.dumps({"resources": [public | labels, private]}).encode()})

    assert "1 imported, 1 skipped" in collection.run("export.json")

    [(key, image)] = collection.stored().items()
    assert (key, image["tags"], image["metadata"]) == ("pets/cat", [collection.name, "pets"], {"alt": "A cat"})
    assert collection.rows()["passport"]["error"] == "skipped: its type is private, not upload"
    assert shop.asked == ["/cat.jpg"]


def test_a_picture_that_needs_a_token_at_cloudinary_is_private_and_stays_so(collection, shop):
    asset = {"public_id": "cat", "secure_url": f"{shop.url}/cat.jpg", "resource_type": "image", "type": "upload"}
    collection.write({"export.json": json.dumps([asset | {"access_control": [{"access_type": "token"}]}]).encode()})
    assert "1 private image" in collection.run("export.json")

    shop.picture = DOG
    collection.write({"export.json": json.dumps([asset | {"access_control": [{"access_type": "anonymous"}]}]).encode()})
    assert "1 replaced" in collection.run("export.json", "--replace")

    row = collection.rows()["cat"]
    image = collection.stack.http.get(f"/api/v1/images/{row['id']}", headers=collection.stack.as_user()).json()
    assert (image["private"], row["link"]) == (True, "")


def test_pdfs_are_imported_only_on_request(collection):
    collection.write({"in/a.pdf": coloured_pdf("red", "blue"), "in/b.jpg": coloured_pdf("red")})

    output = collection.run("in", exit_code=1)
    assert "0 imported, 1 without a picture, 1 failed (--pdf would send 1 PDF)" in output
    assert "b.jpg: This is a PDF. Add --pdf" in output

    collection.run("in", "--pdf")
    assert {key: image["pages"] for key, image in collection.stored().items()} == {"a.pdf": 2, "b.jpg": 1}


def test_a_folder_is_stored_once(collection):
    collection.write(
        {"in/a/O\u0308l.jpg": CAT, "in/b.jpg": CAT, "in/empty.jpg": b"", "in/notes.txt": b"x", "in/@eaDir/b.jpg": CAT}
    )

    assert "2 imported, 1 failed, 1 without a picture" in collection.run("in", exit_code=1)

    rows = collection.rows()
    stored = collection.stored()
    assert list(rows) == ["a/Öl.jpg", "b.jpg", "empty.jpg", "notes.txt"]
    assert rows["notes.txt"]["error"] == "skipped: it is not a picture"
    assert (rows["b.jpg"]["id"], stored["b.jpg"]["renditions"]) == (stored["b.jpg"]["id"], {})
    assert collection.stack.http.get(rows["b.jpg"]["link"]).headers["Content-Type"] == "image/jpeg"

    collection.write({"in/b.jpg": CAT[:14] + b"\1" + CAT[15:]})
    assert "0 imported, 1 there already, 2 failed" in collection.run("in", exit_code=1)
    assert collection.rows()["a/Öl.jpg"] == rows["a/Öl.jpg"]
    assert "Add --replace" in collection.rows()["b.jpg"]["error"]
    # An admin sees these keys too, but they aren't theirs.
    assert "2 imported." in collection.run("in", "--user", "admin-user", "--exclude", "*.txt", "--exclude", "empty*")


def test_a_name_that_cannot_be_a_key_fails_only_a_picture(collection):
    collection.write({"in/Icon\r": b"", f"in/{'folder/' * 80}notes.txt": b"x", "in/a\r.jpg": CAT})

    assert "0 imported, 1 failed, 2 without a picture" in collection.run("in", exit_code=1)

    assert sorted("no control characters" in row["error"] for row in collection.rows().values()) == [False, False, True]


def test_a_changed_file_replaces_its_picture_unless_it_is_damaged(collection):
    damaged = photo_jpeg(640, 480)[:9000] + uuid4().bytes
    large = DOG + bytes(11 * 2**20)
    collection.write({"in/a.jpg": CAT, "in/b.jpg": CAT, "in/Öl.jpg": CAT})
    collection.run("in")
    old = collection.rows()
    http = collection.stack.http
    user = collection.stack.as_user()
    http.patch(f"/api/v1/images/{old['a.jpg']['id']}", json={"metadata": {"alt": "A cat"}}, headers=user)
    collection.write({"in/a.jpg": large, "in/b.jpg": damaged, "in/O\u0308l.jpg": DOG})

    assert "0 imported, 1 replaced" in collection.run("in", "--replace", exit_code=1)

    rows = collection.rows()
    new = http.get(f"/api/v1/images/{rows['a.jpg']['id']}", headers=user).json()
    assert (new["size_bytes"], new["tags"], new["metadata"]) == (len(large), [collection.name], {"alt": "A cat"})
    assert http.get(old["a.jpg"]["link"]).status_code == 200
    assert rows["b.jpg"]["id"] == old["b.jpg"]["id"]
    assert "the old picture is kept. corrupt-image" in rows["b.jpg"]["error"]
    # As if a run was interrupted before its replacement failed.
    left = collection.stack.upload(user, damaged, key=f"{collection.name}b.jpg", replace="true").json()
    http.get(left["links"]["self"], headers=user | {"Prefer": "wait=30"})
    said = collection.run("in", "--replace", exit_code=1)
    assert ("2 there already" in said, "Unicode spelling" in said, collection.rows()) == (True, True, rows)
    assert http.get(f"/api/v1/images?sha256={left['sha256']}", headers=user).json()["items"] == []


def test_with_steps_a_damaged_picture_is_reported(collection):
    collection.write({"in/a.jpg": CAT, "in/b.jpg": photo_jpeg(640, 480)[:9000]})

    assert "b.jpg: corrupt-image" in collection.run("in", "--rendition", "tiny=resize:8", exit_code=1)

    assert collection.stored()["a.jpg"]["result"]["width"] == 8


def test_no_bad_row_stops_the_rest(collection, shop, monkeypatch):
    monkeypatch.setattr("cli.moving.importing.sources.url_source.PAUSES_SECONDS", (0, 0))
    lines = [
        "URL;Key;Tags;Alt",
        "http://127.0.0.1:port/a;port",
        f"{shop.url}/a;tag;{'x' * 65}",
        f"{shop.url}/a;{'k' * 600}",
    ]
    lines += [f"{shop.url}/{name};{name};Red, sale;Öl" for name in ("gone", "page", "large", "cut", "moved", "busy")]
    collection.write({"list.csv": "\r\n".join(lines).encode("utf-8-sig")})

    limits = {"MAX_UPLOAD_BYTES": str(len(CAT)), "MAX_FILE_BYTES": str(len(CAT))}
    assert "2 imported, 7 failed" in collection.run("list.csv", exit_code=1, **limits)

    rows = collection.rows()
    stored = collection.stored()
    for key, cause in {
        "port": "port",
        "tag": "64",
        "gone": "404",
        "page": "415",
        "large": "MAX_FI",
        "cut": "download",
    }.items():
        assert cause in rows[key]["error"]
    assert sorted(stored) == ["busy", "moved"]
    assert (set(stored["busy"]["tags"]), stored["busy"]["metadata"]) == (
        {collection.name, "red", "sale"},
        {"alt": "Öl"},
    )


def test_a_shops_export_is_stored_once(collection, shop):
    tags = ", ".join(f"t{number}" for number in range(20))
    rows = [
        "Nr,Bilder,Tags",
        f'mug,"{shop.url}/a.jpg?v=1, {shop.url}/b.jpg?v=1",',
        "card,,",
        f'cap,{shop.url}/a.jpg,"{tags}"',
    ]
    collection.write({"shop.csv": "\n".join(rows).encode()})
    command = "shop.csv", "--url-column", "Bilder", "--key-column", "Nr"

    said = collection.run(*command)

    assert "3 imported, 1 without a picture" in said
    assert "cap: left out the tag 't19'" in said
    assert list(collection.rows()) == ["mug/a.jpg", "mug/b.jpg", "card", "cap"]
    assert collection.rows()["card"]["error"] == "skipped: line 3 has no picture"
    assert "0 imported, 3 there already" in collection.run(*command)
    assert len(collection.stored()) == len(shop.asked) == 3


@pytest.mark.parametrize(
    ("number", "exit_code"), [(signal.SIGINT, 130), pytest.param(signal.SIGKILL, -9, marks=pytest.mark.slow)]
)
def test_it_goes_on_and_fetches_only_what_is_missing(collection, shop, number, exit_code):
    collection.write({"list.txt": f"{shop.url}/a\n{shop.url}/held\n{shop.url}/b\n".encode()})
    first = ForkedProcess([*collection.command, "list.txt"], {}, collection.folder / "log")
    try:
        wait_until(lambda: len(collection.stored()) == 2 and "/held" in shop.asked, "two images", 60)
    finally:
        first.send(number)
    assert first.wait() == exit_code
    asked = len(shop.asked)

    assert "1 imported, 2 there already" in collection.run("list.txt")

    assert shop.asked[asked:] == ["/held"]
    assert {row["id"] for row in collection.rows().values()} == {image["id"] for image in collection.stored().values()}
    shop.picture = DOG
    assert "3 failed" in collection.run("list.txt", "--verify", exit_code=1)
    assert "3 replaced" in collection.run("list.txt", "--replace")


def listed(collection, url):
    collection.write({"list.csv": f"key,url\ncat,{url}".encode()})


def forget_fingerprints(collection):
    """Leaves only what an import on another machine, or by 2.0, has left."""
    for file in collection.folder.glob(".*"):
        file.unlink()


@pytest.mark.parametrize("is_remembered", [True, False])
def test_a_new_url_is_fetched_and_reported_until_it_is_replaced(collection, shop, is_remembered):
    listed(collection, f"{shop.url}/cat.jpg?v=1")
    collection.run("list.csv")
    if not is_remembered:
        forget_fingerprints(collection)
    listed(collection, f"{shop.url}/cat.jpg?v=2")
    for _ in range(2):
        assert "1 there already" in collection.run("list.csv")
    assert shop.asked == ["/cat.jpg?v=1", "/cat.jpg?v=2"]

    shop.picture = DOG
    listed(collection, f"{shop.url}/cat.jpg?v=3")
    for _ in range(2):
        assert "Add --replace" in collection.run("list.csv", exit_code=1)
    assert "1 replaced" in collection.run("list.csv", "--replace")

    shop.picture = CAT
    listed(collection, f"{shop.url}/cat.jpg?v=2")
    assert "Add --replace" in collection.run("list.csv", exit_code=1)


def test_a_new_version_at_cloudinary_is_reported(collection, shop):
    asset = {"public_id": "cat", "secure_url": f"{shop.url}/cat.jpg", "resource_type": "image", "type": "upload"}
    collection.write({"export.json": json.dumps({"resources": [asset | {"version": 1}]}).encode()})
    collection.run("export.json")
    shop.picture = DOG
    collection.write({"export.json": json.dumps({"resources": [asset | {"version": 2}]}).encode()})

    assert "Add --replace" in collection.run("export.json", exit_code=1)


def test_a_new_signature_is_not_fetched_even_after_the_owner_replaced_the_picture(collection, shop):
    def run_with_signature(signature):
        listed(collection, f"{shop.url}/cat.jpg?X-Amz-Date={signature}&X-Amz-Signature=secret{signature}")
        return collection.run("list.csv")

    run_with_signature(1)
    assert "1 there already" in run_with_signature(2)
    user = collection.stack.as_user()
    for signature, picture in enumerate((DOG, photo_jpeg(16, 16)), 3):
        edited = collection.stack.upload(user, picture, key=f"{collection.name}cat", replace="true").json()
        collection.stack.http.get(edited["links"]["self"], headers=user | {"Prefer": "wait=30"})
        assert "1 there already" in run_with_signature(signature)
        assert collection.rows()["cat"]["id"] == edited["id"]

    assert len(shop.asked) == 1
    [record] = collection.folder.glob(".*")
    assert b"secret" not in record.read_bytes()


def test_a_url_that_is_gone_fails_only_if_it_is_known_to_be_new(collection, shop):
    listed(collection, f"{shop.url}/cat.jpg")
    collection.run("list.csv")
    row = collection.rows()["cat"]
    listed(collection, f"{shop.url}/gone")
    assert "404" in collection.run("list.csv", exit_code=1)

    forget_fingerprints(collection)

    assert "cat: not compared" in collection.run("list.csv")
    assert collection.rows()["cat"] == row


def test_a_damaged_record_only_costs_a_download(collection, shop):
    listed(collection, f"{shop.url}/cat.jpg")
    collection.run("list.csv")
    [record] = collection.folder.glob(".*")
    record.write_bytes(b"damaged" * 100)

    said = collection.run("list.csv")

    assert ("1 there already" in said, said.count(record.name), len(shop.asked)) == (True, 1, 2)


def test_verify_restores_lost_originals(collection):
    large = CAT + bytes(600_000)
    names = ("missing", "cut", "zeroed", "whole")
    collection.write({f"photos/{name}.jpg": large for name in names})
    collection.run("photos")
    stored = collection.stored()
    files = [next(collection.stack.folder.rglob(f"raw-images/{stored[f'{name}.jpg']['id']}")) for name in names]
    files[0].unlink()
    files[1].write_bytes(large[:400_000])
    files[2].write_bytes(bytes(len(large)))

    said = collection.run("photos", "--verify", "--rendition", "other=flip")

    assert [file.exists() and file.read_bytes() == large for file in files] == [True] * 4
    assert "3 restored" in said
    assert "1 there already" in said


def test_a_folder_of_a_bucket(collection, settings):
    require_services(settings)
    keys = settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value()
    host = settings.minio_endpoint.removeprefix("http://")
    bucket = collection.name
    aws = {"AWS_ENDPOINT_URL_S3": f"http://{host}", "AWS_ACCESS_KEY_ID": keys[0], "AWS_SECRET_ACCESS_KEY": keys[1]}
    aws["AWS_EC2_METADATA_DISABLED"] = "true"
    objects = {
        "in/a/Ö +%.jpg": CAT,
        "in/b": CAT,
        "in/c/": b"",
        "in/notes.txt": b"x",
        "in/#recycle/a.jpg": CAT,
        "inner/a.jpg": CAT,
    }
    objects["in/mac/Icon\r"] = b""
    assert "NoSuchBucket" in collection.run(f"s3://{bucket}", exit_code=1, **aws)
    assert "bucket name" in collection.run("s3://a b", exit_code=1, **aws)
    store = Minio(host, access_key=keys[0], secret_key=keys[1], secure=False)
    store.make_bucket(bucket)
    try:
        for key, content in objects.items():
            store.put_object(bucket, key, io.BytesIO(content), len(content))

        assert "2 imported, 2 without a picture" in collection.run(f"s3://{bucket}/in", **aws)

        assert {key: image["size_bytes"] for key, image in collection.stored().items()} == {
            "in/a/Ö +%.jpg": len(CAT),
            "in/b": len(CAT),
        }
        store.put_object(bucket, "in/b", io.BytesIO(DOG), len(DOG))
        assert "1 imported, 1 there already, 1 failed" in collection.run(f"s3://{bucket}", exit_code=1, **aws)
        store.put_object(bucket, "in/a/Ö +%.jpg", io.BytesIO(CAT[:14] + b"\1" + CAT[15:]), len(CAT))
        assert "2 failed" in collection.run(f"s3://{bucket}/in", exit_code=1, **aws)
        assert "2 replaced" in collection.run(f"s3://{bucket}/in", "--replace", **aws)
    finally:
        for key in objects:
            store.remove_object(bucket, key)
        store.remove_bucket(bucket)


def test_wrong_options_store_and_replace_nothing(collection):
    collection.write({"in/a.jpg": CAT})

    for options, message in (
        (["nowhere"], "is not a folder"),
        (["in", "--out", "in/a.jpg"], "is not the report"),
        (["in", "--link", "melt"], "--link: melt"),
        (["in", "--key-column", "sku"], "are for a list"),
        (["in", "--tag", " "], "--tag: "),
    ):
        assert message in collection.run(*options, exit_code=2)

    assert (collection.stored(), (collection.folder / "in/a.jpg").read_bytes()) == ({}, CAT)


def test_a_sources_copy_is_imported_too(tmp_path):
    (tmp_path / "old").mkdir()
    (tmp_path / "old/cat.jpg").write_bytes(CAT)
    sources = json.dumps({"old": {"origin": str(tmp_path / "old"), "owner": "user", "public": True}})
    with closing(ForkedStack(tmp_path, {"SOURCES": sources}, None)) as stack:
        stack.start(1)
        assert stack.http.get("/s/old/cat.jpg").status_code == 200

        assert run_command("import", "--url", stack.url, "--key-prefix", "old/", "old", cwd=tmp_path).returncode == 0
        images = stack.http.get("/api/v1/images", headers=stack.as_user()).json()["items"]
        assert [(image["key"], image["is_copy"]) for image in images] == [("old/cat.jpg", False)]

"""`image-processor takedown` against a running service, and what `import` and `push` do afterwards."""

import hashlib
import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import count
from unittest.mock import AsyncMock
from uuid import uuid4

import httpx
import pytest

from cli.moving.importing.exports.manifest import MANIFEST
from cli.pictures import takedown as command
from cli.pictures import visitor
from image_processor_client import Client, Password
from tests.e2e.conftest import standalone_with
from tests.support.files.pictures import photo_jpeg
from tests.support.running.commands import run_command

pytestmark = pytest.mark.slow

WIDTHS = count(40)


@pytest.fixture(scope="module")
def origin(tmp_path_factory):
    return tmp_path_factory.mktemp("origin")


@pytest.fixture(scope="module")
def url(tmp_path_factory, origin):
    folder = tmp_path_factory.mktemp("takedown")
    (folder / "config.yaml").write_text("sources: {shop: {owner: user, public: true}}")
    with standalone_with(folder, f"--source=origin={origin}") as url:
        yield url


@pytest.fixture
def client(url):
    with Client(url, Password("user", "password")) as client:
        yield client


@pytest.fixture(autouse=True)
def waited(monkeypatch):
    """Skips the wait for other gateways, since there is only one."""
    monkeypatch.setattr(visitor, "PAUSES_SECONDS", (0, 0.2))
    monkeypatch.setattr(command, "sleep", AsyncMock())
    return command.sleep


def new_picture():
    return photo_jpeg(next(WIDTHS), 30)


def upload(client, content=None, **options):
    return client.wait(client.upload(content or new_picture(), key=f"shop/{uuid4().hex}.jpg", **options)["id"])


def get(url):
    return httpx.get(url, timeout=60, trust_env=False)


@pytest.mark.parametrize("named_by", ["id", "link", "path"])
def test_a_picture_that_was_uploaded_twice_is_gone_in_one_step(url, client, waited, named_by):
    content = new_picture()
    image = upload(client, content)
    twin = upload(client, content)
    targets = {"id": image["id"], "link": image["result"]["url"], "path": f"{url}/s/{image['key']}?w=20"}
    assert get(targets["path"]).status_code == 200

    code, output, errors = run_command("takedown", targets[named_by], "--reason", "court order", "--url", url)

    assert code == 0, errors
    assert all(f"in the trash: {each['id']}" in output for each in (image, twin))
    assert all(word in output for word in ("cache tags", "Browsers", "Backups", "Exports"))
    assert f"gone: {targets['link' if named_by == 'id' else named_by]}" in output
    assert waited.await_args.args[0] > 0
    assert [get(each).status_code for each in (targets["link"], targets["path"], twin["result"]["url"])] == [404] * 3
    assert "court order" in [each["reason"] for each in client.hidden_files() if each["sha256"] == image["sha256"]]
    assert run_command("takedown", targets[named_by], "--url", url).returncode == 0


def test_a_file_at_an_origin_is_gone_under_both_names(url, origin):
    content = new_picture()
    for name in ("a.jpg", "b.jpg"):
        (origin / name).write_bytes(content)

    code, _, errors = run_command("takedown", f"{url}/s/origin/a.jpg?w=20", "--url", url, "--user", "admin-user")

    assert code == 0, errors
    assert get(f"{url}/s/origin/b.jpg").status_code == 404


def test_a_picture_with_the_watermark_is_named(url, client):
    watermark = upload(client)
    marked = upload(client, processing=f"watermark:{watermark['id']}")

    _, output, _ = run_command("takedown", watermark["id"], "--url", url)

    assert marked["id"] in output.partition("What remains")[2]


@pytest.mark.parametrize(
    ("status", "status_of_webp", "problem"),
    [(200, 200, "a cache still serves"), (404, 200, "a cache still serves"), (403, 403, "can't be checked (403)")],
)
def test_a_cdn_that_may_still_show_it_fails_the_command_and_gets_no_login(url, client, status, status_of_webp, problem):
    requests = []

    class Cdn(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(self.headers)
            self.send_response(status_of_webp if "webp" in self.headers["Accept"] else status)
            self.end_headers()

    image = upload(client)
    with HTTPServer(("127.0.0.1", 0), Cdn) as cdn:
        threading.Thread(target=cdn.serve_forever, args=(0.01,), daemon=True).start()
        quoted = image["result"]["url"].replace(url, f"http://127.0.0.1:{cdn.server_port}")
        try:
            code, _, errors = run_command("takedown", quoted, "--url", url)
        finally:
            cdn.shutdown()

    assert (code, f"{problem}: {quoted}" in errors) == (1, True), errors
    assert ("LINK_CACHE_SECONDS" in errors) == (status_of_webp == 200)
    assert client.get(image["id"])["trashed"]
    assert not any("Authorization" in headers for headers in requests)


@pytest.mark.parametrize(("target", "code"), [("cat.jpg", 2), (str(uuid4()), 1)], ids=["neither", "unknown id"])
def test_a_wrong_target_is_refused(url, target, code):
    ended = run_command("takedown", target, "--url", url)

    assert (ended.returncode, "Traceback" in ended.stderr, ended.stdout) == (code, False, "")


@pytest.mark.parametrize("empties_trash", [False, True])
def test_nightly_runs_skip_what_was_trashed_or_taken_down(url, client, tmp_path, empties_trash):
    folder = tmp_path / "pictures"
    folder.mkdir()
    for name in ("a.jpg", "b.jpg"):
        (folder / name).write_bytes(new_picture())
    nightly = ["import", str(folder), "--url", url, "--key-prefix=shop/nightly/", f"--out={tmp_path}/report.csv"]
    assert run_command(*nightly).returncode == 0
    trashed, taken_down = sorted(client.images(key_prefix="shop/nightly/"), key=lambda image: image["key"])
    client.trash(trashed["id"])
    client.take_down(taken_down["id"])
    if empties_trash:
        for image in (trashed, taken_down):
            client.delete(image["id"])

    code, output, _ = run_command(*nightly)
    pushed = run_command("push", str(folder / "b.jpg"), "--url", url, f"--out={tmp_path}/out", "--json")

    assert (code, "2 skipped" in output) == (0, True)
    assert (tmp_path / "report.csv").read_text().count("skipped: ") == 2
    assert list(client.images(key_prefix="shop/nightly/")) == []
    assert (pushed.returncode, json.loads(pushed.stdout.splitlines()[0])["status"]) == (0, "skipped")


def test_an_imported_replacement_is_public_only_within_both_windows(url, client, tmp_path):
    old = upload(client, processing="none", public_until="2091-01-01T00:00:00Z")
    content = new_picture()
    (tmp_path / "new.jpg").write_bytes(content)
    line = {"path": "new.jpg", "id": "", "key": old["key"], "filename": "new.jpg"}
    window = {"public_from": "2090-01-01T00:00:00Z", "public_until": "2095-01-01T00:00:00Z"}
    (tmp_path / MANIFEST).write_text(json.dumps(line | window | {"sha256": hashlib.sha256(content).hexdigest()}))

    code, _, errors = run_command("import", str(tmp_path), "--url", url, "--replace", f"--out={tmp_path}/report.csv")

    assert code == 0, errors
    [new] = client.images(key=old["key"])
    assert (new["replaces"], new["public_from"][:4], new["public_until"][:4]) == (old["id"], "2090", "2091")

"""What the operator of a source sets and reads: the credit in its pictures, its cached bytes, and the request log."""

import re
import subprocess
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from tests.support.files.credited_files import NAME, exif, saved
from tests.support.polling import wait_until
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedServer

pytestmark = pytest.mark.slow

RUNBOOK = Path(__file__).parents[2] / "docs/operations/runbook.md"
PICTURE = "/s/photos/a.jpg?w=10"


@contextmanager
def serving(folder, **settings):
    (folder / "photos").mkdir(exist_ok=True)
    if not (folder / "photos/a.jpg").exists():
        (folder / "photos/a.jpg").write_bytes(saved("JPEG", exif=exif()))
    source = "sources: {photos: {origin: ./photos, public: true, owner: desk, max_bytes: 5000000}}\n"
    (folder / "config.yaml").write_text(source)
    with closing(ForkedServer(folder, settings)) as server:
        server.start_gateway()
        yield server
        server.stop()


def test_stored_variants_get_the_credit_once_it_is_turned_on(tmp_path):
    with serving(tmp_path) as server:
        before = server.http.get(PICTURE).raise_for_status()
    with serving(tmp_path, KEEP_COPYRIGHT="true") as server:
        after = server.http.get(PICTURE, headers={"If-None-Match": before.headers["ETag"]})

    assert NAME.encode() not in before.content
    assert (after.status_code, NAME.encode() in after.content) == (200, True)


def test_a_source_with_an_owner_shows_its_cached_bytes(tmp_path):
    with serving(tmp_path) as server:
        admin = server.as_user("admin-user")
        size = len(server.http.get(PICTURE).raise_for_status().content)

        wait_until(
            lambda: server.http.get("/api/v1/accounts/desk", headers=admin).json().get("cached_bytes") == size,
            "the variant to be counted",
            30,
        )
        overview = server.http.get("/api/v1/overview", headers=admin).json()
        status = run_command("status", "--data", "data", cwd=tmp_path)

    assert overview["sources"] == [{"name": "photos", "cached_bytes": size, "max_bytes": 5_000_000}]
    assert re.search(rf"Cached by sources:\n  photos: {size} bytes of [\d.]+ MB", status.stdout), status


def test_the_runbook_counts_the_requested_sizes_and_the_log_has_no_words(tmp_path):
    with serving(tmp_path) as server:
        for _ in range(3):
            server.http.get(PICTURE).raise_for_status()
        user = server.as_user()
        image = server.upload(user, saved("JPEG"), processing="none").json()
        link = server.http.post(f"{image['links']['self']}/links", headers=user, json={"processing": "flip|text:Sale"})
        server.http.get(f"/i/{link.json()['url'].partition('/i/')[2]}").raise_for_status()
        log_file = server.gateway.log
    log = log_file.read_text()
    (tmp_path / "gateway.log").write_text(log)
    [command] = re.findall(r"^jq .*gateway\.log.*", RUNBOOK.read_text(), re.MULTILINE)

    counted = subprocess.run(["sh", "-c", command], cwd=tmp_path, capture_output=True, text=True, check=True)

    (most, path, steps), (fewest, _, link_steps) = map(str.split, counted.stdout.splitlines())
    assert (most, path, steps.startswith("resize:10")) == ("3", "/s/photos/a.jpg", True)
    assert (fewest, link_steps) == ("1", "flip|text")
    assert "U2FsZQ" not in log

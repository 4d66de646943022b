"""`migrate` runs while a release's own gateway and worker serve 100,000 images. Then today's programs take over."""

import asyncio
import subprocess
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from itertools import count
from urllib.parse import urlsplit

import pytest

from tests.e2e.conftest import own_services
from tests.support.databases import transaction
from tests.support.old_databases import add_images
from tests.support.pictures import photo_jpeg
from tests.support.polling import eventually, wait_until
from tests.support.programs import missing
from tests.support.released.record import install
from tests.support.stack import Process, Stack

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

IMAGES = 100_000
PHOTO = photo_jpeg(96, 64)
# The last release comes first. Its migration is short, so the dump runs beside one that changes `images`.
RELEASES = {"0.12.0": ("5206dc02", False), "0.7.0 beside a dump": ("cee2e72", True)}


class Traffic:
    """Three clients, each of which uploads, reads, lists, deletes and follows links, about four times a second."""

    def __init__(self, stack):
        self.stack, self.ended = stack, threading.Event()
        self.kept, self.failures, self.rounds = {}, [], Counter()
        user = stack.as_user()
        first = stack.final(user, stack.upload(user, PHOTO, processing="resize:48").json()["id"])
        self.link = urlsplit(first["result"]["url"]).path

    @contextmanager
    def running(self):
        with ThreadPoolExecutor(3) as pool:
            self.clients = [pool.submit(self._client, name) for name in "abc"]
            try:
                yield
            finally:
                self.ended.set()
        for client in self.clients:
            client.result()

    def wait_for_rounds(self):
        """Waits until each client has begun and ended a round."""
        before = self.rounds.copy()
        wait_until(
            lambda: any(each.done() for each in self.clients) or len(self.rounds - before - Counter("abc")) == 3, "traffic", 120
        )

    def _client(self, name):
        http = self.stack.http
        for number in count():
            user, key = self.stack.as_user(), f"{name}/{number}.jpg"
            sent = self._check(self.stack.upload(user, PHOTO, processing="resize:32", key=key))
            for path in (self.link, "/api/v1/images?limit=3"):
                self._check(http.get(path, headers=user))
            if sent.is_success and number % 3 == 2:
                self._check(http.delete(sent.headers["location"], headers=user))
            elif sent.is_success:
                self._check(http.get(sent.headers["location"], headers=user))
                self.kept[sent.json()["id"]] = key
            self.rounds[name] += 1
            if self.ended.wait(0.8):
                return

    def _check(self, response):
        if not response.is_success:
            self.failures.append(f"{response.request.method} {response.url.path}: {response.text}")
        return response


def program_of(commit, folder):
    if subprocess.run(["git", "cat-file", "-e", commit], capture_output=True).returncode:
        missing(f"This clone lacks the commit {commit}; run: git fetch --unshallow")
    folder.mkdir()
    return install(commit, folder), "-c", "from cli.main import main; main()"


async def start_beside_a_dump(url, start, traffic):
    """Holds a dump's snapshot and locks until the migration has tried twice, and every client has been served."""
    async with transaction(url) as dump:
        await dump.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; LOCK images, events IN ACCESS SHARE MODE; SELECT 1")
        migration = start()

        async def has_tried_twice():
            return migration.log.read_text().count("waiting for a lock") >= 2

        await eventually(has_tried_twice, "the migration to wait", 120)
        await asyncio.to_thread(traffic.wait_for_rounds)
        assert migration.is_running()
    return migration


@pytest.mark.parametrize(("commit", "beside_a_dump"), RELEASES.values(), ids=RELEASES)
def test_no_request_fails_and_no_upload_is_lost(commit, beside_a_dump, settings, tmp_path):
    program = program_of(commit, tmp_path / "release")
    with own_services(settings) as services, closing(Stack(tmp_path, services, settings.issuer, program)) as stack:
        url = services["POSTGRES_URL"]
        assert Process(["migrate"], services, tmp_path / "first.log", program).wait(120) == 0
        asyncio.run(add_images(url, IMAGES))
        stack.start()
        traffic = Traffic(stack)

        def start():
            return Process(["migrate"], services, tmp_path / "migrate.log")

        with traffic.running():
            migration = asyncio.run(start_beside_a_dump(url, start, traffic)) if beside_a_dump else start()
            try:
                assert migration.wait(300) == 0, migration.log.read_text()
            finally:
                migration.kill()
            traffic.wait_for_rounds()

        assert traffic.failures == []
        assert {stack.final(stack.as_user(), each)["status"] for each in traffic.kept} == {"completed"}
        stack.kill()
        check_with_todays_programs(Stack(tmp_path, services, settings.issuer), traffic)


def check_with_todays_programs(stack, traffic):
    with closing(stack):
        stack.start()
        user = stack.as_user()
        image = stack.final(user, stack.upload(user, PHOTO).json()["id"])
        assert (image["status"], image["processing"], image["result"]["width"]) == ("completed", "resize:800|grayscale", 800)
        assert stack.http.get(traffic.link).status_code == 200
        for folder in ("a/", "b/", "c/"):
            listed = stack.http.get("/api/v1/images", headers=user, params={"key_prefix": folder, "limit": 100}).json()["items"]
            newest = sorted((each for each, key in traffic.kept.items() if key.startswith(folder)), reverse=True)[:100]
            assert [each["id"] for each in listed] == newest
        earliest = stack.http.get("/api/v1/images?owner=owner-2&key_prefix=products/2/", headers=stack.as_user("admin-user"))
        assert [each["key"] for each in earliest.json()["items"]] == ["products/2/front.jpg"]

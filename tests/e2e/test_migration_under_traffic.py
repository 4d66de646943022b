"""`migrate` runs while the last release's gateway and worker serve 100,000 images.

Then today's programs join them.
"""

import asyncio
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from io import BytesIO
from itertools import count
from json import dumps
from urllib.parse import urlsplit
from uuid import uuid4

import pytest

from tests.e2e.conftest import own_services
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.released import LAST_RELEASE
from tests.support.released.beside import PHOTO, program_of, width_of, within_major_version
from tests.support.released.record import object_store
from tests.support.running.forked import ForkedStack
from tests.support.running.stack import Process, Stack
from tests.support.servers.databases import execute
from tests.support.servers.old_databases import LAST_OF_1, add_images, upgrade_to

pytestmark = [pytest.mark.slow, within_major_version]

IMAGES = 100_000
BUCKET = "processed-images"
FORGET_ADDED_IMAGES = """
ALTER TABLE images DISABLE TRIGGER images_folders_removed;
DELETE FROM renditions WHERE owner LIKE 'owner-%';
DELETE FROM images WHERE owner LIKE 'owner-%';
ALTER TABLE images ENABLE TRIGGER images_folders_removed
"""


class Traffic:
    """Three clients, each of which uploads, reads, lists, deletes, follows links and asks for new pictures by path."""

    def __init__(self, stack, origin):
        self.stack = stack
        self.origin = origin
        self.ended = threading.Event()
        self.kept = {}
        self.sizes = {}
        self.failures = []
        self.rounds = Counter()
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
            lambda: any(each.done() for each in self.clients) or len(self.rounds - before - Counter("abc")) == 3,
            "traffic",
            120,
        )

    def _client(self, name):
        http = self.stack.http
        for number in count():
            user = self.stack.as_user()
            key = f"{name}/{number}.jpg"
            sent = self._check(self.stack.upload(user, PHOTO, processing="resize:32", key=key))
            for path in (self.link, "/api/v1/images?limit=3"):
                self._check(http.get(path, headers=user))
            if sent.is_success and number % 3 == 2:
                self._check(http.delete(sent.headers["location"], headers=user))
            elif sent.is_success:
                self._check(http.get(sent.headers["location"], headers=user))
                self.kept[sent.json()["id"]] = key
            (self.origin / f"{name}{number}.jpg").write_bytes(PHOTO)
            size = f"/s/{'web' if name == 'a' else 'folder'}/{name}{number}.jpg?w=40&q=85"
            self.sizes[size] = self._check(http.get(size)).content
            self.rounds[name] += 1
            if self.ended.wait(0.8):
                return

    def _check(self, response):
        if not response.is_success:
            self.failures.append(f"{response.request.method} {response.url.path}: {response.text}")
        return response


@contextmanager
def sources_of(folder):
    """Yields the setting for two sources that show the folder's files: directly, and through a web server."""
    folder.mkdir()
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=folder)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        origins = {"folder": str(folder), "web": f"http://127.0.0.1:{server.server_port}/"}
        try:
            yield {"SOURCES": dumps({name: {"origin": origin, "public": True} for name, origin in origins.items()})}
        finally:
            server.shutdown()


def test_the_last_release_serves_during_the_migration_and_beside_todays_programs(settings, tmp_path):
    program, origin = program_of(LAST_RELEASE, tmp_path / "code"), tmp_path / "origin"
    # the sweep must not see the objects of other tests
    store = object_store(settings)
    prefix = f"upgrade-{uuid4().hex}"

    def results():
        return {
            each.object_name.removeprefix(f"{prefix}/")
            for each in store.list_objects(BUCKET, f"{prefix}/", recursive=True)
        }

    (tmp_path / "last").mkdir()
    with ExitStack() as cleanup:
        environment = cleanup.enter_context(own_services(settings, is_migrated=False))
        environment |= cleanup.enter_context(sources_of(origin))
        environment |= {"S3_PREFIX": prefix}
        last = cleanup.enter_context(closing(Stack(tmp_path / "last", environment, settings.issuer, program)))
        today = cleanup.enter_context(closing(ForkedStack(tmp_path, environment, settings.issuer)))

        def run(command, *program):
            process = Process(command.split(), environment, tmp_path / "commands.log", *program)
            cleanup.callback(process.kill)
            assert process.wait(300) == 0, process.log.read_text()

        # The rows are written as 1.x had them, so the last release itself brings them into its form.
        asyncio.run(upgrade_to(environment["POSTGRES_URL"], LAST_OF_1))
        asyncio.run(add_images(environment["POSTGRES_URL"], IMAGES))
        run("migrate --major", program)
        last.start()
        traffic = Traffic(last, origin)
        with traffic.running():
            traffic.wait_for_rounds()
            run("migrate")
            today.start_gateway()
            traffic.wait_for_rounds()
        assert traffic.failures == []
        assert {last.final(last.as_user(), each)["status"] for each in traffic.kept} == {"completed"}
        # Today's gateway works with the last release's worker.
        check_shared_purges(origin, today, last)
        remade = last.final(last.as_user(), last.upload(last.as_user(), PHOTO, processing="resize:32").json()["id"])

        # Without a worker, nothing can be rendered.
        last.workers[0].stop()
        assert {size: today.http.get(size).content for size in traffic.sizes} == traffic.sizes
        check_stored_images(today, traffic)

        start_remake(today, last, remade)
        today.start_worker()
        # The last release deletes the result that today's worker has stored.
        image = last.final(last.as_user(), last.upload(last.as_user(), PHOTO).json()["id"])
        [result] = [key for key in results() if key.startswith(image["id"])]
        assert last.http.delete(image["links"]["self"], headers=last.as_user()).is_success
        assert result not in results()
        check_remake_ends(today, last, remade, results)
        before = results()
        for source in ("folder", "web"):
            (origin / f"{source}.jpg").write_bytes(PHOTO)
            assert width_of(today, f"/s/{source}/{source}.jpg?w=30") == 30
        wait_until(lambda: len(results() - before) >= 2, "the variants to be stored")
        variants = results() - before

        orphan = f"{uuid4()}/1"
        store.put_object(BUCKET, f"{prefix}/{orphan}", BytesIO(PHOTO), len(PHOTO))
        # The sweep would look for the object of each of these rows.
        asyncio.run(execute(environment["POSTGRES_URL"], FORGET_ADDED_IMAGES))
        run("sweep --grace 0", program)
        assert results() & {orphan, *variants} == variants

        # Today's gateway has made the first two copies, and hasn't stored the folder's file.
        listed = today.http.get(
            "/api/v1/images?owner=source:folder&key=folder/folder.jpg", headers=today.as_user("admin-user")
        )
        assert not list(store.list_objects("raw-images", f"{prefix}/{listed.json()['items'][0]['id']}"))
        (origin / "new.jpg").write_bytes(PHOTO)
        for path in ("folder/folder.jpg", "web/web.jpg", "folder/new.jpg", "web/new.jpg"):
            assert width_of(last, f"/s/{path}?w=50") == 50


def start_remake(today, last, image):
    user = last.as_user()
    path = f"{image['links']['self']}/renditions/default"
    assert last.http.put(path, headers=user, json={"processing": "resize:24", "remake": True}).status_code == 202
    assert is_remaking(today, image)
    assert [width_of(each, f"{image['links']['self']}/content", user) for each in (last, today)] == [32, 32]


def is_remaking(stack, image):
    return (
        stack.http.get(image["links"]["self"], headers=stack.as_user()).json()["renditions"]["default"].get("remaking")
    )


def check_remake_ends(today, last, image, results):
    user = last.as_user()
    path = image["links"]["self"]
    wait_until(
        lambda: {width_of(each, f"{path}/content", user) for each in (last, today)} == {24}, "the new picture", 60
    )
    assert not is_remaking(today, image)
    files = {key for key in results() if key.startswith(image["id"])}
    assert last.http.delete(path, headers=user).is_success
    assert (len(files), files & results()) == (2, set())


def check_shared_purges(origin, *stacks):
    """Each release's purge holds for the other."""
    for number, (purges, shows) in enumerate((stacks, stacks[::-1])):
        file = origin / f"purged{number}.jpg"
        url = f"/s/web/purged{number}.jpg?auto=format"
        for width in (None, 80, 70):
            if width:
                file.write_bytes(photo_jpeg(width, 50))
                assert purges.http.post(
                    "/api/v1/purges", json={"url": url}, headers=purges.as_user("admin-user")
                ).is_success
                wait_until(partial(has_width, shows, url, width), "the purge to count", 30)
            else:
                assert shows.http.get(url).status_code == 404


def has_width(stack, path, width):
    return stack.http.get(path).is_success and width_of(stack, path) == width


def check_stored_images(stack, traffic):
    user = stack.as_user()
    assert stack.http.get(traffic.link).status_code == 200
    for folder in ("a/", "b/", "c/"):
        listed = stack.http.get("/api/v1/images", headers=user, params={"key_prefix": folder, "limit": 100}).json()[
            "items"
        ]
        newest = sorted((each for each, key in traffic.kept.items() if key.startswith(folder)), reverse=True)[:100]
        assert [each["id"] for each in listed] == newest
    earliest = stack.http.get(
        "/api/v1/images?owner=owner-2&key_prefix=products/2/", headers=stack.as_user("admin-user")
    )
    assert [each["key"] for each in earliest.json()["items"]] == ["products/2/front.jpg"]

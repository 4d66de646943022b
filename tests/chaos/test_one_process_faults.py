"""`serve` keeps the five promises when it is killed, when its disk is full, and when its bucket is unavailable."""

import errno
import os
import shutil
import sqlite3
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from pathlib import Path
from uuid import uuid4

import httpx
import pytest
from minio import Minio

from tests.support.chaos.one_process import OneProcess
from tests.support.chaos.proxy import Proxy
from tests.support.chaos.servers import Server, Servers
from tests.support.polling import wait_until
from tests.support.rows.stored_rows import STATUS
from tests.support.running.forked import ForkedServer
from tests.support.running.stack import Stack
from tests.support.servers.programs import run_privileged
from tests.support.servers.receivers import receiving

# A render takes longer than an upload or a status read.
SLOW = "|".join(["blur:5"] * 8 + ["resize:800", "grayscale"])
# With more room than it must have to be ready.
DISK_BYTES = 96 * 1024 * 1024
# No test waits for a lease to end: the next start has to see to what a killed process held.
QUICK = {"DISPATCH_INTERVAL_SECONDS": "0.2", "WORKER_PROCESSES": "1", "LEASE_SECONDS": "600", "STALE_SECONDS": "600"}


@contextmanager
def serving(
    folder: Path, environment: dict[str, str], objects: Callable[[], int] | None = None
) -> Iterator[OneProcess]:
    with closing(ForkedServer(folder, environment)) as stack, receiving() as webhook:
        stack.start()
        one_process = OneProcess(stack, objects)
        one_process.subscribe(*webhook)
        yield one_process


@pytest.fixture
def one_process(tmp_path: Path) -> Iterator[OneProcess]:
    with serving(tmp_path, QUICK) as one_process:
        yield one_process


def test_killed_again_and_again_in_the_middle_of_its_work(one_process: OneProcess) -> None:
    stack = one_process.stack
    for _ in range(2):
        for _ in range(3):
            one_process.accept(SLOW)
        wait_until(one_process.is_at_work, "work to begin")

        # when, with uploads under way
        with ThreadPoolExecutor() as clients:
            sent = [clients.submit(one_process.upload) for _ in range(2)]
            wait(sent, return_when=FIRST_COMPLETED)
            stack.kill()
        one_process.accepted += [
            upload.result().json()["id"]
            for upload in sent
            if not upload.exception() and upload.result().status_code == 202
        ]
        stack.start()

    # then: uploads without a response may be there or not, but whole
    there = one_process.images()
    assert set(one_process.accepted) <= {image["id"] for image in there}
    one_process.accepted = [image["id"] for image in there]
    one_process.audit()


# `flip` ends the whole service, as a picture does for which the machine has too little memory. The sandbox would forbid
# that.
# It waits for the file `go`, so that the test has got its response first.
DEADLY_FLIP = """
import os, pathlib, signal, time
from PIL import Image
from worker.pool.sandbox import Sandbox
Sandbox.enter = lambda _: False
def service():
    with open(f"/proc/{os.getppid()}/stat") as fork_server:
        return int(fork_server.read().rpartition(")")[2].split()[1])
def flip(*_):
    go, pid = pathlib.Path(__file__).with_name("go"), service()
    while not go.exists():
        os.kill(pid, 0)
        time.sleep(0.005)
    go.unlink()
    os.kill(pid, signal.SIGKILL)
Image.Image.transpose = flip
"""


def test_a_picture_that_takes_the_service_down_each_time_harms_no_other(tmp_path: Path) -> None:
    # given one that does so before those beside it are done
    (tmp_path / "sitecustomize.py").write_text(DEADLY_FLIP)
    stack = Stack(tmp_path, QUICK | {"WORKER_PROCESSES": "3", "PYTHONPATH": str(tmp_path)}, None)
    ends: dict[str, str] = {}
    try:
        stack.start()
        one_process = OneProcess(stack)
        for _ in range(2):
            one_process.accept(SLOW)
        one_process.accept("flip")

        # when
        for _ in range(6):
            assert stack.gateway is not None
            (tmp_path / "go").touch()
            stack.gateway.wait()
            with closing(sqlite3.connect(one_process.data / "images.db")) as rows:
                statuses = f"SELECT processing, group_concat(DISTINCT {STATUS}) FROM renditions GROUP BY 1"  # noqa: S608
                ends = dict(rows.execute(statuses))
            if ends[SLOW] == "completed":
                break
            stack.start()
    finally:
        stack.close()

    # then
    assert ends == {SLOW: "completed", "flip": "processing"}


@contextmanager
def small_disk(place: Path) -> Iterator[None]:
    place.mkdir()
    run_privileged("mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "tmpfs", place)
    try:
        yield
    finally:
        subprocess.run(["umount", str(place)], check=True)


@pytest.fixture
def on_a_small_disk(tmp_path: Path) -> Iterator[OneProcess]:
    # Where the disk was too full even for writing down that an attempt had ended, its lease has to.
    with small_disk(tmp_path / "data"), serving(tmp_path, QUICK | {"LEASE_SECONDS": "3"}) as one_process:
        yield one_process


def fill(disk: Path) -> Path:
    """Leaves no room for anything, not even a row.

    → the file that takes it.
    """
    filler = disk / "filler"
    size = 0
    part = os.statvfs(disk).f_bsize << 20
    with filler.open("wb") as file:
        # In ever smaller parts, because the service may be writing just now.
        while part:
            try:
                os.posix_fallocate(file.fileno(), size, part)
                size += part
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                part //= 2
    return filler


def assert_refused(response: httpx.Response) -> None:
    assert (response.status_code, response.json()["type"]) == (503, "urn:image-processor:problem:unavailable"), (
        response.text
    )
    assert int(response.headers["Retry-After"]) > 0


def test_a_full_disk_refuses_uploads_and_finishes_what_was_accepted_when_there_is_room(
    on_a_small_disk: OneProcess,
) -> None:
    one_process = on_a_small_disk
    stack = one_process.stack
    # given images that wait for their turn, and a key whose first use will find no room to be noted
    admin = stack.as_user("admin-user")
    for _ in range(3):
        one_process.accept()

    # when
    filler = fill(one_process.data)

    # then
    before = one_process.uploads()
    for _ in range(3):
        assert_refused(one_process.upload())
    assert one_process.uploads() == before
    # the worker may be trying just now
    wait_until(lambda: not one_process.half_written(), "half-written files to be removed")
    ready = stack.http.get("/health/ready")
    assert (ready.status_code, ready.json()["checks"]["object_store"]) == (503, "full"), ready.text
    # reads go on
    assert stack.http.get(f"/api/v1/images/{one_process.accepted[0]}", headers=stack.as_user()).status_code == 200
    assert stack.http.get(f"/api/v1/images/{one_process.accepted[0]}", headers=admin).status_code == 200
    assert stack.gateway is not None
    assert stack.gateway.is_running()

    # when there is room again
    filler.unlink()

    # then
    try:
        wait_until(lambda: stack.http.get("/health/ready").status_code == 200, "room to be seen")
    except AssertionError as error:
        error.add_note(f"{stack.http.get('/health/ready').text}\n{shutil.disk_usage(one_process.data)}\n{stack.log()}")
        raise
    one_process.accept()
    one_process.audit()


def test_a_start_on_a_full_disk_serves_what_is_there_and_finishes_the_rest_later(tmp_path: Path) -> None:
    # This start can't write that the jobs are due, so their time has to come.
    soon_due = {"LEASE_SECONDS": "3", "STALE_SECONDS": "3"}
    with small_disk(tmp_path / "data"), serving(tmp_path, QUICK | soon_due) as one_process:
        for _ in range(3):
            one_process.accept(SLOW)

        # when
        one_process.stack.kill()
        filler = fill(one_process.data)
        one_process.stack.start()

        # then
        assert {image["id"] for image in one_process.images()} == set(one_process.accepted)
        assert_refused(one_process.upload())
        filler.unlink()
        one_process.audit()


@contextmanager
def with_a_bucket(folder: Path, minio: Server, environment: dict[str, str]) -> Iterator[tuple[OneProcess, Proxy]]:
    """Yields `serve`, and the proxy through which it reaches a bucket of its own."""
    store = Minio(minio.url, "minioadmin", "minioadmin", secure=False)
    bucket = f"serve-{uuid4().hex}"
    store.make_bucket(bucket)
    with Proxy(minio.port) as proxy:
        storage = {"STORAGE_TYPE": "s3", "MINIO_ENDPOINT": f"127.0.0.1:{proxy.port}", "S3_BUCKET_NAME": bucket}
        with serving(
            folder,
            environment | storage,
            lambda: [each.object_name for each in store.list_objects(bucket, recursive=True)],
        ) as one_process:
            yield one_process, proxy


def test_an_unavailable_bucket_refuses_uploads_and_fails_no_picture(tmp_path: Path, servers: Servers) -> None:
    # given pictures with one attempt, so that none may be spent on the outage
    short = {"MAX_ATTEMPTS": "1", "SERVICE_TIMEOUT_SECONDS": "2"}
    with with_a_bucket(tmp_path, servers.minio, QUICK | short) as (one_process, proxy):
        stack = one_process.stack
        for _ in range(3):
            one_process.accept(SLOW)

        # when the bucket is silent, and then refuses connections
        for outage in (proxy.freeze, proxy.cut):
            outage()

            # then
            assert_refused(one_process.upload())
        wait_until(lambda: outages(one_process) > 0, "an attempt to end for the outage")

        # when the server has to start during the outage
        stack.kill()
        stack.start()

        # then
        ready = stack.http.get("/health/ready")
        assert (ready.status_code, ready.json()["checks"]["object_store"]) == (503, "unavailable"), ready.text
        statuses = {image["status"] for image in one_process.images()}
        assert "failed" not in statuses
        assert statuses != {"completed"}

        # when the bucket is back
        proxy.heal()

        # then
        wait_until(lambda: stack.http.get("/health/ready").status_code == 200, "the bucket to be seen")
        one_process.accept()
        one_process.audit()


def outages(one_process: OneProcess) -> int:
    with closing(sqlite3.connect(one_process.data / "images.db")) as rows:
        return rows.execute("SELECT sum(outages) FROM renditions").fetchone()[0]

"""A program that is told to stop finishes its work.

tests/chaos kills programs.
"""

import os
import signal
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from common.ports.blob_store import IN_MEMORY_BYTES
from tests.e2e.conftest import stack_of_its_own
from tests.support.chaos.system import children_of
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.repeats import repeats
from tests.support.running.stack import Stack

pytestmark = pytest.mark.slow

PICTURE = photo_jpeg(64, 48)
STOPPING = "stopping: waiting for running jobs"
# Long enough to be interrupted, with a small upload.
LONG = "resize:2000|blur:3|resize:100"


@pytest.fixture(scope="module", params=["serve", "services"])
def shared_stack(request, settings, tmp_path_factory):
    with stack_of_its_own(request.param, settings, tmp_path_factory.mktemp(request.param)) as stack:
        yield stack


@pytest.fixture
def own_stack(shared_stack):
    """A test goes on with the programs that the one before it has restarted."""
    if not (shared_stack.gateway and all(process.is_running() for process in shared_stack.processes())):
        shared_stack.kill()
        shared_stack.start()
    return shared_stack


def _has_picture(pid: int) -> bool:
    """A render process has the original open only while it renders."""
    with suppress(OSError):  # a file is closed, or the process ends
        return any(file.stat().st_size == len(PICTURE) for file in Path(f"/proc/{pid}/fd").iterdir())
    return False


def _freeze_if_rendering(pid: int) -> bool:
    if not _has_picture(pid):
        return False
    os.kill(pid, signal.SIGSTOP)
    wait_until(lambda: "(stopped)" in Path(f"/proc/{pid}/status").read_text(), "the render process to stop")
    if not (is_rendering := _has_picture(pid)):
        os.kill(pid, signal.SIGCONT)
    return is_rendering


def _frozen_render(stack: Stack) -> tuple[str, int]:
    """Uploads a picture, and stops its render halfway.

    Returns the ids of the image and of the render process.
    """
    ids = []
    worker = stack.processes()[-1]

    def freeze() -> int | None:
        # On a busy machine, a whole render may pass unseen.
        if not ids or _status(stack, stack.as_user(), ids[-1]) == "completed":
            ids.append(stack.upload(stack.as_user(), PICTURE, processing=LONG).json()["id"])
        return next(
            (pid for server in children_of(worker.pid) for pid in children_of(server) if _freeze_if_rendering(pid)),
            None,
        )

    pid = wait_until(freeze, "a render to begin", 90)
    return ids[-1], pid


@pytest.mark.parametrize("shared_stack", ["serve", "services", *repeats("standalone")], indirect=True)
def test_sigterm_finishes_what_runs_and_the_next_start_finds_everything_as_it_was(own_stack: Stack) -> None:
    # given a busy service
    user = own_stack.as_user()
    earlier_tracebacks = own_stack.log().count("Traceback")
    done_id = own_stack.upload(user, photo_jpeg(400, 300)).json()["id"]
    done = own_stack.final(user, done_id)
    running, render_process = _frozen_render(own_stack)
    ids = [running, *(own_stack.upload(user, PICTURE, processing="resize:8").json()["id"] for _ in range(7))]
    earlier_stops = own_stack.log().count(STOPPING)

    # when
    with ThreadPoolExecutor(1) as thread:
        stopping = thread.submit(own_stack.stop)
        wait_until(lambda: own_stack.log().count(STOPPING) > earlier_stops, "the worker to wait for its render", 90)
        os.kill(render_process, signal.SIGCONT)
    codes = stopping.result()

    # then
    assert set(codes) == {0}, own_stack.log()
    assert own_stack.log().count("Traceback") == earlier_tracebacks, own_stack.log()
    assert any(running in line and "image completed" in line for line in own_stack.log().splitlines())

    # and the token is still good, because its key was kept
    own_stack.start()
    assert own_stack.http.get(f"/api/v1/images/{done_id}", headers=user).json() == done
    # and nothing waits for a lease to end: what was not begun is with the broker (or the rows) again
    for image_id in ids:
        image = own_stack.final(user, image_id, seconds=90)
        assert (image["status"], image["attempts"]) == ("completed", 1)


def _status(stack: Stack, user: dict[str, str], image_id: str) -> str:
    return str(stack.http.get(f"/api/v1/images/{image_id}/status", headers=user).json()["status"])


def test_a_stopping_gateway_finishes_the_upload_in_progress(own_stack: Stack) -> None:
    # given a body of which the gateway has the first half, in a temporary file
    assert own_stack.gateway is not None
    gateway = own_stack.gateway
    picture = photo_jpeg(1600, 1200) + bytes(2 * IN_MEMORY_BYTES)
    go_on = threading.Event()

    def body() -> Iterator[bytes]:
        yield (
            b'--x\r\nContent-Disposition: form-data; name="image"; filename="a.jpg"\r\n\r\n'
            + picture[: len(picture) // 2]
        )
        go_on.wait(30)
        yield picture[len(picture) // 2 :] + b"\r\n--x--\r\n"

    headers = own_stack.as_user() | {"Content-Type": "multipart/form-data; boundary=x"}
    with ThreadPoolExecutor() as threads:
        upload = threads.submit(own_stack.http.post, "/api/v1/upload", headers=headers, content=body())
        wait_until(lambda: any(own_stack.folder.glob("image-processor-*/upload-*")), "the gateway to read the upload")

        # when it is told to stop, as by Ctrl-C, and has stopped listening
        gateway.send(signal.SIGINT)
        wait_until(lambda: not _listens(own_stack), "the gateway to stop listening")
        go_on.set()

        # then
        assert upload.result(30).status_code == 202
    assert gateway.wait(60) == 0


def _listens(stack: Stack) -> bool:
    try:
        socket.create_connection(("localhost", stack.port), timeout=5).close()
    except OSError:
        return False
    return True

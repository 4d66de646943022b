"""What was accepted is finished, whatever stops meanwhile; and a stop that is asked for is a clean one."""

import signal
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from common.ports.blob_store import IN_MEMORY_BYTES
from tests.e2e.conftest import stack_of_its_own
from tests.support.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.stack import Stack

# Long enough to be interrupted, with a small upload.
LONG = "resize:2000|blur:3|resize:100"


@pytest.fixture(scope="module", params=["serve", pytest.param("services", marks=pytest.mark.slow)])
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


def test_what_was_accepted_is_finished_after_kill_9(own_stack: Stack) -> None:
    # given uploads that were accepted, and a worker that has begun one
    user = own_stack.as_user()
    ids = [own_stack.upload(user, photo_jpeg(64, 48), processing=LONG).json()["id"] for _ in range(6)]
    wait_until(lambda: _status(own_stack, user, ids[0]) in ("processing", "completed"), "work to begin", 90)

    # when
    own_stack.kill()
    own_stack.start()

    # then
    user = own_stack.as_user()
    for image_id in ids:
        assert own_stack.final(user, image_id, seconds=90)["status"] == "completed"


@pytest.mark.slow
@pytest.mark.parametrize("shared_stack", ["serve", "services", "embedded"], indirect=True)
def test_sigterm_finishes_what_runs_and_the_next_start_finds_everything_as_it_was(own_stack: Stack) -> None:
    # given a busy service
    user, earlier_tracebacks = own_stack.as_user(), own_stack.log().count("Traceback")
    done_id = own_stack.upload(user, photo_jpeg(400, 300)).json()["id"]
    done = own_stack.final(user, done_id)
    ids = [own_stack.upload(user, photo_jpeg(64, 48), processing=LONG).json()["id"] for _ in range(8)]
    wait_until(lambda: _status(own_stack, user, ids[0]) != "uploaded", "work to begin")

    # when
    codes = own_stack.stop()

    # then
    assert set(codes) == {0}, own_stack.log()
    assert own_stack.log().count("Traceback") == earlier_tracebacks, own_stack.log()

    # and the token is still good, because its key was kept
    own_stack.start()
    assert own_stack.http.get(f"/api/v1/images/{done_id}", headers=user).json() == done
    # and nothing waits for a lease to end: what was not begun is with the broker (or the rows) again
    for image_id in ids:
        image = own_stack.final(user, image_id, seconds=90)
        assert (image["status"], image["attempts"]) == ("completed", 1)


def _status(stack: Stack, user: dict[str, str], image_id: str) -> str:
    return str(stack.http.get(f"/api/v1/images/{image_id}/status", headers=user).json()["status"])


@pytest.mark.slow
def test_a_stopping_gateway_finishes_the_upload_in_progress(own_stack: Stack) -> None:
    # given a body of which the gateway has the first half, in a temporary file
    assert own_stack.gateway is not None
    gateway, picture = own_stack.gateway, photo_jpeg(1600, 1200) + bytes(2 * IN_MEMORY_BYTES)
    go_on = threading.Event()

    def body() -> Iterator[bytes]:
        yield b'--x\r\nContent-Disposition: form-data; name="image"; filename="a.jpg"\r\n\r\n' + picture[: len(picture) // 2]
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

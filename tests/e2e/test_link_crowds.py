"""A thousand clients ask two gateways for a size that isn't there yet."""

import asyncio
import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from urllib.parse import urlsplit

import pytest

from common.config.settings import Settings
from common.runtime.http_server import allow_open_files
from tests.e2e.conftest import own_services
from tests.support.chaos.system import children_of
from tests.support.files.pictures import photo_jpeg
from tests.support.running.forked import ForkedStack
from tests.support.running.stack import Stack
from tests.support.servers.databases import poll

pytestmark = pytest.mark.slow

CLIENTS = 1000
# Takes about a second, so that the whole crowd waits.
STEPS = "resize:4000|blur:2|blur:3|blur:4|blur:5|resize:300"


@pytest.fixture(scope="module")
def shared_stacks(settings: Settings, tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Stack]]:
    """Two gateways of one service.

    The first has the worker.
    """
    allow_open_files()
    with own_services(settings) as environment, ExitStack() as running:
        stacks = []
        for workers in (1, 0):
            stack = ForkedStack(tmp_path_factory.mktemp("crowd"), environment | {"LEASE_SECONDS": "6"}, settings.issuer)
            running.enter_context(closing(stack)).start(workers)
            stacks.append(stack)
        yield stacks


@pytest.fixture
def stacks(shared_stacks: list[Stack]) -> list[Stack]:
    """Starts the second gateway again if a test has killed it."""
    if shared_stacks[1].gateway is None:
        shared_stacks[1].start_gateway()
    return shared_stacks


@contextmanager
def renders_held(worker: int) -> Iterator[None]:
    """Pauses the worker's render processes, so that it can claim a picture but not finish it."""
    held = [render for fork_server in children_of(worker) for render in children_of(fork_server)]
    assert held
    for pid in held:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in held:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


async def ask(stack: Stack, path: str) -> bytes | None:
    """Returns the picture, or None if the gateway died.

    httpx would take minutes for so many connections.
    """
    try:
        reader, writer = await asyncio.open_connection("127.0.0.1", stack.port)
        with closing(writer):
            writer.write(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
            response = await reader.read()
    except ConnectionError:
        return None
    assert not response or response.startswith(b"HTTP/1.1 200"), response
    return response.partition(b"\r\n\r\n")[2] or None


@pytest.mark.parametrize("killed", ["nobody", "worker", "gateway"])
async def test_all_get_the_picture_and_it_is_made_once(stacks: list[Stack], killed: str) -> None:
    # given
    first, second = stacks
    worker = first.workers[-1]
    user = first.as_user()
    database = first.environment["POSTGRES_URL"]
    image = first.final(user, first.upload(user, photo_jpeg(640, 480)).json()["id"])
    link = first.http.post(f"/api/v1/images/{image['id']}/links", headers=user, json={"processing": STEPS})
    path = urlsplit(link.json()["url"]).path
    of_the_link = f"FROM renditions WHERE image_id = '{image['id']}' AND id <> image_id"

    # when the worker begins only after the crowd has come
    worker.send(signal.SIGSTOP)
    crowd = asyncio.gather(*(ask(stacks[number % 2], path) for number in range(CLIENTS)))
    await poll(database, f"SELECT count(*) {of_the_link} AND state = 'queued'", 1)
    with renders_held(worker.pid):
        worker.send(signal.SIGCONT)
        await poll(database, f"SELECT sum(attempts) {of_the_link}", 1)
        if killed == "gateway":
            second.kill()
        elif killed == "worker":
            worker.kill()
            first.start_worker()
    pictures = await crowd

    # then only the clients of a dead gateway have to ask again
    assert pictures.count(None) == (CLIENTS // 2 if killed == "gateway" else 0)
    [picture] = {each or await ask(first, path) for each in pictures}
    assert picture is not None
    assert picture.startswith(b"\xff\xd8")
    await poll(database, f"SELECT sum(attempts) {of_the_link}", 2 if killed == "worker" else 1)

"""A gateway and a worker of the last release change the same images' names as today's programs.

No picture is lost.
"""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from itertools import cycle, product
from urllib.parse import urlsplit
from uuid import uuid4

import pytest

from tests.e2e.conftest import migrate, own_services
from tests.support.polling import wait_until
from tests.support.released import LAST_RELEASE
from tests.support.released.beside import PHOTO, program_of, width_of, within_major_version
from tests.support.running.forked import ForkedProcess, ForkedStack
from tests.support.running.stack import Stack
from tests.support.servers.databases import execute

pytestmark = [pytest.mark.slow, within_major_version]

# The request, the name, and its new width. Names share pictures, leave them, and come back to freed ones.
CHANGES = [
    ("PUT", "a", 20),
    ("PUT", "b", 20),
    ("remake", "a", 24),
    ("remake", "default", 24),
    ("DELETE", "b", None),
    ("remake", "a", 24),
    ("remake", "a", 36),
    ("DELETE", "a", None),
    ("PUT", "default", 28),
    ("remake", "default", 20),
]


def change_names(stacks):
    """The gateways take turns.

    Returns the widths that an image's names, and all links that it has had, must show.
    """
    user = stacks[0].as_user()
    image = stacks[0].final(user, stacks[0].upload(user, PHOTO, processing="resize:32").json()["id"])
    widths = {urlsplit(image["result"]["url"]).path: 32}
    for stack, (request, name, width) in zip(cycle(stacks), CHANGES):
        path = f"{image['links']['self']}/renditions/{name}"
        if request == "DELETE":
            assert stack.http.delete(path, headers=user).status_code == 204
            del widths[path]
            continue
        body = {"processing": f"resize:{width}", "remake": request == "remake"}
        stack.http.put(path, headers=user, json=body).raise_for_status()
        result = wait_until(partial(final_result, stack, image, name, width), f"{request} of {name}", 120)
        widths |= {path: width, urlsplit(result["url"]).path: width}
    return widths


def final_result(stack, image, name, width):
    found = stack.http.get(image["links"]["self"], headers=stack.as_user()).json()["renditions"].get(name, {})
    return found.get("processing") == f"resize:{width}" and not found.get("remaking") and found.get("result")


def test_mixed_changes_of_names_lose_no_picture(settings, tmp_path):
    program = program_of(LAST_RELEASE, tmp_path / "code")
    with ExitStack() as cleanup:
        environment = cleanup.enter_context(own_services(settings, is_migrated=False))
        environment |= {"S3_PREFIX": f"beside-{uuid4().hex}"}
        old = cleanup.enter_context(closing(Stack(tmp_path / "code", environment, settings.issuer, program)))
        today = cleanup.enter_context(closing(ForkedStack(tmp_path, environment, settings.issuer)))

        def run(command):
            process = ForkedProcess(command.split(), environment, tmp_path / "commands.log")
            cleanup.callback(process.kill)
            assert process.wait(300) == 0, process.log.read_text()

        migrate(environment)
        old.start_worker()
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda each: each.start_gateway(), (old, today)))
            images = list(pool.map(change_names, [(old, today), (today, old)]))
            today.start_worker()
            wait_until(lambda: "worker started" in today.log(), "today's worker", 120)
            images += pool.map(change_names, [(old, today), (today, old)])
        old.workers[0].stop()
        images.append(change_names((old, today)))
        assert all("rendition remade" in each.log() for each in (old, today))

        # The sweep deletes what was retired. `verify` comes before the requests, which would repair a loss.
        asyncio.run(execute(environment["POSTGRES_URL"], "DELETE FROM retired_results"))
        run("sweep --grace 0")
        run("verify --read-data")
        for stack, widths in product((old, today), images):
            assert {path: width_of(stack, path, stack.as_user()) for path in widths} == widths

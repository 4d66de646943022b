"""`image-processor failed`, as an operator uses it on a running service.

Failed images are listed, shown and retried.
"""

import json
import os
import pty
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any
from unittest.mock import patch
from urllib.parse import urlsplit

import pytest

from cli.main import main
from common.config.settings import Settings
from tests.e2e.conftest import own_services
from tests.support.chaos.proxy import Proxy
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.commands import Ended, run_command
from tests.support.running.forked import ForkedStack
from tests.support.running.stack import Stack, free_port

pytestmark = pytest.mark.slow

# Its header and its end are right, and half of its pixels are missing.
_WHOLE = photo_jpeg(800, 600)
CORRUPT = _WHOLE[: len(_WHOLE) // 2] + _WHOLE[-2:]
QUICK = {"DISPATCH_INTERVAL_SECONDS": "0.2", "WORKER_PROCESSES": "1"}


class Operator:
    """Somebody at a shell of the service's machine."""

    def __init__(self, stack: Stack) -> None:
        self.stack = stack
        self.where = ["--data", str(stack.folder / "data")] if stack.is_one_process else []

    def run(self, *arguments: str, **environment: str) -> Ended:
        return run_command("failed", *arguments, *self.where, environment=self.stack.environment | environment)

    def does(self, *arguments: str, **environment: str) -> str:
        ended = self.run(*arguments, **environment)
        assert (ended.returncode, ended.stderr) == (0, ""), ended
        return ended.stdout

    def listed(self, *arguments: str, **environment: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.does("list", *arguments, **environment).splitlines()]

    def on_a_terminal(self, *arguments: str, types: str = "") -> str:
        """Returns what is on the screen in the end.

        That must fit into the terminal's buffer, as nobody reads it meanwhile.
        """
        screen, ours = pty.openpty()
        os.write(screen, types.encode())
        with (
            os.fdopen(ours) as keyboard,
            os.fdopen(os.dup(ours), "w") as output,
            patch.dict(os.environ, self.stack.environment),
            patch.multiple(
                sys,
                argv=["image-processor", "failed", *arguments, *self.where],
                stdin=keyboard,
                stdout=output,
                stderr=output,
            ),
            pytest.raises(SystemExit) as ended,
        ):
            main()
        shown = b""
        with suppress(OSError):  # Linux reports EIO once the other end is closed.
            while chunk := os.read(screen, 65_536):
                shown += chunk
        os.close(screen)
        assert not ended.value.code, shown
        return shown.decode()

    def upload_corrupt(self) -> dict[str, Any]:
        """Returns the failed image as a client sees it."""
        user = self.stack.as_user()
        response = self.stack.upload(user, CORRUPT)
        assert response.status_code == 202, response.text
        image = self.stack.final(user, str(response.json()["id"]))
        assert image["status"] == "failed"
        return image

    def wait_until_failed_again(self, image: dict[str, Any]) -> dict[str, Any]:
        user = self.stack.as_user()

        def failed_again() -> dict[str, Any] | None:
            now: dict[str, Any] = self.stack.http.get(f"/api/v1/images/{image['id']}", headers=user).json()
            return now if now["status"] == "failed" and now["updated_at"] > image["updated_at"] else None

        return wait_until(failed_again, "the image to fail again")


@pytest.fixture(scope="module")
def way_to_store(settings: Settings) -> Iterator[Proxy]:
    """The worker's.

    The gateway has another one.
    """
    store = urlsplit(f"//{settings.minio_endpoint.rpartition('/')[2]}")
    with Proxy(store.port or 9000, store.hostname or "127.0.0.1") as proxy:
        yield proxy


@pytest.fixture(scope="module")
def services(settings: Settings, way_to_store: Proxy, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    """A service with a database of its own, whose failed images are these tests' alone.

    Its worker gives up at the first outage.
    """
    with own_services(settings) as environment:
        stack = ForkedStack(tmp_path_factory.mktemp("failed"), environment | QUICK, settings.issuer)
        try:
            stack.start_gateway()
            of_gateway = stack.environment
            stack.environment = of_gateway | {"MINIO_ENDPOINT": f"127.0.0.1:{way_to_store.port}", "MAX_OUTAGES": "1"}
            stack.start_worker()
            stack.environment = of_gateway
            yield stack
        finally:
            stack.close()


@pytest.fixture
def operator(services: Stack) -> Iterator[Operator]:
    """Leaves no image for the next test to list."""
    yield Operator(services)
    user = services.as_user()
    for image in services.http.get("/api/v1/images", headers=user).json()["items"]:
        services.http.delete(f"/api/v1/images/{image['id']}", headers=user).raise_for_status()


def test_a_corrupt_picture_is_listed_and_shown_and_fails_again_after_a_retry(operator: Operator) -> None:
    image = operator.upload_corrupt()

    # RabbitMQ isn't needed for any of this.
    without_broker = {"RABBITMQ_URL": f"amqp://guest:guest@127.0.0.1:{free_port()}/"}
    [listed] = [row for row in operator.listed("--code", "corrupt-image", **without_broker) if row["id"] == image["id"]]
    assert listed["failure"] == image["error"]
    assert operator.listed("--code", "time-limit") == []
    assert json.loads(operator.does("show", image["id"], **without_broker)) == listed

    assert operator.does("retry", image["id"], "--dry-run") == "1 failed image to retry (1 corrupt-image).\n"
    assert operator.listed() == [listed]
    assert "1 image queued again." in operator.does("retry", image["id"], "--yes", **without_broker)

    again = operator.wait_until_failed_again(image)
    assert (again["attempts"], again["error"]["code"]) == (1, "corrupt-image")


def test_an_image_completes_on_retry_after_a_store_outage(operator: Operator, way_to_store: Proxy) -> None:
    # given
    stack = operator.stack
    user = operator.stack.as_user()
    way_to_store.cut()
    try:
        image_id = str(stack.upload(user, photo_jpeg(64, 48)).json()["id"])
        failed = stack.final(user, image_id)
    finally:
        way_to_store.heal()
    assert failed["error"]["code"] == "attempts-exhausted"
    [listed] = operator.listed("--code", "attempts-exhausted")
    assert listed["last_error"]["detail"] == "The object store was unavailable."

    # when the store is back
    operator.does("retry", "--code", "attempts-exhausted", "--yes")

    # then
    def is_completed() -> bool:
        return bool(stack.http.get(f"/api/v1/images/{image_id}", headers=user).json()["status"] == "completed")

    wait_until(is_completed, "the image to be completed")
    assert operator.does("retry", image_id, "--yes") == "0 failed images to retry.\n"
    assert is_completed()


def test_on_a_terminal_it_prints_a_table_and_asks(operator: Operator) -> None:
    image = operator.upload_corrupt()

    table = operator.on_a_terminal("list", "--limit", "1")
    assert [line.split()[0] for line in table.splitlines()[:2]] == ["IMAGE", image["id"]]
    assert "corrupt-image" in table

    refused = operator.on_a_terminal("retry", image["id"], types="n\n")
    assert "1 failed image to retry (1 corrupt-image)." in refused
    assert "queued again" not in refused
    assert "1 image queued again." in operator.on_a_terminal("retry", image["id"], types="y\n")
    operator.wait_until_failed_again(image)


def test_a_standalone_service_has_its_failed_images_retried_while_it_runs(tmp_path: Path) -> None:
    stack = ForkedStack(tmp_path, QUICK, None)
    try:
        stack.start()
        operator = Operator(stack)
        image = operator.upload_corrupt()

        assert [row["id"] for row in operator.listed()] == [image["id"]]
        assert "corrupt-image" in operator.does("show", image["id"])
        assert "1 image queued again." in operator.does("retry", "--all", "--yes")

        assert operator.wait_until_failed_again(image)["attempts"] == 1
    finally:
        stack.close()

"""An upgrade while the service runs: gateways and workers of two versions, and the old ones can't read new messages."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from common.config.settings import Settings
from tests.e2e.conftest import own_services
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.forked import ForkedStack
from tests.support.running.later_version import LATER_PROGRAM
from tests.support.running.stack import Stack

pytestmark = pytest.mark.slow

STALE_SECONDS = "3"


@pytest.fixture
def versions(settings: Settings, tmp_path: Path) -> Iterator[tuple[Stack, Stack]]:
    """An old gateway and a new one, over the same services; no worker yet."""
    with own_services(settings) as environment:
        environment |= {"DISPATCH_INTERVAL_SECONDS": "0.2", "WORKER_PROCESSES": "1", "STALE_SECONDS": STALE_SECONDS}
        folders = tmp_path / "old", tmp_path / "new"
        for folder in folders:
            folder.mkdir()
        old = ForkedStack(folders[0], environment, settings.issuer)
        new = Stack(folders[1], environment, settings.issuer, LATER_PROGRAM)
        try:
            old.start_gateway()
            new.start_gateway()
            yield old, new
        finally:
            old.close()
            new.close()


def test_nothing_is_lost_while_old_and_new_programs_run_side_by_side(versions: tuple[Stack, Stack]) -> None:
    old, new = versions
    user = old.as_user()

    # The old worker rejects the new gateway's messages. Their images are due again, and it sends messages that it can
    # read.
    worker = old.start_worker()
    uploaded = [
        str(stack.upload(user, photo_jpeg(64, 48, seed=seed)).json()["id"]) for seed, stack in enumerate((new, old) * 4)
    ]
    wait_until(
        lambda: worker.log.read_text().count("message not processed") >= 4, "the new messages to be rejected", 90
    )
    for image_id in uploaded:
        assert old.final(user, image_id)["status"] == "completed"

    new.start_worker()
    uploaded = [
        str(stack.upload(user, photo_jpeg(64, 48, seed=seed)).json()["id"]) for seed, stack in enumerate((new, old) * 4)
    ]
    for image_id in uploaded:
        assert new.final(user, image_id)["status"] == "completed"

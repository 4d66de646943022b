"""`import` and `push` while the gateway refuses most uploads.

The client's clock is simulated.
"""

from collections import Counter
from contextvars import ContextVar
from types import SimpleNamespace
from uuid import uuid4

import httpx
import pytest

from common.domain.accounts.payer import Payer
from common.errors import Unavailable
from gateway.admission import Limit, Shares
from image_processor_client import retries
from image_processor_client.network import AsyncNetwork
from tests.support.files.pictures import photo_jpeg
from tests.support.running.commands import run_command

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("command", ["import", "push"])]

FILES = 10
QUEUED_SECONDS = 30


async def overload():
    limit = Limit("uploads", Shares(1, 0))
    async with limit.slot(Payer("alice")), limit.slot(Payer("bob")):
        pass


async def outage():
    raise Unavailable("object store", "refused")


@pytest.fixture
def run(command, standalone_stack, tmp_path, monkeypatch):
    """Runs the command, while each upload waits in vain so many times.

    Returns how it ended, and the number of its images.
    """
    now = ContextVar("now", default=0.0)
    attempts = Counter()
    tag = uuid4().hex
    send = httpx.AsyncHTTPTransport.handle_async_request

    async def sleep(_, seconds):
        now.set(now.get() + seconds)

    def run(refuse, times, files=FILES):
        async def send_or_refuse(transport, request):
            attempts[key := request.headers.get("Idempotency-Key")] += 1
            if not key or attempts[key] > times:
                return await send(transport, request)
            await sleep(None, QUEUED_SECONDS)
            with pytest.raises(Unavailable) as refusal:
                await refuse()
            problem = {"type": "urn:image-processor:problem:unavailable", "detail": refusal.value.detail}
            problem["code"] = refusal.value.code
            return httpx.Response(503, json=problem, headers={"Retry-After": "5"})

        monkeypatch.setattr(httpx.AsyncHTTPTransport, "handle_async_request", send_or_refuse)
        (tmp_path / "photos").mkdir()
        for number in range(files):
            (tmp_path / f"photos/{tag}{number}.jpg").write_bytes(photo_jpeg(64, 48, seed=number))
        ended = run_command(command, "--url", standalone_stack.url, "--tag", tag, "photos", cwd=tmp_path)
        return ended, len(
            standalone_stack.http.get(f"/api/v1/images?tag={tag}", headers=standalone_stack.as_user()).json()["items"]
        )

    monkeypatch.setattr(AsyncNetwork, "sleep", sleep)
    monkeypatch.setattr(retries, "time", SimpleNamespace(monotonic=now.get, time=retries.time.time))
    return run


def test_every_file_is_stored_once_although_nine_of_ten_uploads_are_refused(run):
    ended, stored = run(overload, 9)

    assert (ended.returncode, stored) == (0, FILES), ended.stderr


@pytest.mark.parametrize(("refuse", "times"), [(outage, 4), (overload, 200)])
def test_an_outage_or_an_endless_overload_stops_the_command(run, refuse, times):
    ended, stored = run(refuse, times, files=1)

    assert (ended.returncode, stored) == (1, 0)
    assert "try again" in ended.stderr

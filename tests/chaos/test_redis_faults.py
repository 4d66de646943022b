"""Redis stopped, cut off or silent: reads and uploads go on without it."""

import json
import signal
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

import httpx
import redis

from common.ports.status_cache import CACHED_SECONDS
from tests.support.chaos.origin import READABLE, content_of, identify
from tests.support.chaos.samples import GOOD, make_samples
from tests.support.chaos.system import System
from tests.support.polling import wait_until

SAMPLES = make_samples(4)[GOOD]
WAIT_SECONDS = 25


def accept_some(system: System, count: int = 4) -> list[str]:
    return [system.accept(SAMPLES[number % len(SAMPLES)]).image_id for number in range(count)]


def status_of(system: System, image_id: str, wait_seconds: int = 0) -> httpx.Response:
    response = system.read(f"/api/v1/images/{image_id}/status", Prefer=f"wait={wait_seconds}")
    assert response.status_code == 200, response.text
    return response


def is_completed(system: System, image_id: str) -> bool:
    return bool(status_of(system, image_id).json()["status"] == "completed")


def check_of(system: System, name: str) -> str:
    return str(system.read("/health/ready").json()["checks"][name])


def cache_reads(system: System, result: str) -> float:
    return system.metric(system.gateways[0], "image_processor_cache_reads_total", result=result)


@contextmanager
def waiting_reader(system: System, image_id: str) -> Iterator[Future[httpx.Response]]:
    """Who has begun to wait for a final state, for longer than anything here should take."""
    with ThreadPoolExecutor(1) as thread:
        waiting = thread.submit(status_of, system, image_id, wait_seconds=WAIT_SECONDS)
        wait_until(lambda: subscribers(system) > 0, "the reader to wait")
        yield waiting


def subscribers(system: System) -> int:
    with redis.Redis.from_url(system.servers.redis.url) as client:
        ((_, count),) = client.pubsub_numsub("images:final")
        return int(count)


def test_redis_stopped_during_uploads_and_reads(system: System) -> None:
    accept_some(system)
    system.servers.redis.stop()
    try:
        for sample in SAMPLES[:4]:
            status_of(system, system.accept(sample).image_id)
        assert cache_reads(system, "unavailable") >= 4
        assert check_of(system, "cache") == "unavailable"
        # they end without it, and readers see that
        for image_id in system.ledger.accepted:
            wait_until(partial(is_completed, system, image_id), "the end", 30)
    finally:
        system.servers.redis.start()

    system.audit(within_seconds=30)


def test_a_first_request_by_path_gets_its_picture_while_redis_is_stopped(system: System, tmp_path) -> None:
    (tmp_path / "a.png").write_bytes(content_of(READABLE, 1, 2))
    gateway = system.start_gateway(
        SOURCES=json.dumps({"shop": {"origin": str(tmp_path), "public": True, "owner": "alice"}})
    )
    system.servers.redis.stop()
    try:
        response = system.http.get(f"{gateway.url}/s/shop/a.png?w=40")
    finally:
        system.servers.redis.start()

    assert (response.status_code, identify(response.content)) == (200, (1, 2, 40))
    assert any(
        '"warning"' in line and "Redis carries no render calls" in line for line in gateway.log.read_text().splitlines()
    )


def test_a_waiting_reader_gets_a_response_though_redis_is_silent(system: System) -> None:
    """Nobody can wake it any more, so it looks for itself."""
    # A worker that started later could take longer than the reader waits.
    system.workers[0].send(signal.SIGSTOP)
    (image_id,) = accept_some(system, 1)
    wait_is_over_at = time.monotonic() + WAIT_SECONDS
    with waiting_reader(system, image_id) as waiting:
        system.proxies["redis"].freeze()
        system.workers[0].send(signal.SIGCONT)

        assert waiting.result().json()["status"] == "completed"
        # Every reader looks once more when its wait is over.
        assert time.monotonic() < wait_is_over_at
    # the worker waits for Redis in vain before it knows, and the reader may have looked meanwhile
    lost = partial(system.metric, system.workers[0], "image_processor_lost_notifications_total")
    wait_until(lambda: lost() == 1, "the worker to give up")

    system.proxies["redis"].heal()
    system.proxies["redis"].reset()
    system.audit(within_seconds=30)


def test_an_image_deleted_while_redis_is_unavailable_is_shown_for_a_few_seconds_at_most(system: System) -> None:
    # given one whose final state the cache has
    (image_id,) = accept_some(system, 1)
    system.audit(within_seconds=30)
    status_of(system, image_id)

    # when it is deleted, and the cache cannot be told
    system.proxies["redis"].cut()
    path = f"/api/v1/images/{image_id}"
    user = system.as_user()
    deleted = system.http.delete(system.gateways[0].url + path, headers=user)
    assert deleted.status_code == 200
    expired_at = time.monotonic() + CACHED_SECONDS
    system.proxies["redis"].heal()

    # then no request that begins after that time sees it, however long its response takes
    def is_forgotten() -> bool:
        may_be_cached = time.monotonic() < expired_at
        status = system.read(f"{path}/status").status_code
        assert status == 404 or may_be_cached
        # An earlier 404 proves nothing, because the gateway leaves Redis alone for a moment after a failure.
        return not may_be_cached

    wait_until(is_forgotten, "the cache to forget it")
    assert system.metric(system.gateways[0], "image_processor_cache_lost_invalidations_total") == 1

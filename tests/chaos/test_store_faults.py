"""Uploads are refused in bounded time while MinIO is cut off, silent or full.

Every accepted image ends, with no attempt spent on the outage.
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import httpx
import pytest
from minio import MinioAdmin
from minio.credentials.providers import StaticProvider

from common.ports.blob_store import Bucket
from tests.support.chaos.proxy import Direction
from tests.support.chaos.samples import GOOD, LARGE, make_samples
from tests.support.chaos.system import System
from tests.support.polling import wait_until

SAMPLES = make_samples(4)
GOOD_SAMPLES = SAMPLES[GOOD]
LARGEST = SAMPLES[LARGE][1]
# Half of SERVICE_TIMEOUT_SECONDS. The other half is for a free connection.
TIMED_OUT = "the store was silent for 1.0 s"
# Pieces of 64 KB, so that none takes longer than the silence that a caller bears.
SLOWLY = 150_000.0
# More than requests and headers come to, and far less than the largest picture.
UNDER_WAY_BYTES = 50_000
# No attempt may be spent on an outage, and none is lost because a busy machine lets a lease end.
ONE_ATTEMPT = {"MAX_ATTEMPTS": "1", "LEASE_SECONDS": "60"}


def accept_some(system: System, count: int = 4) -> list[str]:
    return [system.accept(GOOD_SAMPLES[number % len(GOOD_SAMPLES)]).image_id for number in range(count)]


def wait_for_a_transfer(system: System, direction: Direction) -> None:
    passed = system.proxies["minio"].passed_bytes
    before = passed[direction]
    wait_until(lambda: passed[direction] > before + UNDER_WAY_BYTES, "a picture to be under way")


def test_minio_cut_off_in_the_middle_of_an_upload_and_a_download(system: System) -> None:
    system.as_user()
    system.proxies["minio"].throttle(SLOWLY)
    with ThreadPoolExecutor(1) as thread:
        upload = thread.submit(system.upload, LARGEST.content, key="once", processing=LARGEST.processing)
        wait_for_a_transfer(system, "to_server")
        system.proxies["minio"].cut()
        refused = upload.result()
    assert_unavailable(refused)

    # it is as if it had not been: the same key is free
    system.proxies["minio"].heal()
    again = system.upload(LARGEST.content, key="once", name="again.jpg", processing=LARGEST.processing)
    assert again.status_code == 202, again.text
    accepted = system.ledger.accept(again.json()["id"], "again.jpg", LARGEST)
    system.audit(within_seconds=30)
    assert len(system.inventory.rows()) == 1

    # and a part of a download is never taken for the whole
    original = f"/api/v1/images/{accepted.image_id}/original"
    system.proxies["minio"].throttle(SLOWLY)
    system.proxies["minio"].reset()
    with pytest.raises(httpx.TransportError):
        read_until_it_is_cut_off(system, original)

    system.proxies["minio"].heal()
    assert system.read(original).content == LARGEST.content


def read_until_it_is_cut_off(system: System, path: str) -> None:
    url = system.gateways[0].url + path
    with httpx.stream("GET", url, headers=system.as_user(), trust_env=False, timeout=30) as response:
        assert response.status_code == 200
        for number, _ in enumerate(response.iter_raw(1000)):
            if number == 10:
                system.proxies["minio"].cut()


def assert_unavailable(response: httpx.Response) -> None:
    assert (response.status_code, response.json()["type"]) == (503, "urn:image-processor:problem:unavailable"), (
        response.text
    )
    assert int(response.headers["Retry-After"]) > 0


def test_minio_cut_off_in_the_middle_of_a_workers_fetch(idle_system: System) -> None:
    system = idle_system
    for _ in range(2):
        system.accept(LARGEST)
    system.proxies["minio"].throttle(SLOWLY)
    system.proxies["minio"].reset()
    system.start_worker(**ONE_ATTEMPT)
    wait_for_a_transfer(system, "from_server")
    system.proxies["minio"].cut()  # after a reset alone, the fetch goes on
    wait_until(lambda: outages(system) >= 1, "the fetch to be given up", 20)

    system.proxies["minio"].heal()

    system.audit(within_seconds=60)


def outages(system: System) -> float:
    return system.metric(system.workers[0], "image_processor_retries_total", reason="object store")


def test_minio_paused(idle_system: System) -> None:
    """What is put when it wakes, for nobody any more, is swept."""
    system = idle_system
    accept_some(system)
    system.servers.minio.pause()
    try:
        system.start_worker(**ONE_ATTEMPT)
        before = system.gateways[0].log.read_text().count(TIMED_OUT)
        for _ in range(3):
            assert_unavailable(system.upload(GOOD_SAMPLES[0].content))
        wait_until(
            lambda: system.gateways[0].log.read_text().count(TIMED_OUT) >= before + 3, "the log to name the timeout"
        )
        wait_until(lambda: outages(system) >= 1, "an attempt that ends for it", 40)
    finally:
        system.servers.minio.resume()

    system.audit(within_seconds=60)


def test_minio_full(idle_system: System) -> None:
    """Its quota stands for its disk: MinIO refuses what it would have to write."""
    system = idle_system
    accept_some(system)
    with full(system, Bucket.RAW):
        assert_unavailable(system.upload(GOOD_SAMPLES[0].content))
    with full(system, Bucket.PROCESSED):
        system.start_worker(**ONE_ATTEMPT)
        accept_some(system, 2)
        wait_until(lambda: outages(system) >= 6, "results that find no room", 40)

    accept_some(system, 2)
    system.audit(within_seconds=60)


@contextmanager
def full(system: System, bucket: Bucket) -> Iterator[None]:
    keys = (system.settings.minio_access_key.get_secret_value(), system.settings.minio_secret_key.get_secret_value())
    admin = MinioAdmin(endpoint=system.servers.minio.url, credentials=StaticProvider(*keys), secure=False)
    admin.bucket_quota_set(bucket, 1)
    try:
        yield
    finally:
        admin.bucket_quota_clear(bucket)

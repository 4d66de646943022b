"""The service on a real Garage: its region, its CORS rules, and buckets in the host name."""

import socket
from contextlib import AsyncExitStack
from uuid import uuid4

import httpx
import pytest

from cli.moving.importing.lists.columns import ListOptions
from cli.moving.importing.sources.inputs import open_source
from cli.server.doctor.examine_uploads import examine_upload_link
from cli.server.doctor.finding import Grade
from cli.server.doctor.try_store import try_store
from common.config.settings import load
from common.errors import Unavailable
from common.ports.blob_store import Bucket
from common.wiring import open_blobs
from common.wiring.sources import open_origins
from gateway.url_settings import served_sources
from tests.support.api.gateway import PICTURE
from tests.support.servers.garage import ACCESS_KEY, DOMAIN, SECRET_KEY, running_garage

pytestmark = pytest.mark.slow
PAGES = ["https://a.example", "https://b.example"]


@pytest.fixture(scope="module")
def garage(tmp_path_factory):
    with running_garage(tmp_path_factory.mktemp("garage")) as running:
        yield running


def settings_for(garage, host="127.0.0.1", **changes):
    """With a new bucket, which is also the origin of the source `shop`."""
    (port, create_bucket), bucket = garage, uuid4().hex
    create_bucket(bucket)
    endpoints = dict.fromkeys(
        ("minio_endpoint", "minio_public_endpoint", "minio_upload_endpoint"), f"http://{host}:{port}"
    )
    account = {"minio_access_key": ACCESS_KEY, "minio_secret_key": SECRET_KEY, "minio_region": "garage"}
    return load(s3_bucket_name=bucket, sources={"shop": f"s3://{bucket}"}, **endpoints | account | changes)


@pytest.fixture
def virtual(garage, monkeypatch):
    """Settings with which only a host name with the bucket leads to the store."""
    settings = settings_for(garage, DOMAIN, s3_addressing_style="virtual")
    resolve = socket.getaddrinfo

    def resolve_bucket(host, *arguments, **options):
        assert (host.decode() if isinstance(host, bytes) else host) == f"{settings.s3_bucket_name}.{DOMAIN}"
        return resolve("127.0.0.1", *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", resolve_bucket)
    monkeypatch.setenv("no_proxy", "*")
    return settings


async def test_doctor_accepts_it(garage):
    async with open_blobs(settings_for(garage)) as blobs:
        await try_store(blobs)
        assert [key async for key in blobs.keys(Bucket.RAW)] == []


async def test_doctor_names_its_region(garage):
    async with open_blobs(settings_for(garage, minio_region="us-east-1")) as blobs:
        with pytest.raises(Unavailable) as raised:
            await try_store(blobs)
    assert raised.value.reason.endswith("set MINIO_REGION=garage")


async def test_each_page_may_upload(garage):
    async with open_blobs(settings_for(garage)) as blobs, httpx.AsyncClient(trust_env=False) as http:
        await blobs.allow_uploads_from(Bucket.RAW, ["https://old.example", PAGES[0]])
        await blobs.allow_uploads_from(Bucket.RAW, PAGES)
        url, headers = blobs.upload_link(Bucket.RAW, "a", 1, "00" * 32, 60)
        asked = {"Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": ",".join(headers)}
        responses = [
            await http.options(url, headers=asked | {"Origin": page}) for page in [*PAGES, "https://old.example"]
        ]

    assert [each.is_success and each.headers["Access-Control-Allow-Origin"] for each in responses] == [*PAGES, False]


async def test_doctor_names_the_page_that_may_not_upload(garage):
    async with open_blobs(settings_for(garage)) as blobs:
        await blobs.allow_uploads_from(Bucket.RAW, PAGES[:1])
        found = await examine_upload_link(blobs, None, 60, PAGES)

    assert (found.level, [page in found.detail for page in PAGES]) == (Grade.WARNING, [False, True])


async def test_the_store_and_its_links_have_the_bucket_in_the_host_name(virtual):
    async with open_blobs(virtual) as blobs, httpx.AsyncClient(trust_env=False) as http:
        await try_store(blobs)
        await blobs.allow_uploads_from(Bucket.RAW, PAGES)
        await blobs.put(Bucket.RAW, "a b", PICTURE, "image/jpeg")

        assert (await http.get(blobs.link(Bucket.RAW, "a b", "image/jpeg", "inline"))).content == PICTURE
        assert (await examine_upload_link(blobs, None, 60, PAGES)).level is Grade.OK


async def test_sources_and_imports_have_the_bucket_in_the_host_name(virtual, monkeypatch, tmp_path):
    aws = {
        "ENDPOINT_URL": virtual.minio_endpoint,
        "REGION": "garage",
        "ACCESS_KEY_ID": ACCESS_KEY,
        "SECRET_ACCESS_KEY": SECRET_KEY,
    }
    for name, value in (aws | {"EC2_METADATA_DISABLED": "true"}).items():
        monkeypatch.setenv(f"AWS_{name}", value)
    async with open_blobs(virtual.model_copy(update={"s3_prefix": "old/"})) as blobs:
        await blobs.put(Bucket.RAW, "a.jpg", PICTURE, "image/jpeg")

    async with (
        AsyncExitStack() as stack,
        open_origins(virtual, served_sources(virtual).values(), stack)["shop"].open("old/raw-images/a.jpg") as file,
    ):
        assert b"".join([chunk async for chunk in file.chunks]) == PICTURE
    async with open_source(virtual, f"s3://{virtual.s3_bucket_name}", [], ListOptions()) as source:
        assert [(await source.fetch(entry, tmp_path / "a")).read_bytes() async for entry in source.entries()] == [
            PICTURE
        ]

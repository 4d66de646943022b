"""Which buckets, credentials and region the settings mean."""

import re
from pathlib import Path

import pytest

from common.adapters.minio.addressing import base_url
from common.config.origin_access import store_of
from common.config.settings import load
from common.errors import WrongConfiguration

AWS = "s3.eu-west-1.amazonaws.com"


@pytest.mark.parametrize(
    ("given", "raw", "processed"),
    [
        ({}, "raw-images:", "processed-images:"),
        ({"s3_prefix": "/a//b"}, "raw-images:a/b/", "processed-images:a/b/"),
        ({"s3_bucket_name": "s3://shop/", "s3_prefix": "a"}, "shop:a/raw-images/", "shop:a/processed-images/"),
        ({"s3_bucket_name": "raw-images"}, "raw-images:raw-images/", "raw-images:processed-images/"),
        ({"s3_raw_bucket": "arn:aws:s3:::mine"}, "mine:raw-images/", "processed-images:"),
    ],
)
def test_a_named_bucket_gets_a_folder(given, raw, processed):
    assert [":".join(each) for each in load(**given).s3_locations.values()] == [raw, processed]


@pytest.mark.parametrize(
    ("name", "value"),
    [("s3_bucket_name", "shop/a"), ("s3_raw_bucket", "My_Bucket"), ("s3_raw_bucket", "a..b"), ("s3_prefix", "../a")],
)
def test_an_impossible_name_is_refused(name, value):
    with pytest.raises(WrongConfiguration, match=name.upper()):
        load(**{name: value})


@pytest.mark.parametrize(
    ("given", "uses_keys", "region"),
    [
        ({}, True, "us-east-1"),
        ({"s3_credentials": "aws"}, False, "ap-south-1"),
        ({"minio_endpoint": AWS}, False, "eu-west-1"),
        ({"minio_endpoint": "s3.amazonaws.com"}, False, "ap-south-1"),
        ({"minio_endpoint": AWS, "minio_access_key": "own", "minio_region": "us-east-1"}, True, "us-east-1"),
        ({"minio_endpoint": "minio-1.eu-west-1.elb.amazonaws.com"}, True, "us-east-1"),
    ],
)
def test_aws_variables_count_only_for_aws(given, uses_keys, region, monkeypatch):
    monkeypatch.setenv("AWS_REGION", "ap-south-1")
    settings = load(**given)

    assert (settings.uses_minio_keys, settings.s3_region) == (uses_keys, region)


def test_production_on_aws_needs_no_keys_and_uses_tls():
    secrets = {"postgres_url": "postgresql://u:p@db/d", "rabbitmq_url": "amqp://u:p@mq/", "link_keys": "ab" * 16}

    assert load(environment="production", minio_endpoint=AWS, **secrets).minio_endpoint == f"https://{AWS}"


@pytest.mark.parametrize(
    ("given", "endpoint"),
    [
        ("s3-eu-west-1.amazonaws.com", f"https://{AWS}"),
        ("storage.googleapis.com", "https://storage.googleapis.com"),
        ("0a1b.r2.cloudflarestorage.com", "https://0a1b.r2.cloudflarestorage.com"),
        ("http://fra1.digitaloceanspaces.com", "http://fra1.digitaloceanspaces.com"),
        ("store.example.com", "store.example.com"),
    ],
)
def test_a_providers_endpoint_gets_tls_and_the_right_host(given, endpoint):
    assert load(minio_endpoint=given).minio_endpoint == endpoint


@pytest.mark.parametrize(
    ("endpoint", "setting", "of_source", "expected"),
    [
        ("storage.railway.app", "virtual", None, "https://shop.storage.railway.app/a"),
        ("storage.railway.app", "auto", None, "https://storage.railway.app/shop/a"),
        ("t3.storage.dev", "auto", None, "https://shop.t3.storage.dev/a"),
        ("mine.t3.storage.dev", "auto", None, "https://mine.t3.storage.dev/shop/a"),
        ("cos.ap-beijing.myqcloud.com", "auto", None, "https://shop.cos.ap-beijing.myqcloud.com/a"),
        (AWS, "auto", None, f"https://shop.{AWS}/a"),
        (AWS, "PATH", None, f"https://{AWS}/shop/a"),
        ("minio:9000", "virtual", "Path", "http://minio:9000/shop/a"),
        ("127.0.0.1:9000", "virtual", None, "http://127.0.0.1:9000/shop/a"),
    ],
)
def test_where_a_url_names_the_bucket(endpoint, setting, of_source, expected):
    source = {"origin": "s3://shop", "endpoint": endpoint, "addressing_style": of_source}
    settings = load(s3_addressing_style=setting, sources={"shop": source})
    store = store_of(settings.sources["shop"], settings)

    url = base_url(store.minio_endpoint, store.s3_region, store.s3_addressing_style)

    assert url.build(method="GET", region=store.s3_region, bucket_name="shop", object_name="a").geturl() == expected


def test_only_the_settings_and_the_wiring_know_the_kinds_of_store():
    root = Path(__file__).parents[3]
    sources = [
        path for folder in ("cli", "common", "compose", "gateway", "worker") for path in (root / folder).rglob("*.py")
    ]
    asks_for_kind = re.compile(r"""\.storage_type\b|storage_type"[])] *(==|!=|in)""")

    askers = {path.relative_to(root).as_posix() for path in sources if asks_for_kind.search(path.read_text())}

    outside = {name for name in askers if not name.startswith(("common/config/", "common/wiring/"))}
    assert not outside, "ask a property of StorageSettings, such as files_are_on_this_disk"

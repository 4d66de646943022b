"""The programs' account on MinIO may read the buckets that are origins."""

import io
import json
import os
import subprocess
from contextlib import ExitStack
from uuid import uuid4

import pytest
from minio import Minio
from minio.credentials.providers import StaticProvider
from minio.error import S3Error
from minio.minioadmin import MinioAdmin

from tests.conftest import require_services
from tests.support.deployment.manifests import ROOT
from tests.support.released.record import object_store

pytestmark = pytest.mark.slow
SECRET = "of-the-account"


def make_account(name, sources, admin, folder):
    """With a stand-in for MinIO's client, which keeps the policy."""
    (folder / "mc").write_text(f'#!/bin/sh\n[ "$3" != create ] || cp "$6" {folder}/policy.json\n')
    (folder / "mc").chmod(0o755)
    variables = {"PATH": f"{folder}:{os.environ['PATH']}", "app_minio_password": SECRET, "SOURCES": sources}
    subprocess.run(["sh", ROOT / "accounts/minio.sh"], env=variables, check=True, timeout=30)
    admin.policy_add(f"image-processor-{name}", folder / "policy.json")
    admin.user_add(name, SECRET)
    admin.policy_set(f"image-processor-{name}", user=name)


@pytest.mark.parametrize("as_json", [True, False])
def test_the_account_reads_an_origin_and_nothing_beside_it(settings, tmp_path, as_json):
    require_services(settings)
    name = f"made{uuid4().hex[:12]}"
    store = object_store(settings)
    bucket = f"{name}-shop"
    sources = {
        "a": {"origin": f"s3://{bucket}/a b/"},
        "b": {"origin": "https://b.test/"},
        "c": {"origin": f"s3://{bucket}/c"},
    }
    pairs = f"a=s3://{bucket}/a b/ , b=https://b.test/\nc=s3://{bucket}/c\n"
    admin = MinioAdmin(
        endpoint=settings.minio_endpoint, credentials=StaticProvider("minioadmin", "minioadmin"), secure=False
    )
    with ExitStack() as cleanup:
        store.make_bucket(bucket)
        cleanup.callback(store.remove_bucket, bucket)
        for key in ("a b/1", "c/1", "cc/1"):
            store.put_object(bucket, key, io.BytesIO(b"1"), 1)
            cleanup.callback(store.remove_object, bucket, key)
        make_account(name, json.dumps(sources, indent=2) if as_json else pairs, admin, tmp_path)
        cleanup.callback(admin.policy_remove, f"image-processor-{name}")
        cleanup.callback(admin.user_remove, name)
        account = Minio(settings.minio_endpoint, name, SECRET, secure=False, region=settings.minio_region)

        assert [account.stat_object(bucket, key).size for key in ("a b/1", "c/1")] == [1, 1]
        with pytest.raises(S3Error, match="NoSuchKey"):
            account.stat_object(bucket, "c/2")
        with pytest.raises(S3Error, match="AccessDenied"):
            account.stat_object(bucket, "cc/1")
        with pytest.raises(S3Error, match="AccessDenied"):
            account.remove_object(bucket, "c/1")

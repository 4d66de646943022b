"""One bucket that also holds other data, on a real MinIO."""

import io
import re
from contextlib import ExitStack
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from uuid import uuid4

import pytest
from minio import Minio, MinioAdmin
from minio.credentials import StaticProvider

from common.config.settings import load
from common.domain.ids import uuid7
from common.errors import BlobNotFound
from common.ports.blob_store import Bucket
from common.usecases.list_set_aside import list_set_aside
from common.usecases.mark_store import Ownership, claim_store, mark_store
from common.wiring import open_blobs
from tests.support.rows.stored_rows import take_out
from tests.support.worlds.world import World
from worker.upkeep.sweep import sweep

GUIDE = Path(__file__).parents[3] / "docs" / "guides" / "s3.md"


@pytest.fixture
def root(settings):
    return StaticProvider(settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value())


@pytest.fixture
def client(minio_endpoint, root):
    return Minio(minio_endpoint, credentials=root, secure=False)


@pytest.fixture
def bucket(client):
    name = f"test-{uuid4().hex[:14]}"
    client.make_bucket(name)
    yield name
    for key in keys_in(client, name):
        client.remove_object(name, key)
    client.remove_bucket(name)


def keys_in(client, bucket):
    return {found.object_name for found in client.list_objects(bucket, recursive=True)}


async def go_on(_seconds):
    return True


@pytest.mark.parametrize("prefix", ["", "shop/"])
async def test_the_sweep_leaves_other_data_even_if_its_keys_look_like_ours(prefix, client, bucket, tmp_path):
    folders = ["", "shop/", "shop2/raw-images/", f"{prefix}raw-images-old/", f"{prefix}raw-images/inner/raw-images/"]
    foreign = {f"{folder}{uuid7()}{end}" for folder in folders for end in ("", "/1")} | {
        f"{prefix}raw-images/notes.txt"
    }
    stray = {f"{prefix}raw-images/{uuid7()}", f"{prefix}processed-images/{uuid7()}/1"}
    for key in foreign | stray:
        client.put_object(bucket, key, io.BytesIO(b"x"), 1)
    world = World(tmp_path)

    async with open_blobs(load(s3_bucket_name=bucket, s3_prefix=prefix)) as blobs:
        ports = replace(world.ports, blobs=blobs)
        own = f"{prefix}raw-images/{(await world.submit(ports=ports)).id}"
        # In any other bucket, this sweep would remove the developer's pictures.
        assert own in keys_in(client, bucket)
        await sweep(ports, timedelta(0), go_on, however_many=True)

    [set_aside] = keys_in(client, bucket) - foreign - {own}
    assert set_aside.startswith(f"{prefix}raw-images/set-aside/unknown/")
    assert keys_in(client, bucket) == foreign | {own, set_aside}


async def test_the_guides_policy_is_enough(minio_endpoint, root, bucket, tmp_path, monkeypatch):
    policy = tmp_path / "policy.json"
    secret = uuid4().hex
    policy.write_text(re.search(r"```json\n(.*?)```", GUIDE.read_text(), re.DOTALL)[1].replace("my-pictures", bucket))
    admin = MinioAdmin(endpoint=minio_endpoint, credentials=root, secure=False)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", bucket)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", secret)
    with ExitStack() as made:
        admin.policy_add(bucket, str(policy))
        made.callback(admin.policy_remove, bucket)
        admin.user_add(bucket, secret)
        made.callback(admin.user_remove, bucket)
        admin.policy_set(bucket, user=bucket)

        async with open_blobs(load(s3_bucket_name=bucket, s3_credentials="aws", minio_secret_key="not used")) as blobs:
            await blobs.check()
            for each in Bucket:
                await blobs.put(each, "key", policy, "text/plain")
                await blobs.fetch(each, "key", tmp_path / "copy")
                assert [key async for key in blobs.keys(each)] == ["key"]
                await blobs.delete(each, "key")
                with pytest.raises(BlobNotFound):
                    await blobs.fetch(each, "key", tmp_path / "copy")

            world = World(tmp_path)
            with_bucket = replace(world.ports, blobs=blobs)
            later = await world.submit(ports=with_bucket)
            await take_out(world.images, later.id)
            await sweep(with_bucket, timedelta(0), go_on)
            assert [file.image_id async for file in list_set_aside(blobs, "alice")] == [later.id]

            first, second = (replace(World(tmp_path).ports, blobs=blobs) for _ in range(2))
            assert await mark_store(first) is Ownership.OWN
            assert await claim_store(second) == 1

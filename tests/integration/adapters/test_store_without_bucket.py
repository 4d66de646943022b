"""Deletions on a store that has no bucket for results yet."""

from dataclasses import replace
from uuid import uuid4

import pytest

from common.adapters.files.store import FileBlobStore
from common.domain.images.deletion import Deletion
from common.errors import Unavailable
from common.ports.blob_store import Bucket
from common.usecases.finish_deletion import finish_deletion
from common.usecases.free_results import delete_retired
from tests.contract.scripted_s3 import s3_error, store_at
from tests.support.servers.sockets import ScriptedHttp, Server
from tests.support.worlds.remakes import library


@pytest.fixture(params=["folder", "s3"])
async def blobs(request, tmp_path):
    if request.param == "folder":
        (tmp_path / "new" / Bucket.RAW).mkdir(parents=True)
        yield FileBlobStore(tmp_path / "new")
    else:
        script = ScriptedHttp(*[s3_error("404 Not Found", "NoSuchBucket")] * 20)
        async with Server(script) as server, store_at(server.address) as store:
            yield store


async def test_a_remade_image_and_a_retired_result_are_deleted(blobs, tmp_path):
    async with library(tmp_path) as world:
        job = await world.images.job((await world.submit()).id)
        ports = replace(world.ports, blobs=blobs)

        await finish_deletion(ports, [replace(Deletion.of_job(job), must_list=True)])
        await delete_retired(ports, [f"{uuid4()}/1"])


async def test_the_sweep_cannot_take_the_missing_bucket_for_empty(blobs):
    with pytest.raises(Unavailable):
        await anext(blobs.keys(Bucket.PROCESSED))


async def test_a_folder_that_is_not_mounted_is_not_new(tmp_path):
    with pytest.raises(Unavailable):
        await anext(FileBlobStore(tmp_path).keys(Bucket.PROCESSED, "job"))

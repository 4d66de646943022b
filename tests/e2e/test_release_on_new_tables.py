"""A program of 1.57.0 accepts any later revision. If it is started by mistake, it must do no harm."""

import asyncio
from contextlib import ExitStack, closing, suppress
from io import BytesIO
from uuid import uuid4

import httpx
import pytest

from common.adapters.sql.schema.migrate import upgrade
from common.domain.accounts.ticket import INCOMING
from tests.support.api.direct_uploads import UPLOADS, announcement
from tests.support.polling import wait_until
from tests.support.released import LAST_RELEASE_OF_1
from tests.support.released.archives import restored, unpack
from tests.support.released.beside import PHOTO, program_of
from tests.support.released.record import RECORDS, object_store
from tests.support.rows.data_folders import files_in, query
from tests.support.running.stack import OneServer, Process, Stack
from tests.support.servers.databases import execute, transaction

pytestmark = pytest.mark.slow

# On its own tables, that release would then evict the source's pictures, and delete the retired results.
FULL_SOURCE = "sources: {photos: {origin: ./origin, public: true, max_bytes: 1}}\n"
MAKE_CHORES_DUE = ["DELETE FROM chores", "UPDATE retired_results SET retired_at = '2020-01-01 00:00:00.000000'"]
# Its sweep would delete this file, because no ticket names it.
ENDED_UPLOAD = f"{INCOMING}{uuid4()}"


def fill_source(folder):
    (folder / "config.yaml").write_text(FULL_SOURCE)
    (folder / "origin/new.jpg").write_bytes(PHOTO)


def check_requests_fail(earlier, admin, images):
    # httpx would meet a connection that the last error has closed.
    admin = admin | {"Connection": "close"}
    for form in ({"processing": "resize:32"}, {"processing": "none"}, {"key": "new.jpg"}):
        assert earlier.upload(admin, PHOTO, **form).is_server_error
    for image_id in images:
        assert earlier.http.delete(f"/api/v1/images/{image_id}", headers=admin).is_server_error
    for path in ("pets/cat.jpg", "new.jpg"):
        assert earlier.http.get(f"/s/photos/{path}?w=33", headers=admin).is_server_error

    direct = earlier.http.post(UPLOADS, headers=admin, json=announcement(PHOTO))
    assert direct.is_success, direct.text
    target = direct.json()["upload"]
    assert earlier.http.put(target["url"], headers=target["headers"], content=PHOTO).is_success
    assert earlier.http.post(direct.json()["links"]["complete"], headers=admin).is_server_error
    return f"{INCOMING}{direct.json()['id']}"


async def image_ids(url):
    async with transaction(url) as session:
        return {row["id"] for row in await session.fetch("SELECT id FROM images WHERE NOT deleted")}


def test_release_1_57_deletes_no_object_and_confirms_no_upload(settings, tmp_path):
    program = program_of(LAST_RELEASE_OF_1, tmp_path / "code")
    unpack(RECORDS / LAST_RELEASE_OF_1 / "distributed.tar.xz", tmp_path)
    fill_source(tmp_path)
    store = object_store(settings)
    with ExitStack() as cleanup:
        environment = restored(tmp_path, settings, cleanup) | {"SWEEP_GRACE_SECONDS": "1"}
        prefix = environment["S3_PREFIX"]
        store.put_object("raw-images", f"{prefix}/{ENDED_UPLOAD}", BytesIO(PHOTO), len(PHOTO))
        asyncio.run(execute(environment["POSTGRES_URL"], ";".join(MAKE_CHORES_DUE)))

        def objects():
            return {
                (bucket, each.object_name)
                for bucket in ("raw-images", "processed-images")
                for each in store.list_objects(bucket, f"{prefix}/", recursive=True)
            }

        stored = objects()
        images = asyncio.run(image_ids(environment["POSTGRES_URL"]))
        assert stored
        earlier = cleanup.enter_context(closing(Stack(tmp_path, environment, settings.issuer, program)))
        earlier.start()
        [worker] = earlier.workers
        wait_until(lambda: "does not exist" in worker.log.read_text(), "the worker to meet the new tables", 120)

        sent = check_requests_fail(earlier, earlier.as_user("admin-user"), images)
        stored.add(("raw-images", f"{prefix}/{sent}"))
        sweep = Process(["sweep", "--grace", "0", "--however-many"], environment, tmp_path / "sweep.log", program)
        cleanup.callback(sweep.kill)
        sweep.wait(120)
        earlier.stop()

        assert "does not exist" in sweep.log.read_text()
        assert stored <= objects()
        assert asyncio.run(image_ids(environment["POSTGRES_URL"])) == images


def test_a_server_of_1_57_deletes_no_file_and_confirms_no_upload(tmp_path, monkeypatch):
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    program = program_of(LAST_RELEASE_OF_1, tmp_path / "code")
    unpack(RECORDS / LAST_RELEASE_OF_1 / "embedded.tar.xz", tmp_path)
    data = tmp_path / "data"
    fill_source(tmp_path)
    (ended_upload := data / "blobs/raw-images" / ENDED_UPLOAD).parent.mkdir(exist_ok=True)
    ended_upload.write_bytes(PHOTO)
    stored = files_in(data / "blobs")
    with ExitStack() as cleanup:
        earlier = cleanup.enter_context(closing(OneServer(tmp_path, {"SWEEP_GRACE_SECONDS": "1"}, program)))
        user = earlier.as_user()
        upgrade(f"sqlite:///{data}/images.db")
        images = query(data, "SELECT id FROM images ORDER BY id")
        for statement in MAKE_CHORES_DUE:
            query(data, statement)

        arguments = [*earlier.command(), "--port", str(earlier.port), "--data", str(data)]
        server = Process(arguments, earlier.environment, tmp_path / "serve.log", program)
        cleanup.callback(server.kill)

        def has_refused_or_ended():
            with suppress(httpx.TransportError):
                assert earlier.upload(user, PHOTO, processing="resize:32").is_server_error
                return True
            return not server.is_running()

        wait_until(has_refused_or_ended, "the server to meet the new tables", 120)
        server.kill()
        arguments = ["sweep", "--grace", "0", "--however-many", "--data", str(data)]
        sweep = Process(arguments, {}, tmp_path / "sweep.log", program)
        cleanup.callback(sweep.kill)
        sweep.wait(120)

    assert all("column" in each.log.read_text() for each in (server, sweep))
    assert stored.items() <= files_in(data / "blobs").items()
    assert query(data, "SELECT id FROM images ORDER BY id") == images

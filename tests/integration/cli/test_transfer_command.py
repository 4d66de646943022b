"""`image-processor transfer` to PostgreSQL and MinIO, and folders that share a bucket."""

import asyncio
import json
import shutil
import sqlite3
from contextlib import closing
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import ANY
from uuid import uuid4

import asyncpg
import pytest
from minio import Minio

from cli.installation import run_with_ports
from cli.one_process.settings import folder_settings, locking_data_folder
from cli.server.gateway import _verify_database
from common.adapters.sql.events.log import BEGINNING
from common.adapters.sql.schema import transfer
from common.config.links import DEVELOPMENT_LINK_KEY
from common.config.settings import load
from common.domain.accounts.audit_filter import AuditFilter
from common.domain.events.event import ALL_TYPES
from common.domain.images.change import Change
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.key_state import Trashed
from common.errors import WrongConfiguration
from common.usecases.finish_deletion import finish_due_deletions
from gateway.images.delete_image import delete_image
from tests.support.api.webhooks import webhook
from tests.support.released.archives import unpack
from tests.support.released.record import RECORDS
from tests.support.rows.audit_entries import an_entry
from tests.support.rows.data_folders import LINK_KEY, DataFolder, files_in, query
from tests.support.rows.stored_rows import STATUS
from tests.support.running.commands import run_command
from tests.support.servers.databases import opened
from tests.support.worlds.world import ALICE
from worker.upkeep.sweep import sweep


class FullStack:
    def __init__(self, url, minio, bucket, store_settings):
        self.store_settings = store_settings
        self.url = url
        self.minio = minio
        self.bucket = bucket

    def transfer(self, data, *options, **environment):
        environment = self.store_settings | environment | {"POSTGRES_URL": self.url, "S3_BUCKET_NAME": self.bucket}
        return run_command(
            "transfer", "--data", str(data.path), *options, environment=environment, cwd=data.path.parent
        )

    def query(self, statement):
        async def fetch():
            connection = await asyncpg.connect(self.url)
            try:
                return [tuple(row) for row in await connection.fetch(statement)]
            finally:
                await connection.close()

        return asyncio.run(fetch())

    def stored_keys(self):
        return [found.object_name for found in self.minio.list_objects(self.bucket, recursive=True)]

    def objects(self):
        return {key: self.minio.get_object(self.bucket, key).data for key in self.stored_keys()}


@pytest.fixture
def stack(database, minio_endpoint, settings):
    keys = settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value()
    # The command runs in another folder, where it doesn't find the .env that the tests have read.
    store_settings = {"MINIO_ENDPOINT": minio_endpoint, "MINIO_ACCESS_KEY": keys[0], "MINIO_SECRET_KEY": keys[1]}
    stack = FullStack(database, Minio(minio_endpoint, *keys, secure=False), f"test-{uuid4().hex[:14]}", store_settings)
    stack.minio.make_bucket(stack.bucket)
    yield stack
    for key in stack.stored_keys():
        stack.minio.remove_object(stack.bucket, key)
    stack.minio.remove_bucket(stack.bucket)
    tables = stack.query(
        "SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename <> 'alembic_version'"
    )
    stack.query(f"TRUNCATE {', '.join(name for (name,) in tables)}")


@pytest.fixture
def data(tmp_path):
    return DataFolder(tmp_path / "data")


USAGE = """
SELECT sum(images), sum(jobs), sum(size_bytes)
FROM (
    SELECT tag, images, jobs, size_bytes FROM totals
    UNION ALL SELECT tag, images, jobs, size_bytes FROM total_changes
) AS parts
WHERE tag = ''
"""


def test_a_folder_of_release_1_57_is_backed_up_and_transferred(tmp_path, stack):
    unpack(RECORDS / "8840eb10/embedded.tar.xz", tmp_path)
    folder = SimpleNamespace(path=tmp_path / "data")
    # That release kept each rendition in a row of `images`, and had such a row for an upload without any, too.
    earlier_statuses = "SELECT status, count(*) FROM images WHERE NOT deleted AND processing <> 'none' GROUP BY 1"
    statuses = query(folder.path, earlier_statuses)
    images = query(folder.path, "SELECT count(*) FROM images WHERE NOT deleted AND upload_id IS NULL")
    events = query(folder.path, "SELECT count(*) FROM events")
    usage = query(folder.path, USAGE)

    backed_up = run_command("backup", "copy", "--data", str(folder.path), cwd=tmp_path)
    transferred = stack.transfer(folder)

    assert (backed_up.returncode, transferred.returncode) == (0, 0), backed_up.stderr + transferred.stderr
    assert query(tmp_path / "copy", earlier_statuses) == statuses
    todays_statuses = f"SELECT {STATUS}, count(*) FROM renditions WHERE NOT is_check GROUP BY 1"  # noqa: S608
    assert dict(stack.query(todays_statuses)) == dict(statuses)
    assert stack.query("SELECT count(*) FROM images WHERE NOT deleted") == images
    assert stack.query("SELECT count(*) FROM events") == events
    assert stack.query(USAGE) == usage


def test_transfer_copies_everything_and_leaves_the_folder(data, stack):
    data.run(lambda _, ports: ports.webhooks.add_webhook(webhook(), 1))
    data.run(lambda _, ports: ports.quotas.set_quota("alice", 1 << 40))
    data.run(lambda _, ports: ports.names.remember_name("alice", "Alice"))
    stack.query("INSERT INTO names VALUES ('alice', 'Of a trial login', '', now())")
    entry = an_entry(filename_hash="a", key_hash="b", old_key_hash="c")
    data.run(lambda _, ports: ports.audit.add_entries([entry]))
    first = data.add(b"first")
    second = data.add(b"second")
    hidden = HiddenFile(image_id=uuid4(), owner="alice", sha256="a" * 64, is_takedown=True)
    data.run(lambda _, ports: ports.hidden_files.add_hidden_file(hidden))
    unfinished = data.add(b"third", is_processed=False)
    data.run(lambda _, ports: ports.images.change(second, None, Change(key="c.jpg", sets_key=True, trashed=True)))
    assert run_command("keys", "add", "backend", "--data", str(data.path), cwd=data.path.parent).returncode == 0
    query(data.path, """UPDATE images SET tags = '["red"]', key = 'a/b.jpg' WHERE id = (SELECT min(id) FROM images)""")
    query(data.path, "UPDATE api_keys SET last_used_on = '2027-01-31'")
    query(data.path, "UPDATE deliveries SET status = 'delivered', due_at = NULL")
    # Beyond the numbers of PostgreSQL's transactions.
    query(data.path, "UPDATE events SET position = position + (1 << 40)")
    before = files_in(data.path)

    ended = stack.transfer(data)

    assert ended.returncode == 0, ended.stderr
    after = files_in(data.path)
    assert after.pop("transferred")
    assert after == before
    assert stack.objects() == files_in(data.path / "blobs")
    assert "LINK_KEYS lacks the key in" in ended.stdout
    assert LINK_KEY not in ended.stdout + ended.stderr
    assert stack.query("SELECT name FROM names") == [("Alice",)]
    assert stack.query("SELECT * FROM quotas") == [("alice", 1 << 40)]
    assert stack.query("SELECT tag FROM image_tags") == [("red",)]
    totals = "SELECT tag, images FROM totals UNION ALL SELECT tag, images FROM total_changes"
    assert sum(images for tag, images in stack.query(totals) if tag == "red") == 1
    assert stack.query("SELECT name, last_used_on::text FROM api_keys") == [("backend", "2027-01-31")]
    assert stack.query("SELECT status FROM deliveries") == [("delivered",)] * 2
    assert stack.query("SELECT id FROM renditions WHERE due_at <= now() AND queued_at IS NULL") == [(unfinished,)]
    assert stack.query("SELECT image_id FROM events WHERE position <= 0 ORDER BY position") == [
        (first,),
        (second,),
        (second,),
    ]

    async def compare(_, ports):
        async with opened(stack.url) as stores:
            assert await stores.get(first) == await ports.images.get(first)
            assert await stores.get(second) == await ports.images.get(second)
            assert (await stores.get(second)).key_state == Trashed("c.jpg", ANY)
            assert await stores.hidden_file(hidden.image_id) == hidden
            assert entry in await stores.list_entries(AuditFilter(), None, 10)
            events = BEGINNING, None, 10, timedelta(days=1), ALL_TYPES
            assert await stores.events_after(*events) == await ports.events.events_after(*events)

    data.run(compare)


def test_a_gateway_refuses_the_development_key_after_a_transfer(data, stack):
    def start(link_keys=DEVELOPMENT_LINK_KEY):
        own = load(postgres_url=stack.url, s3_bucket_name=stack.bucket, link_keys=link_keys)
        return asyncio.run(_verify_database(own))

    assert start()
    assert "Gateways won't serve" in stack.transfer(data).stdout

    with pytest.raises(WrongConfiguration, match=r"LINK_KEYS.*link\.key"):
        start()
    assert start(link_keys=LINK_KEY)


def test_interrupted_transfer_leaves_no_row_and_goes_on(data, stack, monkeypatch):
    image = data.add(b"one")
    with monkeypatch.context() as patch:
        # The counts then differ, after all rows were sent.
        patch.setattr(transfer, "_DERIVED", transfer._DERIVED | {"events"})
        assert "events got 0 rows instead of 1" in stack.transfer(data).stderr
    assert stack.query("SELECT id FROM images") == []
    # They needn't be sent again.
    shutil.rmtree(data.path / "blobs")

    ended = stack.transfer(data, LINK_KEYS=LINK_KEY)

    assert (ended.returncode, "LINK_KEYS has the key" in ended.stdout) == (0, True)
    assert stack.query("SELECT id FROM images") == [(image,)]
    assert "transferred already" in stack.transfer(data).stdout


def test_transfer_refuses_a_running_server_and_other_data(data, stack, tmp_path):
    other = DataFolder(tmp_path / "other-data")
    image = other.add(b"other")
    data.add(b"one")
    with locking_data_folder(other.path, ""):
        assert "Stop it first" in stack.transfer(other).stderr
    stack.transfer(other)

    assert "has other data (events, images, renditions)" in stack.transfer(data).stderr
    stack.query("DELETE FROM renditions")
    assert stack.query("DELETE FROM images RETURNING id") == [(image,)]
    stack.query("DELETE FROM events")
    assert "has other pictures" in stack.transfer(data).stderr
    assert sorted(stack.objects().values()) == [b"other", b"rendered other"]


def test_transfer_copies_variants_and_does_without_lost_caches(data, stack):
    image = data.add(b"one")
    variant = data.add_variant(image, "resize:9", b"variant")
    data.add_variant(image, "resize:8", None)
    data.add_lost_copy(b"cut")
    (data.path / f"blobs/raw-images/{data.add_lost_copy(b'in a folder')}").unlink()

    assert stack.transfer(data).returncode == 0
    assert sorted(stack.objects().values()) == [b"one", b"rendered one", b"variant"]
    assert stack.objects()[f"processed-images/{variant.key}"] == b"variant"
    assert variant in stack.query("SELECT image_id, name FROM variants")


def test_transfer_keeps_remakes_and_does_without_lost_and_retired_results(data, stack):
    remade = data.add(b"remade")
    lost = data.add(b"lost")
    data.remake(remade)
    data.remake(remade, is_processed=False)
    shutil.rmtree(data.path / f"blobs/processed-images/{lost}")

    ended = stack.transfer(data, "--skip-damaged")

    assert (ended.returncode, "1 result " in ended.stderr, "--repair" in ended.stderr) == (0, True, True)
    assert sorted(stack.objects().values()) == [b"lost", b"remade", b"rendered remade"]
    assert stack.query("SELECT id, state FROM renditions WHERE due_at <= now()") == [(remade, "delayed")]
    # In a bucket that the stack takes over, its workers have to delete the file.
    assert stack.query("SELECT image_id FROM retired_results") == [(remade,)]


def test_damaged_picture_stops_a_transfer_unless_it_is_skipped(data, stack):
    image = data.add(b"one")
    (data.path / f"blobs/raw-images/{image}").write_bytes(b"two")

    assert f"lost or damaged: raw-images/{image}" in stack.transfer(data).stderr
    assert stack.query("SELECT id FROM images") == []
    assert stack.transfer(data, "--skip-damaged").returncode == 0
    assert list(stack.objects().values()) == [b"rendered one"]


@pytest.mark.parametrize("command", ["backup", "transfer"])
def test_copy_deletes_nothing_in_its_bucket_until_it_claims_it(command, data, stack, tmp_path):
    image = data.add(b"one")
    for key in files_in(data.path / "blobs"):
        stack.minio.fput_object(stack.bucket, key, str(data.path / "blobs" / key))
    shutil.rmtree(data.path / "blobs")
    (data.path / "serve.json").write_text(json.dumps({"storage_type": "s3", "s3_bucket_name": stack.bucket}))
    folder = data.path
    if command == "backup":
        folder = tmp_path / "backup"
        assert (
            "only their database" in run_command("backup", "--data", str(data.path), str(folder), cwd=tmp_path).stdout
        )
    else:
        assert stack.transfer(data).returncode == 0

    async def go_on(_seconds):
        return True

    async def sweep_all(ports):
        return (await sweep(ports, timedelta(0), go_on, however_many=True)).superfluous

    run_with_ports(folder_settings(folder), lambda ports: delete_image(ports, ALICE, image))
    assert run_with_ports(folder_settings(folder), sweep_all) == []
    assert len(stack.stored_keys()) == 2

    assert run_command("claim-bucket", "--data", str(folder), cwd=tmp_path).returncode == 0
    with closing(sqlite3.connect(folder / "images.db")) as database, database:
        database.execute("UPDATE deletions SET due_at = '2020-01-01 00:00:00.000000'")
    run_with_ports(folder_settings(folder), finish_due_deletions)
    assert [key for key in stack.stored_keys() if "/used-by/" not in key] == []

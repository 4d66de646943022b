"""`image-processor backup`, on real files."""

import errno
import os
import shutil
from uuid import uuid4

import pytest

from cli.copying import backup
from cli.one_process.settings import locking_data_folder
from common.adapters.sql.schema.migrate import upgrade
from common.domain.images.hidden_files import HiddenFile
from tests.support.rows.audit_entries import an_entry
from tests.support.rows.data_folders import LINK_KEY, DataFolder, files_in, query
from tests.support.running.commands import run_command


@pytest.fixture
def data(tmp_path):
    return DataFolder(tmp_path / "data")


@pytest.fixture
def target(tmp_path):
    return tmp_path / "backup"


def back_up(data, target):
    return run_command("backup", "--data", str(data.path), str(target), cwd=data.path.parent)


def ids_in(folder):
    return {row[0] for row in query(folder, "SELECT id FROM images")}


def fill_disk(monkeypatch):
    def refuse(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(backup, "open_held", refuse)


def test_second_backup_copies_new_pictures_and_removes_deleted_ones(data, target):
    kept = data.add(b"kept")
    deleted = data.add(b"deleted")
    assert "2 images: 4 files copied, 0 removed" in back_up(data, target).stdout
    data.delete(deleted)
    new = data.add(b"new", is_processed=False)

    ended = back_up(data, target)

    assert (ended.returncode, ended.stdout) == (0, f"{target} holds a backup of 2 images: 1 file copied, 2 removed.\n")
    assert files_in(target / "blobs") == files_in(data.path / "blobs")
    assert ids_in(target) == {kept.hex, new.hex}
    assert (target / "link.key").read_text().strip() == LINK_KEY
    assert [name for name in ("link.key", "images.db", "blobs") if (target / name).stat().st_mode & 0o77] == []


def test_backup_keeps_the_audit_trail_and_names(data, target):
    data.run(lambda _, ports: ports.names.remember_name("alice", "Alice"))
    data.run(lambda _, ports: ports.audit.add_entries([an_entry()]))

    assert back_up(data, target).returncode == 0

    assert query(target, "SELECT actor FROM audit_entries") == [("user:alice",)]
    assert query(target, "SELECT name FROM names") == [("Alice",)]


def test_backup_keeps_hidden_files(data, target):
    hidden = HiddenFile(image_id=uuid4(), owner="alice", sha256="a" * 64, is_takedown=True)
    data.run(lambda _, ports: ports.hidden_files.add_hidden_file(hidden))

    assert back_up(data, target).returncode == 0

    assert query(target, "SELECT owner, sha256, is_takedown FROM hidden_files") == [("alice", hidden.sha256, 1)]


def test_lost_copy_fails_a_backup_only_if_it_has_the_owners_work(data, target):
    data.add(b"upload")
    copy = data.add_lost_copy(b"copy")
    ended = back_up(data, target)
    assert (ended.returncode, "2 files copied" in ended.stdout) == (0, True)

    data.run(lambda _, ports: ports.keys.mark_linked(copy))
    ended = back_up(data, target)
    assert (ended.returncode, f"lost or damaged: raw-images/{copy}" in ended.stderr) == (1, True)


def test_backup_leaves_out_variants_and_their_rows(data, target):
    data.add_variant(data.add(b"upload"), "resize:9", b"variant")

    assert back_up(data, target).returncode == 0

    assert sorted(files_in(target / "blobs").values()) == [b"rendered upload", b"upload"]
    assert [len(query(folder, "SELECT name FROM variants")) for folder in (data.path, target)] == [1, 0]


def test_backup_shows_one_moment_despite_deletions_and_uploads(data, target, monkeypatch):
    deleted = data.add(b"deleted")
    before = files_in(data.path / "blobs")
    take_snapshot = backup.take_snapshot

    def copy_and_change(*paths):
        take_snapshot(*paths)
        data.delete(deleted)
        data.add(b"later")

    monkeypatch.setattr(backup, "take_snapshot", copy_and_change)

    assert back_up(data, target).returncode == 0
    assert (ids_in(target), files_in(target / "blobs")) == ({deleted.hex}, before)
    assert sorted(files_in(data.path / "blobs").values()) == [b"later", b"rendered later"]


def test_backup_has_only_the_result_of_its_moment_despite_remakes(data, target, monkeypatch):
    image = data.add(b"one")
    take_snapshot = backup.take_snapshot
    seen = set()
    monkeypatch.setattr(backup, "take_snapshot", lambda *paths: (take_snapshot(*paths), data.remake(image)))

    for _ in range(2):
        assert back_up(data, target).returncode == 0
        [(key,)] = query(target, "SELECT result_key FROM renditions")
        assert files_in(target / "blobs/processed-images") == {key: b"rendered one"}
        seen.add(key)
    assert len(seen) == 2


def test_backup_reports_lost_results(data, target):
    data.add(b"one")
    shutil.rmtree(data.path / "blobs/processed-images")

    ended = back_up(data, target)

    assert (ended.returncode, "1 result " in ended.stderr, "--repair" in ended.stderr) == (1, True, True)
    assert list(files_in(target / "blobs").values()) == [b"one"]


def test_next_deletion_removes_what_a_killed_backup_held(data):
    image = data.add(b"deleted")
    (data.path / "blobs/.held").mkdir()
    (data.path / "blobs/.held/earlier").touch()

    data.delete(image)

    assert files_in(data.path / "blobs") == {}


def test_failed_backup_leaves_the_last_one(data, target, monkeypatch):
    image = data.add(b"old")
    back_up(data, target)
    before = files_in(target)
    data.delete(image)
    data.add(b"new")
    fill_disk(monkeypatch)

    ended = back_up(data, target)

    assert (ended.returncode, "No space left" in ended.stderr) == (1, True)
    assert files_in(target) == before


def test_unfinished_first_backup_is_not_served_until_it_is_finished(data, target, monkeypatch):
    data.add(b"one")
    with monkeypatch.context() as patch:
        fill_disk(patch)
        back_up(data, target)

    with pytest.raises(Exception, match="unfinished backup"), locking_data_folder(target, ""):
        pass
    assert back_up(data, target).returncode == 0
    with locking_data_folder(target, ""):
        pass


def test_damaged_picture_is_named_and_the_rest_is_copied(data, target):
    damaged = data.add(b"one")
    (data.path / f"blobs/raw-images/{damaged}").write_bytes(b"two")

    ended = back_up(data, target)

    assert (ended.returncode, f"lost or damaged: raw-images/{damaged}" in ended.stderr) == (1, True)
    assert list(files_in(target / "blobs").values()) == [b"rendered one"]


@pytest.mark.parametrize(
    "case",
    [
        "another server's backup",
        "other files",
        "served since",
        "lost database",
        "new database in use",
        "damaged database",
    ],
)
def test_backup_refuses_to_overwrite(case, data, target, tmp_path):
    data.add(b"one")
    back_up(data, target)
    if case == "another server's backup":
        data = DataFolder(tmp_path / "empty")
    elif case == "other files":
        shutil.rmtree(target)
        target.mkdir()
        (target / "notes.txt").touch()
    elif case == "served since":
        with locking_data_folder(target, ""):
            pass
    elif case == "lost database":
        shutil.copy(DataFolder(tmp_path / "empty").path / "images.db", data.path)
    elif case == "new database in use":
        (data.path / "images.db").unlink()
        upgrade(f"sqlite:///{data.path / 'images.db'}")
        data.add(b"two")
    else:
        [(page,)] = query(data.path, "SELECT rootpage FROM sqlite_master WHERE name = 'events'")
        with (data.path / "images.db").open("r+b") as file:
            file.seek((page - 1) * 4096)
            file.write(b"\xff" * 4096)
    before = files_in(target)

    assert back_up(data, target).returncode == (1 if case == "damaged database" else 2)
    assert files_in(target) == before

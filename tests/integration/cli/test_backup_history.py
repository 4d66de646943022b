"""`image-processor backup --keep`, on real files."""

import errno
import os
import shutil
from datetime import UTC, datetime, timedelta

import pytest

from cli.copying import backup, history
from cli.messages import RequestFailed
from cli.one_process.settings import check_safe_to_open
from common.errors import WrongConfiguration
from tests.support.rows.data_folders import DataFolder, files_in, query
from tests.support.running.commands import run_command

NIGHT = datetime(2027, 1, 1, 3, 17, tzinfo=UTC)


@pytest.fixture
def data(tmp_path):
    return DataFolder(tmp_path / "data")


@pytest.fixture
def target(tmp_path):
    return tmp_path / "backups"


def back_up(data, target, day, keep=3):
    history.add_backup(data.path, target, keep, NIGHT + timedelta(days=day))


def days_in(target):
    return [path.name[8:10] for path in sorted(target.iterdir())]


def test_a_deleted_picture_stays_in_earlier_backups_and_each_is_stored_once(data, target):
    data.add(b"kept")
    deleted = data.add(b"deleted")
    before = files_in(data.path / "blobs")
    back_up(data, target, -1000)
    data.delete(deleted)

    ended = run_command("backup", "--data", str(data.path), "--keep", "7", str(target), cwd=data.path.parent)

    first, second = sorted(target.iterdir())
    assert (ended.returncode, ended.stdout) == (0, f"{second} holds a backup of 1 image: 0 files copied, 2 removed.\n")
    assert (files_in(first / "blobs"), len(query(first, "SELECT id FROM images"))) == (before, 2)
    assert files_in(second / "blobs") == files_in(data.path / "blobs")
    assert len({path.stat().st_ino for path in target.glob("*/blobs/**/*") if path.is_file()}) == len(before)


def test_only_the_newest_days_are_kept_however_often_it_runs(data, target):
    data.add(b"kept")
    for day in (0, 1, 2, 20, 20.1, 20.2):
        back_up(data, target, day)
    assert days_in(target) == ["02", "03", "21", "21", "21"]


def test_the_new_backup_stays_although_the_clock_is_behind(data, target):
    for day in (5, 0):
        back_up(data, target, day, keep=1)
    assert days_in(target) == ["01", "06"]


def test_failed_runs_remove_nothing_and_are_continued(data, target, monkeypatch):
    def refuse(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    data.add(b"old")
    back_up(data, target, 0, keep=1)
    data.add(b"new")
    with monkeypatch.context() as patch:
        patch.setattr(backup, "open_held", refuse)
        for day in (1, 2):
            with pytest.raises(RequestFailed, match="No space"):
                back_up(data, target, day, keep=1)
    assert days_in(target) == ["01", "03"]

    back_up(data, target, 3, keep=1)

    [last] = target.iterdir()
    assert files_in(last / "blobs") == files_in(data.path / "blobs")


def test_a_server_that_was_restored_from_an_earlier_day_is_backed_up(data, target):
    image = data.add(b"deleted by mistake")
    back_up(data, target, 0)
    data.delete(image)
    back_up(data, target, 1)
    shutil.rmtree(data.path)
    shutil.copytree(min(target.iterdir()), data.path)

    back_up(data, target, 2)

    assert files_in(max(target.iterdir()) / "blobs") == files_in(data.path / "blobs") != {}


def test_a_new_empty_database_does_not_push_out_the_backups(data, target, tmp_path):
    data.add(b"upload")
    back_up(data, target, 0, keep=1)
    empty = DataFolder(tmp_path / "empty")
    query(empty.path, "PRAGMA user_version = 7")
    shutil.copy(data.path / "backup.id", empty.path)

    with pytest.raises(WrongConfiguration, match="another database"):
        back_up(empty, target, 1, keep=1)
    assert files_in(min(target.iterdir()) / "blobs") == files_in(data.path / "blobs")
    assert [path.parent for path in target.glob("*/images.db")] == [min(target.iterdir())]


def test_other_folders_and_a_backup_that_was_served_stay(data, target):
    (target / "2020-01-01T000000").mkdir(parents=True)
    back_up(data, target, 0, keep=1)
    (max(target.iterdir()) / "lock").touch()
    back_up(data, target, 1, keep=1)
    assert days_in(target) == ["01", "01", "02"]


def test_a_single_backup_is_not_filled_with_others(data, target):
    backup.run_backup(data.path, target, NIGHT)
    with pytest.raises(WrongConfiguration, match="is a backup itself"):
        back_up(data, target, 0)


def test_the_folder_of_the_backups_is_not_served_as_an_empty_library(data, target):
    for day in (0, 1):
        back_up(data, target, day)
    with pytest.raises(WrongConfiguration, match="2027-01-02T031700"):
        check_safe_to_open(target)

"""What a backup keeps of the states that it replaces, on real files."""

import errno
import json
import os
import re
import shutil
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest

from cli.copying import backup, history
from cli.messages import RequestFailed
from cli.one_process import earlier_backups
from common.adapters.files.owner_hash import read_owner_hash
from common.adapters.sql.schema.migrate import upgrade
from tests.support.released import LAST_RELEASE_OF_1
from tests.support.released.archives import unpack
from tests.support.released.record import RECORDS
from tests.support.rows.data_folders import DataFolder, files_in, query
from tests.support.running.commands import run_command
from tests.support.servers.deliveries import until
from tests.support.servers.old_databases import LAST_OF_1

NIGHT = datetime(2027, 1, 1, 3, 17, tzinfo=UTC)
MANUAL = Path(__file__).parents[3] / "docs/operations/backup.md"


@pytest.fixture
def data(tmp_path):
    return DataFolder(tmp_path / "data")


@pytest.fixture
def folder_of_1(tmp_path, monkeypatch):
    monkeypatch.delenv("POSTGRES_URL", raising=False)
    unpack(RECORDS / LAST_RELEASE_OF_1 / "embedded.tar.xz", tmp_path)
    return tmp_path / "data"


@pytest.fixture
def target(tmp_path):
    return tmp_path / "backup"


@pytest.fixture
def without_hard_links(monkeypatch):
    def refuse(*_):
        raise OSError(errno.EPERM, os.strerror(errno.EPERM))

    monkeypatch.setattr(os, "link", refuse)


def command(folder, *words):
    ended = run_command(*words, "--data", str(folder), cwd=folder.parent)
    assert ended.returncode == 0, ended.stderr
    return ended


def back_up(folder, target, day):
    backup.run_backup(folder, target, NIGHT + timedelta(days=day))


def serve_on(folder, days):
    for day in days:
        earlier_backups.expire_earlier_backups(folder, (NIGHT + timedelta(days=day)).date())


def states_in(target):
    return sorted(path.parent for path in target.glob("earlier-backups/*/images.db"))


def holds(target, content):
    return content in files_in(target).values()


def revision_in(folder):
    return query(folder, "SELECT version_num FROM alembic_version")[0][0]


def restore_as_the_manual_says(target, state):
    [script] = re.findall(r"```sh\n(STATE=.*?)```", MANUAL.read_text(), re.DOTALL)
    script = re.sub(r"STATE=\S+", f"STATE={state.name}", script).replace("/backups/images", str(target))
    subprocess.run(["sh", "-ec", script], cwd=target.parent, check=True)
    return target.parent / "restored"


def test_wrong_deletions_can_be_undone_after_later_backups(data, target, without_hard_links):
    images = [data.add(content) for content in (b"one", b"two", b"three")]
    before = files_in(data.path / "blobs")
    command(data.path, "backup", str(target))
    for image in images[:2]:
        data.delete(image)
        command(data.path, "backup", str(target))

    assert files_in(target / "blobs") == files_in(data.path / "blobs")
    assert holds(target, b"one")
    restored = restore_as_the_manual_says(target, states_in(target)[0])
    assert files_in(restored / "blobs") == before
    assert len(query(restored, "SELECT id FROM images WHERE NOT deleted")) == 3


def owner_hash_in(folder, image_id):
    with (folder / f"blobs/raw-images/{image_id}").open("rb") as original:
        return read_owner_hash(original.fileno())


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux records a file's account")
def test_an_upload_after_the_restored_state_keeps_its_account(data, target):
    """The sweep sets it aside by that record, so that it can be imported or erased with its account."""
    back_up(data.path, target, 1)
    later = data.add(b"later")
    back_up(data.path, target, 2)

    restored = restore_as_the_manual_says(target, states_in(target)[0])

    assert owner_hash_in(restored, later) == owner_hash_in(data.path, later) != ""


@pytest.mark.parametrize(
    "days",
    [
        pytest.param([1, 2, 3, 4, 5, 6, 7, 8], id="nightly"),
        pytest.param([1, 1.1, 1.2, 1.3, 2, 3, 4, 5, 6, 7, 7.1, 8], id="several runs a day"),
        pytest.param([1, 4000, 3, 4, 5, 6, 7, 8], id="clock ahead"),
        pytest.param([-4000, 2, 3, -5000, 5, 6, 7, 8], id="clock behind"),
    ],
)
def test_a_deleted_picture_stays_for_seven_days_of_backups(data, target, days):
    image = data.add(b"deleted")
    back_up(data.path, target, 0)
    data.delete(image)

    for day in days[:-1]:
        back_up(data.path, target, day)
    assert holds(target, b"deleted")

    back_up(data.path, target, days[-1])
    assert not holds(target, b"deleted")
    assert [query(state, "SELECT id FROM images WHERE NOT deleted") for state in states_in(target)[:1]] == [[]]


@pytest.mark.parametrize("step", ["keep_state", "_publish", "_retire_unreferenced_objects", "remove_old_states"])
def test_a_run_that_is_cut_short_loses_no_state(data, target, monkeypatch, step):
    def fail(*_):
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    image = data.add(b"deleted")
    before = files_in(data.path / "blobs")
    back_up(data.path, target, 0)
    data.delete(image)
    with monkeypatch.context() as patch:
        patch.setattr(backup, step, fail)
        with pytest.raises(RequestFailed):
            back_up(data.path, target, 1)

    back_up(data.path, target, 2)

    restored = restore_as_the_manual_says(target, states_in(target)[0])
    assert files_in(restored / "blobs") == before
    assert query(restored, "SELECT id FROM images WHERE NOT deleted") == [(image.hex,)]


def test_an_earlier_state_has_its_link_key_and_the_guard_of_its_bucket(data, target):
    (data.path / "serve.json").write_text('{"public_url": "http://localhost", "storage_type": "s3"}')
    back_up(data.path, target, 0)
    before = files_in(target)
    (data.path / "link.key").write_text("6f" * 32)

    back_up(data.path, target, 1)

    [state] = states_in(target)
    assert files_in(state) == before


@pytest.mark.slow
@pytest.mark.parametrize("place", ["copy", "target", "renamed target"])
def test_a_server_keeps_the_earlier_states_at_first_and_names_them(data, target, tmp_path, place):
    (data.path / "serve.json").unlink()
    image = data.add(b"deleted")
    command(data.path, "backup", str(target))
    data.delete(image)
    command(data.path, "backup", str(target))
    served = target if place == "target" else tmp_path / "restored"
    if place == "copy":
        shutil.copytree(target, served)
    else:
        target.rename(served)

    ended = command(served, "standalone", "--once", "--port", "0")

    assert str(served / "earlier-backups") in ended.stdout + ended.stderr
    assert holds(served, b"deleted")
    serve_on(served, range(8))
    assert (served / "earlier-backups").exists() == holds(served, b"deleted") == (place != "copy")


@pytest.fixture
def off_site(data, target, tmp_path):
    """A copy of a backup, whose earlier states have a deleted picture."""
    image = data.add(b"deleted")
    back_up(data.path, target, 0)
    data.delete(image)
    back_up(data.path, target, 1)
    return shutil.copytree(target, tmp_path / "off-site")


@pytest.mark.parametrize(
    "days",
    [
        pytest.param([100, 101, 102, 103, 104, 105, 106, 107], id="a week"),
        pytest.param([1, 1, 1, 1, 1, 1, 1, 1, 2, 3, 4, 5, 6, 7, 8], id="restarts"),
        pytest.param([1, 4000, -4000, 4, 5, 6, 7, 8], id="a trial long ago, or a wrong clock"),
    ],
)
def test_a_copy_keeps_the_earlier_states_for_seven_days_of_serving(off_site, days):
    serve_on(off_site, days[:-1])
    assert holds(off_site, b"deleted")

    serve_on(off_site, days[-1:])
    assert not (off_site / "earlier-backups").exists()


def test_the_days_begin_again_when_the_copy_gets_a_newer_state(off_site, data, target):
    serve_on(off_site, range(7))
    back_up(data.path, target, 2)
    shutil.copytree(target, off_site, dirs_exist_ok=True)

    serve_on(off_site, range(7, 14))

    assert holds(off_site, b"deleted")


@pytest.mark.parametrize("damage", ["{", "[]", '{"newest_state": 1, "days": 2}'])
def test_a_damaged_count_of_days_begins_again(off_site, damage):
    (off_site / "earlier-backups/.served.json").write_text(damage)

    serve_on(off_site, range(7))
    assert holds(off_site, b"deleted")

    serve_on(off_site, [7])
    assert not holds(off_site, b"deleted")


async def test_a_server_that_never_restarts_discards_the_earlier_states(off_site, monkeypatch):
    days = (NIGHT + timedelta(days=day) for day in count())
    monkeypatch.setattr(earlier_backups, "datetime", SimpleNamespace(now=lambda _: next(days)))
    monkeypatch.setattr(earlier_backups, "CHECK_SECONDS", 0)

    async with earlier_backups.expiring_earlier_backups(off_site):
        await until(lambda: not (off_site / "earlier-backups").exists(), "the removal", 10)


@pytest.mark.parametrize("same", ["path", "inode", "changed_ns", "nothing", "damaged record"])
def test_one_sign_of_the_backup_itself_keeps_the_earlier_states(data, target, same):
    for day in (0, 1):
        back_up(data.path, target, day)
    record = target / "earlier-backups/.location.json"
    here = json.loads(record.read_text())
    elsewhere = {"path": "/backup", "inode": here["inode"] + 1, "changed_ns": here["changed_ns"] - 1}
    if same in here:
        elsewhere[same] = here[same]
    record.write_text("{" if same == "damaged record" else json.dumps(elsewhere))

    serve_on(target, range(8))

    assert len(states_in(target)) == (0 if same == "nothing" else 1)


@pytest.mark.slow
@pytest.mark.parametrize("has_hard_links", [True, False])
def test_a_backup_of_1_x_outlasts_the_backups_after_the_upgrade(folder_of_1, target, request, has_hard_links):
    if not has_hard_links:
        request.getfixturevalue("without_hard_links")
    command(folder_of_1, "backup", str(target))
    before = files_in(target)
    upgrade(f"sqlite:///{folder_of_1 / 'images.db'}")
    query(folder_of_1, "UPDATE images SET deleted = 1")

    ended = command(folder_of_1, "backup", str(target))
    [kept] = target.glob("1.x-*")
    assert str(kept) in ended.stdout
    for day in range(9):
        back_up(folder_of_1, target, day)

    assert revision_in(target) > revision_in(kept) == LAST_OF_1
    assert (files_in(kept), list(target.glob("1.x-*"))) == (before, [kept])


@pytest.mark.slow
def test_failed_runs_keep_a_backup_of_1_x_only_once(folder_of_1, target, monkeypatch):
    def fail(*_):
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    back_up(folder_of_1, target, 0)
    upgrade(f"sqlite:///{folder_of_1 / 'images.db'}")
    monkeypatch.setattr(backup, "_publish", fail)
    for day in (1, 2):
        with pytest.raises(RequestFailed):
            back_up(folder_of_1, target, day)

    assert len(list(target.glob("1.x-*"))) == 1


@pytest.mark.slow
def test_keep_leaves_the_last_backup_of_1_x(folder_of_1, target):
    for day in range(4):
        if day == 2:
            upgrade(f"sqlite:///{folder_of_1 / 'images.db'}")
        history.add_backup(folder_of_1, target, 1, NIGHT + timedelta(days=day))

    assert [path.name[:10] for path in sorted(target.iterdir())] == ["2027-01-02", "2027-01-04"]
    assert not list(target.glob("*/earlier-backups"))

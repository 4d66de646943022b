"""The copy of the database that an upgrade leaves goes after TRASH_DAYS."""

import os
import time

import pytest

from common.adapters.sql.connections.sqlite_files import revision_of, save_rollback_file
from common.config.settings import Settings
from tests.support.rows.data_folders import DataFolder
from worker.app import upkeep_policy
from worker.upkeep.do_chores import do_chores

POLICY = upkeep_policy(Settings.model_construct(mode="embedded", trash_days=2))


@pytest.fixture
def data(tmp_path):
    return DataFolder(tmp_path / "data")


def make_old(path, days):
    os.utime(path, (time.time() - days * 86_400,) * 2)


@pytest.mark.parametrize(("days", "stays"), [(2.1, False), (1.9, True)])
def test_the_copy_goes_after_trash_days(data, days, stays):
    database = data.path / "images.db"
    copy = save_rollback_file(database, revision_of(database))
    make_old(copy, days)

    data.run(lambda _, ports: do_chores(ports, POLICY))

    assert (copy.exists(), database.exists()) == (stays, True)


def test_the_operators_own_files_stay(data):
    own = [save_rollback_file(data.path / "images.db", name) for name in ("2026", "before")]
    own.append(data.path / "images-0001.db")
    own[-1].write_text("Not a database.")
    for path in own:
        make_old(path, 100)

    data.run(lambda _, ports: do_chores(ports, POLICY))

    assert all(path.exists() for path in own)

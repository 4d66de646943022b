"""The commands that show jobs give each rendition the labels of its image."""

import json

import pytest

from tests.support.rows.builders import several
from tests.support.rows.data_folders import DataFolder
from tests.support.rows.image_stores import FAILURE, HOUR
from tests.support.running.commands import run_command

LABELS = {"key": "shop/cat.jpg", "tags": ["cats", "sale"]}


@pytest.fixture
def folder(tmp_path):
    return DataFolder(tmp_path / "data")


async def add_with_two_renditions(_world, ports):
    new = several("resize:8", "flip", key=LABELS["key"], tags=tuple(LABELS["tags"]))
    return (await ports.images.add(new, HOUR)).image


def printed(folder, *arguments):
    ended = run_command(*arguments, "--data", str(folder.path))
    assert ended.returncode == 0, ended.stderr
    return ended.stdout


def labels_in(rows):
    return [{name: row[name] for name in LABELS} for row in rows]


@pytest.mark.slow
def test_failed_renditions_have_the_labels(folder):
    async def fail_both(world, ports):
        stored = await add_with_two_renditions(world, ports)
        for rendition in stored.renditions:
            held = await ports.jobs.claim(rendition.id, HOUR)
            await ports.jobs.fail(held.id, held.fence, FAILURE, HOUR)
        return stored

    stored = folder.run(fail_both)

    assert labels_in(map(json.loads, printed(folder, "failed", "list").splitlines())) == [LABELS] * 2
    assert labels_in(json.loads(printed(folder, "failed", "show", str(stored.id)))["rows"]) == [LABELS] * 2
    further = json.loads(printed(folder, "failed", "show", str(stored.renditions[1].id)))
    assert labels_in([further]) == [LABELS]


@pytest.mark.slow
def test_waiting_jobs_have_the_labels(folder):
    folder.run(add_with_two_renditions)

    assert labels_in(map(json.loads, printed(folder, "jobs", "list").splitlines())) == [LABELS] * 2

"""`jobs cancel` and `jobs retry`, on a data folder."""

import shlex
from unittest.mock import Mock

import pytest
from typer.testing import CliRunner

from cli.main import app
from tests.support.rows.data_folders import DataFolder
from tests.support.rows.image_stores import added


@pytest.fixture
def run(tmp_path):
    folder = DataFolder(tmp_path / "data")
    for tag in ("early", "late", "late", "last"):
        folder.run(lambda _, ports, tag=tag: added(ports.images, owner="my shop", tags=(tag,)))
    return lambda line, typed=None: CliRunner().invoke(
        app, [*shlex.split(line), "--data", str(folder.path)], input=typed
    )


@pytest.mark.slow
def test_the_printed_command_undoes_only_its_own_batch(run, monkeypatch):
    monkeypatch.setattr("gateway.jobs.cancel_jobs.MAX_JOBS", 1)
    assert "1 job cancelled." in run("jobs cancel --owner 'my shop' --tag Early --yes").stdout

    count, *_, done, undo = run("jobs cancel --owner 'my shop' --tag late --yes").stdout.splitlines()
    assert "1 job cancelled." in run("jobs cancel --owner 'my shop' --yes").stdout

    assert (count, done) == ("2 jobs to cancel.", "2 jobs cancelled.")
    for retry_all in ("jobs retry", "failed retry --all --yes"):
        assert run(retry_all).exit_code == 0
    assert len(run("failed list").stdout.splitlines()) == 4
    assert run(undo.partition("image-processor ")[2]).stdout == "2 failed jobs queued again.\n"
    assert "2 images queued again." in run("failed retry --code cancelled --yes").stdout


@pytest.mark.slow
def test_an_interrupted_run_has_printed_its_undo(run, monkeypatch):
    monkeypatch.setattr("gateway.jobs.cancel_jobs.MAX_JOBS", 1)
    monkeypatch.setattr("gateway.jobs.cancel_jobs.update_cache", Mock(side_effect=OSError))

    undo = run("jobs cancel --owner 'my shop' --yes").stdout.splitlines()[-1]

    assert run(undo.partition("image-processor ")[2]).stdout == "1 failed job queued again.\n"


@pytest.mark.slow
def test_nothing_is_cancelled_without_consent_or_with_a_bad_filter(run, monkeypatch):
    assert "--yes" in str(run("jobs cancel --owner 'my shop'").exception)
    assert "zone" in run("jobs cancel --owner 'my shop' --yes --since 2027-01-01").output
    assert "tag" in str(run("jobs cancel --owner 'my shop' --yes --tag ''").exception)
    assert run("jobs cancel --owner 'my shop' --dry-run --yes").stdout == "4 jobs to cancel.\n"
    monkeypatch.setattr("cli.pictures.jobs.changes.sys", Mock())  # a terminal
    assert "Cancel them?" in run("jobs cancel --owner 'my shop'", "n\n").stdout

    assert "4 jobs cancelled." in run("jobs cancel --owner 'my shop'", "y\n").stdout

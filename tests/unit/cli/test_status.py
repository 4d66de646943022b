"""`image-processor status` and `jobs list`, on a data folder."""

import asyncio
import json
from unittest.mock import patch

import pytest
from typer.testing import CliRunner

from cli.main import app
from common.adapters.memory import MemoryQueue
from tests.support.api.gateway import unavailable
from tests.support.rows.image_stores import failed, queued
from tests.support.rows.reports import a_report, ago
from tests.support.running.commands import run_command
from tests.support.servers.databases import opened, sqlite_database


def test_status_shows_workers_and_failures(tmp_path):
    async def fill():
        async with opened(sqlite_database(tmp_path)) as store:
            await failed(store)
            await store.save_report(a_report(busy=0.93))

    asyncio.run(fill())

    text = run_command("status", "--data", str(tmp_path)).stdout
    assert text.startswith("Keeping up\n")
    assert "worker-1   93%" in text
    assert "corrupt-image: 1 rendition of 1 image" in text
    printed = json.loads(run_command("status", "--data", str(tmp_path), "--json").stdout)
    assert printed["jobs"]["failed"] == 1
    assert "services" not in printed


def test_status_names_unfit_workers(tmp_path):
    async def fill():
        async with opened(sqlite_database(tmp_path)) as store:
            for host, reaches_store in (("old", None), ("well", True), ("sick", False)):
                await store.save_report(a_report(host=host, reaches_store=reaches_store))
            await store.save_report(a_report(host="full", started_at=ago(1), fault="can't write its temporary folder"))

    asyncio.run(fill())

    summary, *lines = run_command("status", "--data", str(tmp_path)).stdout.splitlines()
    assert summary == "Keeping up; sick can't reach the object store"
    assert [line.split()[0] for line in lines if "can't reach" in line] == ["sick"]
    assert lines[-1].endswith("UTC  can't write its temporary folder")


def test_status_says_in_what_workers_differ(tmp_path):
    async def fill():
        async with opened(sqlite_database(tmp_path)) as store:
            for abilities in (None, "fonts (3)\nthe extra raw", "fonts (4)\nthe extra raw\nthe extra jxl"):
                await store.save_report(a_report(abilities=abilities))

    asyncio.run(fill())

    summary, *lines = run_command("status", "--data", str(tmp_path)).stdout.splitlines()
    assert summary == "Keeping up; the workers differ in fonts, the extra jxl"
    assert sorted(line for line in lines if " has " in line) == [
        "  has fonts (3)",
        "  has fonts (4)",
        "  has the extra jxl",
    ]


def test_workers_on_one_host_have_different_names(tmp_path):
    async def fill():
        async with opened(sqlite_database(tmp_path)) as store:
            for pid in (None, None, 1, 1, 42):
                await store.save_report(a_report(pid=pid))

    asyncio.run(fill())

    names = {
        word for word in run_command("status", "--data", str(tmp_path)).stdout.split() if word.startswith("worker-1")
    }
    assert len(names) == 5
    assert "worker-1:42" in names


@pytest.mark.slow
def test_an_operator_finds_whose_jobs_wait(tmp_path):
    async def fill():
        async with opened(sqlite_database(tmp_path)) as store:
            for owner in ("blog", "shop", "shop"):
                await queued(store, owner=owner)
            await store.remember_name("blog", "=Bo\x1b")

    asyncio.run(fill())

    assert "  shop: 2\n  blog (=Bo�): 1\n" in run_command("status", "--data", str(tmp_path)).stdout
    listed = run_command("jobs", "list", "--owner", "shop", "--limit", "1", "--data", str(tmp_path))
    assert json.loads(listed.stdout)["owner"] == "shop"
    assert "ends after 1 job" in listed.stderr
    with patch("cli.pictures.jobs.command.sys", **{"stdout.isatty.return_value": True}):
        assert " blog (=Bo�) " in CliRunner().invoke(app, ["jobs", "list", "--data", str(tmp_path)]).stdout


def test_status_names_a_broker_that_cannot_be_used(tmp_path):
    async def fill():
        async with opened(sqlite_database(tmp_path)) as store:
            await store.save_report(a_report())

    asyncio.run(fill())

    with patch.object(MemoryQueue, "check", unavailable):
        printed = run_command("status", "--data", str(tmp_path), "--json").stdout

    summary = json.loads(printed)["summary"]
    assert summary["text"] == "Keeping up; the broker can't be used"
    assert summary["advice"] == "`image-processor doctor` says what is wrong with the broker."
